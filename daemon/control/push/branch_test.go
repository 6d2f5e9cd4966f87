package push

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/inforce"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

var withLeases = strings.Replace(withMore(), "priority 100", "fencing_policy quorum", 1)

// pushAlone pushes additional addresses to the survivor of a pair, and waits until they are active.
func (n *node) pushAlone(addresses ...string) {
	n.w.t.Helper()
	a, err := n.pushes(withMore(addresses...), versions.Options{Now: true})
	time.Sleep(10 * time.Second)
	if runs := n.ActiveConfig(); err != nil || runs.Version != a.Version || runs.Trial != "" {
		n.w.t.Fatalf("%s runs %+v after the push %+v (%v)", n.name, runs, a, err)
	}
}

func (n *node) expectAddress(address string) {
	n.w.t.Helper()
	if got := n.snapshot().Instances[0].VIPs; !slices.Contains(got, address) {
		n.w.t.Errorf("%s has the addresses %q, want %s", n.name, got, address)
	}
}

func (n *node) expectStanding(want inforce.Standing) {
	n.w.t.Helper()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if n.stands != want {
		n.w.t.Errorf("the standing of %s: got %d, want %d", n.name, n.stands, want)
	}
}

// expectConflict checks that each node keeps its own address, reports the conflict, and does not preempt.
func (w *world) expectConflict(addresses ...string) {
	w.t.Helper()
	for k, n := range w.nodes {
		n.expectAddress(addresses[k])
		n.expectStanding(inforce.Outdated)
		if n.alarmed("config conflict") == "" {
			w.t.Errorf("%s reports no conflict", n.name)
		}
	}
}

func TestBranchSurvivesARebootAndIsMerged(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		peer, survivor := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		survivor.pushAlone("10.0.0.101/24")
		survivor.power(false)
		survivor.power(true)
		time.Sleep(10 * time.Second)
		if survivor.alarmed("config branch") == "" {
			t.Error("no alarm reports the version that only this node has")
		}
		peer.catchUpWith(survivor)
		if j, _ := peer.disk().Journal(); j.Version != 2 {
			t.Errorf("the peer would start with version %d, want 2", j.Version)
		}
		peer.power(true)
		time.Sleep(time.Minute)
		w.run(2)
		peer.expectStanding(inforce.Present)
		if slices.Contains(peer.reloads[2:], 1) {
			t.Errorf("the peer has run the versions %v", peer.reloads)
		}
		if _, err := os.Stat(filepath.Join(survivor.dir, branchFile)); err == nil {
			t.Error("the merged branch is still on disk")
		}
	})
}

func TestConflictLastsUntilTheNextPush(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		lb1, lb2 := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		lb2.power(false)
		lb1.pushAlone("10.0.0.101/24")
		lb1.power(false)
		lb2.power(true)
		lb2.pushAlone("10.0.0.102/24")
		lb1.power(true)
		time.Sleep(time.Minute)
		w.expectConflict("10.0.0.101/24", "10.0.0.102/24")
		if sum := lb1.ActiveConfig().Version + lb2.ActiveConfig().Version; sum != 2+3 {
			t.Errorf("the nodes run %+v and %+v, want the versions 2 and 3", lb1.ActiveConfig(), lb2.ActiveConfig())
		}
		w.inForce(withMore("10.0.0.103/24"))
		lb1.expectStanding(inforce.Present)
		lb2.expectStanding(inforce.Present)
	})
}

// The peer has the survivor's version only from its startup, and then becomes the survivor itself.
func TestBranchBuildsOnAFetchedVersion(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		lb1, lb2 := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		lb2.power(false)
		lb1.pushAlone("10.0.0.101/24")
		lb2.catchUpWith(lb1)
		lb1.power(false)
		lb2.power(true)
		lb2.pushAlone("10.0.0.101/24", "10.0.0.102/24")
		lb1.power(true)
		time.Sleep(time.Minute)
		lb1.expectAddress("10.0.0.102/24")
	})
}

func TestNoBranchWhileLeasesAreUsed(t *testing.T) {
	for name, useLeases := range map[string]func(*world){
		"by an instance": func(w *world) { w.inForce(withLeases) },
		"by the cluster": func(w *world) {
			w.mu.Lock()
			defer w.mu.Unlock()
			w.nodes[0].text.Policy = config.PolicyQuorum
		},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 2, func(t *testing.T, w *world) {
				w.inForce(withMore())
				useLeases(w)
				w.nodes[1].power(false)
				if _, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true}); err == nil || w.nodes[0].push.hasBranch() {
					t.Errorf("got the error %v, want a refusal and no branch", err)
				}
			})
		})
	}
}

func TestSurvivorCannotTurnLeasesOn(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.inForce(withMore())
		w.nodes[1].power(false)
		for _, node := range []string{"@lb1 ", "@lb2 "} {
			text := strings.Replace(withLeases, "fencing_policy", node+"fencing_policy", 1)
			if _, err := w.nodes[0].pushes(text, versions.Options{Now: true}); err == nil || !strings.Contains(err.Error(), "cannot be turned on") {
				t.Errorf("%s: got the error %v, want a refusal", node, err)
			}
		}
	})
}

func TestNoBranchBesideALivePeer(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		if w.nodes[0].push.isSurvivor(t.Context()) {
			t.Error("a node counts as the survivor although its peer is up")
		}
	})
}

func TestBranchRefusesThePeersPush(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		survivor, peer := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		if _, err := survivor.pushes(withMore("10.0.0.101/24"), versions.Options{Now: true, Confirm: time.Hour}); err != nil {
			t.Fatal(err)
		}
		peer.power(true)
		a, err := peer.pushes(withMore("10.0.0.102/24"), versions.Options{Now: true})
		if err != nil || a.ID != "" || a.Checks[0].Error != errHasBranch.Error() {
			t.Errorf("got %+v (%v), want a refusal by lb1", a, err)
		}
		if r := peer.push.order(t.Context(), survivor.name, &configOrder{Do: "apply", Push: "late", Version: 1}); r.Error != errHasBranch.Error() {
			t.Errorf("got %+v for a late order, want a refusal", r)
		}
	})
}

func TestPeerWithUnsharedChangesIsNotPreempted(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.inForce(withMore())
		for _, key := range []string{host.UnsharedConfig, host.UnsharedDrains, host.UnsharedMaintenance} {
			for _, want := range []inforce.Standing{inforce.Outdated, inforce.Present} {
				if err := host.PublishUnshared(w.nodes[1], key, want == inforce.Outdated); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Second)
				w.nodes[0].expectStanding(want)
			}
		}
	})
}
