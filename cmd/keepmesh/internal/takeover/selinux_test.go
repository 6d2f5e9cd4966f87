package takeover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

const repository = "../../../.."

func TestTakeoverSaysThatThereIsNoSELinuxPolicy(t *testing.T) {
	for _, pattern := range []string{"*.te", "*.pp", "*.cil"} {
		if files, _ := filepath.Glob(filepath.Join(repository, "deploy/*", pattern)); len(files) > 0 {
			t.Errorf("%s is a policy; update the note and docs/security.md", files[0])
		}
	}
	file := filepath.Join(t.TempDir(), "enforce")
	for _, state := range []string{"0", "1"} {
		if err := os.WriteFile(file, []byte(state), 0o600); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		if writeSELinuxNote(&out, file); strings.Contains(out.String(), "no SELinux policy") != (state == "1") {
			t.Errorf("enforce is %s: %q", state, &out)
		}
	}
}
