package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// fast is the advert interval for tests that do not need whole seconds.
const fast = "0.3"

// The holder's service port is dead while the mesh is on another switch: the
// address moves, the holder goes to FAULT, and takes it back later.
func TestPeerLinkUnheardServicePortBlackholed(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true})
	f.startAll()
	from := lab.Now()
	hole, err := f.node(1).Blackhole(deadline(t, waitTimeout), "eth0")
	if err != nil {
		t.Fatal(err)
	}
	first := f.next(t, from, waitTimeout, "n2 takes over", func(a heard) bool { return a.Host == "n2" })
	t.Logf("moved after %s, the Master_Down_Interval of n2 is %s", first.At-from, f.down(2))
	atMost(t, elapsed(from, first.At), 3*f.down(2), "the address moved after more than three down intervals")
	i := f.inState(f.node(1).Host, fleetName, "FAULT")
	if !strings.Contains(i.Reason, "LAN test failed") {
		t.Errorf("the previous holder's reason is %q", i.Reason)
	}
	f.holds(fleetVIP, "n2")
	f.happened(f.node(1), `ALARM VI_1 n1 released the address and entered FAULT, because n[23] cannot reach it on the LAN`)
	f.undo(hole)
	f.holds(fleetVIP, "n1")
	f.inState(f.node(1).Host, fleetName, "MASTER")
	f.inState(f.node(2).Host, fleetName, "BACKUP")
}

// A holder that enters FAULT announces that on the peer link when VRRP is blocked.
func TestPeerLinkUnfitHolder(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{
		advert: fast, more: []lab.Iface{{Name: "up0"}},
		conf: func(_ int, text string) string {
			return edit(t, text, "    virtual_ipaddress", "    track_interface {\n        up0\n    }\n    virtual_ipaddress")
		},
	})
	f.startAll()
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	at := lab.Now()
	pulled, err := f.node(1).CarrierDown("up0")
	if err != nil {
		t.Fatal(err)
	}
	first := f.next(t, at, waitTimeout, "n2 takes over", func(a heard) bool { return a.Host == "n2" })
	t.Logf("the successor of a holder in FAULT advertises after %s, its skew is %s", first.At-at, f.down(2)-3*f.interval())
	i := f.inState(f.node(1).Host, fleetName, "FAULT")
	if !strings.Contains(i.Reason, "up0") {
		t.Errorf("the unfit node's reason is %q", i.Reason)
	}
	f.holds(fleetVIP, "n2")
	f.verdict(f.node(3), "vetoed")
	f.undo(pulled)
	f.holds(fleetVIP, "n1") // preemption works over the peer link
	f.heal(block)
	f.verdict(f.node(2), "")
	f.holds(fleetVIP, "n1")
}

// Nodes with different addresses are not peers of one instance. Each uses plain VRRP, and reports
// that the configurations differ.
func TestPeerLinkUnknownInstanceWhereAddressesDiffer(t *testing.T) {
	t.Parallel()
	const other = "10.7.0.101"
	differing := map[string]string{} // configurations by node
	f := newFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		if n == 1 {
			return text
		}
		differing[fmt.Sprint("n", n)] = edit(t, text, fleetVIP, other)
		return "global_defs {\n}\n"
	}})
	// n2 and n3 get their instance once they know n1, which would otherwise count as another cluster.
	f.start(f.node(1))
	f.holds(fleetVIP, "n1")
	f.start(f.node(2))
	f.start(f.node(3))
	for _, m := range f.nodes {
		f.cluster(m, "have a quorum of three", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Alive == 3 })
	}
	for _, m := range f.nodes[1:] {
		f.reload(m.Host, m.proc, differing[m.Name()])
		f.says(m.proc, "the advert of 10.7.0.1 has other addresses")
	}
	f.inState(f.node(2).Host, fleetName, "BACKUP")
	block := f.drop(lab.ProtoVRRP)
	at := lab.Now()
	f.holds(other, "n2")
	t.Logf("takeover of a differing instance: %s after its timer", f.takeover(at, "n1", 2))
	// One of them queried the others first, and n1 does not know its instance.
	f.eventually("n2 or n3 to say that the configurations differ", func() bool {
		return strings.Contains(strings.Join(slices.Concat(f.history(f.node(2)), f.history(f.node(3))), "\n"), "ALARM VI_1 configurations differ")
	}, func() string { return strings.Join(f.history(f.node(3)), "\n") })
	f.verdict(f.node(3), "vetoed") // n2 and n3 agree: one of them holds
	f.heal(block)
	f.holds(other)
	f.still(fleetVIP, "n1")
}

// Two holders that formed before the nodes knew each other resolve over the
// peer link alone.
func TestPeerLinkTwoMastersResolveWhenTheMeshJoins(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	block := f.drop(lab.ProtoVRRP)
	cut := f.cutMesh()
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP, f.names()...)
	for _, x := range cut {
		f.undo(x) // the peer link had no members yet, so nothing to lose
	}
	f.holds(fleetVIP, "n1")
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	f.heal(block)
	f.verdict(f.node(2), "")
	f.verdict(f.node(3), "")
	f.holds(fleetVIP, "n1")
}

// Raft, gossip and the disks fail on all nodes at once, while only the peer link keeps the backups
// from taking over. No address moves.
func TestPeerLinkSurvivesTheLossOfRaftGossipAndDisk(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	for _, m := range f.nodes {
		f.run(m.Host, "mkdir", "-p", "/var/lib/keepmesh")
		f.run(m.Host, "mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", "/var/lib/keepmesh")
	}
	f.startAll()
	from := lab.Now()
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	for _, m := range f.nodes {
		code, _ := f.code(m.Host, "sh", "-c", "dd if=/dev/zero of=/var/lib/keepmesh/fill bs=4k 2>/dev/null")
		if code == 0 {
			t.Errorf("the disk of %s is not full", m.Name())
		}
	}
	raft := f.cutPort(7946)
	f.alone(from, "n1", 2*time.Second)
	for _, m := range f.nodes {
		f.killPID(m, f.pid(m, pidMesh))
	}
	f.alone(from, "n1", 6*time.Second)
	f.heal(raft, block)
	f.alone(from, "n1", 7*time.Second)
	// With free disk space the mesh recovers by itself, and the address has never moved.
	for _, m := range f.nodes {
		f.run(m.Host, "rm", "/var/lib/keepmesh/fill")
	}
	f.joined()
	f.alone(from, "n1", 0)
}
