package push

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// names gives the nodes a mesh.conf with a policy, or with none for "".
func (w *world) names(policy string, nodes ...*node) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range nodes {
		n.text.Mesh, n.text.OwnPolicy = &config.Mesh{}, config.PolicyAvailability
		if policy != "" {
			n.text.Mesh.Seen, n.text.OwnPolicy = []config.Seen{{Keyword: "policy"}}, policy
		}
	}
}

// closePort makes a node's pings to some voters fail.
func (n *node) closePort(voters ...string) {
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	n.unanswered = voters
}

// agrees lets half a minute pass, and checks the policy in the log.
func (w *world) agrees(want, when string) {
	w.t.Helper()
	time.Sleep(30 * time.Second)
	if got, _ := (store{w.nodes[0]}).Get(policyKey); string(got.Data) != want {
		w.t.Errorf("%s, the policy is %q", when, got.Data)
	}
}

func TestDefaultFenceBeginsAndNoFailureEndsIt(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		lb2, lb3 := w.nodes[1], w.nodes[2]
		lb2.closePort("lb3")
		w.names("", w.nodes...)
		w.agrees(config.PolicyAvailability, "with a closed port")
		if got := w.nodes[0].push.DefaultFence(); got.State != status.FenceHeldBack || !strings.Contains(got.Reason, "lb2 gets no reply from lb3") {
			t.Errorf("the leader reports %+v", got)
		}
		lb2.closePort()
		w.agrees(config.PolicyQuorum, "with an open port")
		lb2.closePort("lb1", "lb3")
		lb3.power(false)
		w.agrees(config.PolicyQuorum, "after failures")
	})
}

func TestOneFileDeclinesTheDefaultFenceEvenWhileItsNodeIsDown(t *testing.T) {
	play(t, 3, func(_ *testing.T, w *world) {
		w.names("", w.nodes...)
		w.agrees(config.PolicyQuorum, "without a named policy")
		w.names(config.PolicyAvailability, w.nodes[2])
		w.agrees(config.PolicyAvailability, "once a file names that")
		w.nodes[2].power(false)
		w.agrees(config.PolicyAvailability, "while its node is down")
	})
}

func TestDefaultFenceOutlastsAResetButNotARemoval(t *testing.T) {
	play(t, 3, func(_ *testing.T, w *world) {
		w.names("", w.nodes...)
		w.agrees(config.PolicyQuorum, "with three members")
		w.mu.Lock()
		w.nodes[2].isUnlisted = true
		w.mu.Unlock()
		w.agrees(config.PolicyQuorum, "while the third waits for its admission")
		w.nodes[2].power(false)
		w.agrees(config.PolicyAvailability, "with two members")
	})
}

func TestPairDoesNotFenceByDefault(t *testing.T) {
	play(t, 2, func(_ *testing.T, w *world) {
		w.names("", w.nodes...)
		w.agrees(config.PolicyAvailability, "in a pair")
	})
}

func TestClosedPortPostponesANamedPolicy(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.agrees(config.PolicyAvailability, "at first")
		w.nodes[1].closePort("lb1", "lb3")
		fenced := strings.Replace(withMore(), "  priority", "fencing_policy quorum\n  priority", 1)
		if _, err := w.nodes[0].pushes(fenced, versions.Options{Now: true}); err == nil || !strings.Contains(err.Error(), "UDP port 7947") {
			t.Errorf("the push returns %v", err)
		}
		w.names(config.PolicyQuorum, w.nodes...)
		w.agrees(config.PolicyAvailability, "while a router reaches no majority")
		w.nodes[1].closePort("lb3")
		w.agrees(config.PolicyQuorum, "once it does")
	})
}
