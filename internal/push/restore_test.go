package push

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

// backUp copies what the documented archive has of data_dir. The function that it returns replaces
// data_dir with that copy.
func (n *node) backUp() (restore func()) {
	archive := os.DirFS(filepath.Join(n.dir, "config"))
	dir := n.w.t.TempDir()
	if err := os.CopyFS(filepath.Join(dir, "config"), archive); err != nil {
		n.w.t.Fatal(err)
	}
	return func() {
		synctest.Wait() // the world's guardian may be reading the old directory
		n.dir = dir
	}
}

// formAgain gives the nodes, which are off, a new cluster with an empty log.
func (w *world) formAgain() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.cluster, w.log = "new", nil
	for _, n := range w.nodes {
		n.at = 0
	}
}

func (n *node) catchUpWith(peer *node) {
	n.w.t.Helper()
	if err := CatchUp(n.w.t.Context(), n.disk(), peer, []string{peer.addr.String()}, n.push.log); err != nil {
		n.w.t.Fatal(err)
	}
}

func TestRestoredSurvivorKeepsItsPushes(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		peer, survivor := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		for n := range 6 { // more than a node usually keeps
			survivor.pushAlone(fmt.Sprintf("10.0.0.%d/24", 101+n))
		}
		restore := survivor.backUp()
		survivor.power(false)
		restore()
		survivor.power(true)
		time.Sleep(time.Minute)
		if survivor.alarmed("config restored") == "" {
			t.Error("no alarm reports the version that only this node has")
		}
		survivor.expectAddress("10.0.0.106/24")
		survivor.power(false)
		peer.power(true)
		survivor.catchUpWith(peer)
		survivor.power(true)
		time.Sleep(time.Minute)
		w.run(7)
		peer.expectAddress("10.0.0.106/24")
		if text := survivor.alarmed("config restored"); text != "" {
			t.Errorf("the alarm stays: %s", text)
		}
	})
}

func TestRestoredSurvivorMeetsAChangedPeer(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		peer, survivor := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		survivor.pushAlone("10.0.0.101/24")
		restore := survivor.backUp()
		survivor.power(false)
		peer.power(true)
		peer.pushAlone("10.0.0.102/24")
		restore()
		survivor.catchUpWith(peer)
		survivor.block()
		survivor.power(true)
		time.Sleep(time.Minute)
		survivor.expectAddress("10.0.0.101/24") // although it cannot share its version yet
		if err := os.RemoveAll(filepath.Join(survivor.dir, "config/journal.former.json")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		w.expectConflict("10.0.0.102/24", "10.0.0.101/24")
	})
}

func TestRestoredTrialIsRolledBack(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		peer, survivor := w.nodes[0], w.nodes[1]
		w.inForce(withMore())
		peer.power(false)
		survivor.pushAlone("10.0.0.101/24")
		survivor.beginTrial("10.0.0.102/24")
		restore := survivor.backUp()
		survivor.power(false)
		restore()
		peer.power(true)
		survivor.power(true)
		time.Sleep(time.Minute)
		w.run(2)
	})
}

// restoreFromTwoAges returns with both nodes off, in a new cluster. Only the backup of lb2 has version 2.
func (w *world) restoreFromTwoAges() {
	w.inForce(withMore())
	restoreOlder := w.nodes[0].backUp()
	w.inForce(withMore("10.0.0.101/24"))
	restoreNewer := w.nodes[1].backUp()
	for _, n := range w.nodes {
		n.power(false)
	}
	restoreOlder()
	restoreNewer()
	w.formAgain()
}

func TestOlderBackupIsNotPushedOverANewerOne(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.restoreFromTwoAges()
		for _, n := range w.nodes {
			n.power(true)
		}
		time.Sleep(time.Minute)
		a, err := w.nodes[0].pushes(withMore(), versions.Options{Now: true})
		if err != nil || a.ID != "" || !strings.Contains(a.Checks[1].Error, "restored with version 2") {
			t.Fatalf("got %+v (%v), want a refusal by lb2", a, err)
		}
		w.inForce(withMore("10.0.0.101/24"))
	})
}

func TestNewerBackupIsRestoredLate(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.restoreFromTwoAges()
		early, late := w.nodes[0], w.nodes[1]
		early.power(true)
		early.pushAlone()
		late.catchUpWith(early)
		late.power(true)
		time.Sleep(time.Minute)
		w.expectConflict(vip, "10.0.0.101/24")
	})
}

func TestOtherPriorities(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		n := w.nodes[0]
		time.Sleep(2 * LearnSoon)
		if got := OtherPriorities(&Text{Name: n.name, DataDir: n.dir})["VI_1"]; got != 100 {
			t.Errorf("from the cached files: got %d, want 100", got)
		}
		w.inForce(strings.Replace(withMore(), "priority 100", "@lb1 priority 50\n@lb2 priority 90\n@lb3 priority 70", 1))
		if err := n.disk().SetOthers([]string{"lb2", "lb3"}); err != nil {
			t.Fatal(err)
		}
		if got := OtherPriorities(&Text{Name: n.name, DataDir: n.dir, Version: 1})["VI_1"]; got != 70 {
			t.Errorf("from the active version: got %d, want 70", got)
		}
	})
}
