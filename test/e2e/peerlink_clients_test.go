package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// This file tests faults of one port or of every host's firewall, which the mesh must not turn into
// an outage or into several holders.

// The same firewall rule on all hosts drops only outgoing adverts.
func TestPeerLinkFilterOnAllHostsMovesNothing(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	for _, m := range f.nodes {
		f.run(m.Host, "nft", "table ip wedge { chain c { type filter hook output priority 0; ip protocol 112 drop; }; }")
	}
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	f.pass(8 * f.down(3))
	f.still(fleetVIP, "n1")
	for _, m := range f.nodes {
		f.run(m.Host, "nft", "delete table ip wedge")
	}
	f.verdict(f.node(2), "")
	f.still(fleetVIP, "n1")
}

// newPair returns a master and its only backup, on a LAN without other hosts.
func newPair(t *testing.T) *fleet {
	t.Helper()
	f := newFleet(t, fleetOptions{advert: fast, apart: true, expect: 2})
	f.start(f.node(1))
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	f.joined()
	return f
}

// The master's port dies. No other host on the LAN replies to the only backup, so the backup cannot
// rule out that it is the isolated one.
func TestPeerLinkDeadPortInAPairIsReplaced(t *testing.T) {
	t.Parallel()
	f := newPair(t)
	hole, err := f.node(1).Blackhole(deadline(t, waitTimeout), "eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.holds(fleetVIP, "n2")
	f.undo(hole)
	f.holds(fleetVIP, "n1")
}

// As above, but the mesh also drops traffic to the master. The master cannot be queried, although
// its own messages arrive.
func TestPeerLinkMasterThatNothingReachesIsReplaced(t *testing.T) {
	t.Parallel()
	f := newPair(t)
	deaf, err := f.DropPort(deadline(t, waitTimeout), 7947, lab.To("n1")...)
	if err != nil {
		t.Fatal(err)
	}
	f.pass(4 * time.Second)
	f.still(fleetVIP, "n1") // its LAN works
	hole, err := f.node(1).Blackhole(deadline(t, waitTimeout), "eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.holds(fleetVIP, "n1", "n2") // nobody reaches n1
	f.happened(f.node(1), "ALARM VI_1 n1 is MASTER but receives nothing")
	f.heal(deaf)
	f.holds(fleetVIP, "n2")
	f.undo(hole)
	f.holds(fleetVIP, "n1")
}

// The preferred backup is isolated when the master stops, so it lets the other one take over.
func TestPeerLinkIsolatedBackupLetsTheOtherGoFirst(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true})
	f.startAll()
	hole, err := f.node(2).Blackhole(deadline(t, waitTimeout), "eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.verdict(f.node(2), "deaf")
	before := len(f.history(f.node(2))) // it may have been MASTER at the start
	f.stop(f.node(1).proc)
	f.holds(fleetVIP, "n3")
	for _, text := range f.history(f.node(2))[before:] {
		if strings.Contains(text, "-> MASTER") {
			t.Errorf("n2: %s", text)
		}
	}
	f.undo(hole)
	f.holds(fleetVIP, "n2")
}
