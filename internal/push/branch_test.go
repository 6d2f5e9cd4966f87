package push

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

var withLeases = strings.Replace(withMore(), "priority 100", "fencing_policy quorum", 1)

// pushAlone pushes additional addresses to the survivor of a pair, and waits until they are active.
func (n *node) pushAlone(addresses ...string) {
	n.w.t.Helper()
	a, err := n.pushes(withMore(addresses...), versions.Options{AllowLoss: true, Now: true})
	time.Sleep(10 * time.Second)
	if runs := n.ActiveConfig(); err != nil || runs.Version != a.Version || runs.Trial != "" {
		n.w.t.Fatalf("%s runs %+v after the push %+v (%v)", n.name, runs, a, err)
	}
}

// beginTrial pushes additional addresses, and leaves the push waiting for its confirmation.
func (n *node) beginTrial(addresses ...string) {
	n.w.t.Helper()
	if _, err := n.pushes(withMore(addresses...), versions.Options{AllowLoss: true, Now: true, Confirm: time.Hour}); err != nil {
		n.w.t.Fatal(err)
	}
	time.Sleep(10 * time.Second)
}

func (n *node) expectAddress(address string) {
	n.w.t.Helper()
	if got := n.snapshot().Instances[0].VIPs; !slices.Contains(got, address) {
		n.w.t.Errorf("%s has the addresses %q, want %s", n.name, got, address)
	}
}

func (n *node) expectStanding(want configstore.Standing) {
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
		n.expectStanding(configstore.Outdated)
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
		peer.expectStanding(configstore.Present)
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
		plan, err := lb1.push.plan(t.Context(), &client.ConfigPush{Packed: packed(t, withMore("10.0.0.103/24"))})
		if err != nil || !strings.Contains(fmt.Sprint(plan.Checks), "replaces both") {
			t.Errorf("got the plan %+v (%v), want a warning about both versions", plan, err)
		}
		w.inForce(withMore("10.0.0.103/24"))
		lb1.expectStanding(configstore.Present)
		lb2.expectStanding(configstore.Present)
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
				if _, err := w.nodes[0].pushes(withMore("10.0.0.101/24"), versions.Options{Now: true}); err == nil || w.nodes[0].push.history.hasBranch() {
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
		survivor.beginTrial("10.0.0.101/24")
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
			for _, want := range []configstore.Standing{configstore.Outdated, configstore.Present} {
				if err := host.PublishUnshared(w.nodes[1], key, want == configstore.Outdated); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Second)
				w.nodes[0].expectStanding(want)
			}
		}
	})
}

func TestBranchOfAnotherIdentityIsNotContinued(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		n.power(false)
		record := branchRecord{Node: "before a reset"}
		if err := record.write(filepath.Join(n.dir, branchFile)); err != nil {
			t.Fatal(err)
		}
		w.nodes[1].power(false)
		n.power(true)
		if n.push.history.hasBranch() {
			t.Error("the node continues the branch")
		}
	})
}

func TestSurvivorEndsAStuckPushByItself(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.inForce(withMore())
		w.nodes[0].beginTrial("10.0.0.101/24")
		w.nodes[0].power(false)
		time.Sleep(time.Minute)
		if h, _ := w.nodes[1].push.Head(); h.Push != nil {
			t.Errorf("the push %+v still runs", h.Push)
		}
	})
}

// Raft applies nothing on a node that has started alone.
func TestSurvivorReadsTheHistoryFromItsLog(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		w.inForce(withMore())
		w.nodes[1].power(false)
		w.mu.Lock()
		n.at, n.behind = 0, true
		w.mu.Unlock()
		var got client.Configs
		if err := n.ask("GET", "/v1/config", nil, &got); err != nil || got.Kept != 1 {
			t.Errorf("got version %d (%v), want 1", got.Kept, err)
		}
	})
}

func TestPeerKeepsAFetchedVersionUntilTheMerge(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		survivor, peer := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		survivor.pushAlone("10.0.0.101/24")
		survivor.beginTrial("10.0.0.102/24")
		peer.catchUpWith(survivor)
		peer.power(true)
		for range 2 { // the log passes the revision of the fetched version
			h, revision, _ := versionlog.Read(store{peer})
			if _, err := versionlog.Write(t.Context(), store{peer}, &h, revision); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(time.Minute)
		peer.expectAddress("10.0.0.101/24")
	})
}

func TestBranchIsNotMergedDuringItsPush(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		survivor, peer := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		survivor.beginTrial("10.0.0.101/24")
		survivor.push.Close()
		peer.power(true)
		if err := survivor.push.merge(); err != nil || !survivor.push.history.hasBranch() {
			t.Errorf("the branch is merged, with the error %v", err)
		}
	})
}

func TestCommandWaitsForThePeersMerge(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		const delay = 3 * time.Second
		announce := func(on bool) { _ = host.PublishUnshared(w.nodes[1], host.UnsharedConfig, on) } // the fake cannot fail
		announce(true)
		time.AfterFunc(delay, func() { announce(false) })
		began := time.Now()
		if _, err := w.nodes[0].pushes(withMore(), versions.Options{Now: true}); err != nil || time.Since(began) < delay {
			t.Errorf("the push began after %s (%v), want at least %s", time.Since(began), err, delay)
		}
	})
}

func TestPeerWithAFullDiskIsOutdated(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		w.inForce(withMore())
		n.push.followed.Store(&versions.Head{Kept: 2})
		if !n.push.isOutdated(configstore.Present) {
			t.Error("a node that cannot store the active version is not outdated")
		}
		n.push.followed.Store(&versions.Head{Kept: 2, Without: []string{n.name}})
		if n.push.isOutdated(configstore.Present) {
			t.Error("a skipped node is outdated")
		}
	})
}

func TestReinstalledPeerIsOutdatedUntilItIsAdmitted(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		for _, want := range []configstore.Standing{configstore.Outdated, configstore.Present} {
			w.mu.Lock()
			w.nodes[1].isBlank = want == configstore.Outdated
			w.mu.Unlock()
			time.Sleep(10 * time.Second)
			w.nodes[1].expectStanding(want)
		}
	})
}

func TestSurvivorIsUnconfirmedUntilItHasABranch(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		expect := func(step string, want bool) {
			time.Sleep(5 * time.Second)
			w.mu.Lock()
			defer w.mu.Unlock()
			if n.unconfirmed != want {
				t.Errorf("%s: it is unconfirmed: %t", step, n.unconfirmed)
			}
		}
		w.inForce(withMore())
		expect("with a quorum", false)
		w.nodes[1].power(false)
		expect("alone", true)
		n.pushAlone("10.0.0.101/24")
		expect("after its own push", false)
		n.power(false)
		n.power(true)
		expect("after a reboot, before it can have met its peer", true)
		time.Sleep(meetTime)
		expect("long after the reboot", false)

		n.push.set.Unconfirmed(true)
		n.push.StandAgain()
		expect("after a new vrrp process has started", false)
	})
}
