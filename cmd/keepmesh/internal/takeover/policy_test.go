package takeover

import (
	"strings"
	"testing"
)

// registerAlternative gives the host the policy of b27a3ccf.
func (h *host) registerAlternative() {
	h.put(policyScriptFile, hostFile{text: generatedHeader, mode: 0o755})
	h.put(policyAlternative, hostFile{link: policyScriptFile})
	h.put(policyFile, hostFile{link: policyAlternative})
}

func TestOnlyASwitchedHostHasAPolicy(t *testing.T) {
	h := newHost(t, "")
	unswitched := h.files()
	h.expect(t, h.updatePolicy(), "", "keepalived", 0)
	h.registerAlternative()
	h.expect(t, h.updatePolicy(), "", "keepalived", 0)
	h.expectFiles(t, unswitched)

	h.expect(t, h.forward(), "", "keepmesh", 1)
	if got := h.read(policyFile); got.text != policyScript {
		t.Errorf("got the policy %+v, want a regular file", got)
	}
	switched := h.files()
	h.registerAlternative()
	h.expect(t, h.updatePolicy(), "", "keepmesh", 1)
	h.expectFiles(t, switched)
}

// Ansible moves the link aside, upgrades keepmesh, and puts the link back.
func TestUpgradeWhileThePolicyIsBorrowed(t *testing.T) {
	for _, isSwitched := range []bool{false, true} {
		h := newHost(t, "")
		if isSwitched {
			h.expect(t, h.forward(), "", "keepmesh", 1)
		}
		want := h.files()
		h.registerAlternative()
		borrowed := hostFile{text: ansiblePolicy, mode: 0o755}
		h.put(policyFile, borrowed)
		if err := h.updatePolicy(); err != nil || h.read(policyFile) != borrowed {
			t.Fatalf("got %v and the policy %+v, want Ansible's", err, h.read(policyFile))
		}
		if !strings.Contains(h.output.String(), "failed Ansible task") {
			t.Errorf("got no warning in %q", h.output.String())
		}
		if got := h.hasPolicyScript(); got != isSwitched {
			t.Errorf("the link's target exists: %t, want %t", got, isSwitched)
		}
		h.put(policyFile, hostFile{link: policyAlternative})
		if err := h.updatePolicy(); err != nil {
			t.Fatal(err)
		}
		h.expectFiles(t, want)
	}
}
