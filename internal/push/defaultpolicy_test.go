package push

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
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

func TestRouterOutsideTheClusterHoldsTheFenceBack(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		hears := func(adverts ...ipc.Heard) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[1].heard = adverts
		}
		hears(ipc.Heard{Source: "10.0.0.9", Wire: ipc.WireLAN, Priority: 50})
		w.names("", w.nodes...)
		w.agrees(config.PolicyAvailability, "beside a foreign router")
		if got := w.nodes[0].push.DefaultFence(); !strings.Contains(got.Reason, "10.0.0.9 is a router of VI_1, but no member") {
			t.Errorf("the leader reports %+v", got)
		}
		hears()
		w.agrees(config.PolicyQuorum, "without that router")
	})
}

func TestDefaultFenceWaitsForARunningPush(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		w.agrees(config.PolicyAvailability, "at first")
		answer, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Watch: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		w.names("", w.nodes...)
		w.agrees(config.PolicyAvailability, "during a push")
		w.nodes[0].end(answer.Version)
		w.agrees(config.PolicyQuorum, "after the push")
	})
}

func TestPushThatAddsAnObstacleToTheFenceNeedsForce(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		lb1 := w.fenceByDefault()
		onOneRouter := withMore("@lb1 10.0.0.101/24")
		_, err := lb1.pushes(onOneRouter, versions.Options{Now: true})
		if err == nil || !strings.Contains(err.Error(), "10.0.0.101 (VI_1) is on only 1 of the cluster's 3 routers") {
			t.Errorf("the push returns %v", err)
		}
		if _, err := lb1.pushes(onOneRouter, versions.Options{Now: true, Force: true}); err != nil {
			t.Errorf("the forced push returns %v", err)
		}
	})
}

// fenceByDefault lets the default fence begin, and returns the leader.
func (w *world) fenceByDefault() *node {
	w.names("", w.nodes...)
	w.agrees(config.PolicyQuorum, "at first")
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.nodes {
		n.text.Policy = config.PolicyQuorum // as its guardian would after the reload
	}
	return w.nodes[0]
}

func TestObstacleUnderTheFenceIsReportedUntilItEnds(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		lb1 := w.fenceByDefault()
		pushes := func(text string) {
			answer, err := lb1.pushes(text, versions.Options{Now: true, Force: true, AllowLoss: true})
			if err != nil {
				t.Fatal(err)
			}
			lb1.end(answer.Version)
		}
		reports := func(want, when string) {
			t.Helper()
			w.agrees(config.PolicyQuorum, when)
			if got := lb1.push.DefaultFence(); got.State != status.FenceActive || (got.Reason == "") != (want == "") || !strings.Contains(got.Reason, want) {
				t.Errorf("%s, the leader reports %+v", when, got)
			}
		}
		pushes(withMore("@lb1 10.0.0.101/24"))
		reports("only 1 of the cluster's 3 routers", "with an obstacle")
		w.nodes[2].power(false)
		reports("only 1 of the cluster's 3 routers", "while a member is down")
		w.nodes[2].power(true)
		w.fenceByDefault() // the restart has reset its text
		pushes(withMore("10.0.0.101/24"))
		reports("", "after the remedy")
	})
}

func TestJoinThatAddsAnObstacle(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		lb1 := w.fenceByDefault()
		guest := fencedefault.Guest{Name: "lb4", Instances: lb1.push.runningInstances()}
		if o := lb1.push.ObstacleOfJoin(t.Context(), &guest, ""); o != nil {
			t.Errorf("a fourth router adds %v", o)
		}
		w.nodes[2].power(false)
		guest.Instances = []fencedefault.Instance{{Name: "VI_b", Addresses: []netip.Addr{netip.MustParseAddr("10.0.1.100")}}}
		if o := lb1.push.ObstacleOfJoin(t.Context(), &guest, ""); o == nil || o.Kind != fencedefault.Minority {
			t.Errorf("a router of another site adds %v", o)
		}
	})
}

func TestDecliningTheFenceWithoutAMajorityWarns(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		lb1 := w.fenceByDefault()
		w.names(config.PolicyAvailability, lb1)
		if got := lb1.push.PolicyWarning(); got != "" {
			t.Errorf("with a majority, the warning is %q", got)
		}
		w.nodes[1].power(false)
		w.nodes[2].power(false)
		if got := lb1.push.PolicyWarning(); !strings.Contains(got, "keepmesh cluster standalone") {
			t.Errorf("without a majority, the warning is %q", got)
		}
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
