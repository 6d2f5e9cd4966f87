package cloud

import (
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/mesh"
)

// The backup takes the addresses as early as VRRP allows, before gossip and Raft notice the partition.
func TestPairHolderSeesItsClientsBeforeTheBackupMoves(t *testing.T) {
	virtual.Run(t, "the backup is cut off", func(t *testing.T) {
		if !reclaimsAfterEarlyMove(t, true) {
			t.Error("the addresses stay with the backup")
		}
	})
	virtual.Run(t, "the holder is cut off", func(t *testing.T) {
		if reclaimsAfterEarlyMove(t, false) {
			t.Error("clients from before the partition count as evidence")
		}
	})
}

func reclaimsAfterEarlyMove(t *testing.T, keepsClients bool) bool {
	t.Helper()
	const earliestMove = 2 * time.Second
	var isCut, isNoticed atomic.Bool
	n, s := begin(t)
	s.mu.Lock()
	s.set.Ping = func(*mesh.Node) bool { return !isCut.Load() }
	s.set.Company = func() Company { return Company{Expected: true, Quorum: !isNoticed.Load()} }
	s.mu.Unlock()
	n.change(func() { n.hasClients = true })
	n.hold("MASTER", 0)
	n.eventually(t, "the holder has both", n.both("eni-1"))
	time.Sleep(2 * time.Second)

	lastGossip := time.Now().Add(-time.Second / 2)
	n.change(func() { n.hasClients = keepsClients })
	isCut.Store(true)
	time.Sleep(earliestMove)

	n.change(func() {
		for address := range n.at {
			n.at[address] = "eni-2"
		}
		n.hasClients = false
		n.members = slices.Clone(n.members)
		n.members[0].Status = mesh.Suspect
		n.members[0].Contact = time.Since(lastGossip)
	})
	isNoticed.Store(true)
	time.Sleep(2 * readBackTime)
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.both("eni-1")()
}

// readBackTime covers a holder's next poll, and its wait for the other node to read the move.
const readBackTime = 5 * time.Second

func TestOnlyTheHolderOfAnUnfencedPairPings(t *testing.T) {
	peer := mesh.Node{Name: "lb2", Status: mesh.Alive}
	for name, x := range map[string]struct {
		state    string
		isFenced bool
		members  []mesh.Node
		want     bool
	}{
		"holder":         {state: "MASTER", members: []mesh.Node{peer}, want: true},
		"backup":         {state: "BACKUP", members: []mesh.Node{peer}},
		"fenced":         {state: "MASTER", members: []mesh.Node{peer}, isFenced: true},
		"alone":          {state: "MASTER"},
		"three nodes":    {state: "MASTER", members: []mesh.Node{peer, {Name: "lb3", Status: mesh.Alive}}},
		"UDP is blocked": {state: "MASTER", members: []mesh.Node{{Name: "lb2", Status: mesh.Suspect, Contact: maxSuspicion}}},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			var hasPinged atomic.Bool
			n, s := beginWith(t, x.isFenced)
			n.change(func() { n.members = x.members })
			s.mu.Lock()
			s.set.Ping = func(*mesh.Node) bool {
				hasPinged.Store(true)
				return true
			}
			s.mu.Unlock()
			n.hold(x.state, time.Minute.Milliseconds())
			time.Sleep(2 * idle)
			if got := hasPinged.Load(); got != x.want {
				t.Errorf("pinged: %t, want %t", got, x.want)
			}
		})
	}
}
