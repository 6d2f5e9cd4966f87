package takeover

import (
	"strings"
	"testing"
)

func TestSwitchUnderSELinuxPrintsTheNote(t *testing.T) {
	h := newHost(t, "")
	h.put(selinuxEnforceFile, hostFile{text: "1", mode: 0o644})
	if err := h.forward(); err != nil {
		t.Fatal(err)
	}
	if output := h.output.String(); !strings.Contains(output, "no SELinux policy") {
		t.Errorf("the output lacks the note:\n%s", output)
	}
}
