package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// silenceVIP drops a node's adverts and its ARP packets for the virtual address, and passes
// everything else. The address is then silent on the LAN, but the node's own LAN test passes.
func (f *fleet) silenceVIP(m *member) (undo func()) {
	f.t.Helper()
	port, err := m.Port("eth0")
	if err != nil {
		f.t.Fatal(err)
	}
	f.run(f.Switch(), "nft", "table bridge silence { chain c { type filter hook forward priority 0; "+
		"iifname \""+port+"\" arp saddr ip "+fleetVIP+" drop; iifname \""+port+"\" ip protocol 112 drop; }; }")
	return func() {
		f.t.Helper()
		f.run(f.Switch(), "nft", "delete table bridge silence")
	}
}

// The holder's address is silent although its LAN works. Two of the three members report that, so
// it releases the address and the next node takes over.
func TestPeerLinkUnheardHolderYieldsToAMajority(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true})
	f.startAll()
	undo := f.silenceVIP(f.node(1))
	f.holds(fleetVIP, "n2")
	i := f.inState(f.node(1).Host, fleetName, "FAULT")
	if !strings.Contains(i.Reason, "a majority of the healthy nodes cannot reach this node's address") {
		t.Errorf("the previous holder's reason is %q", i.Reason)
	}
	undo()
	f.holds(fleetVIP, "n1")
}

// Members that are dead or in strict maintenance do not count in that majority.
func TestPeerLinkAbsentMembersDoNotOutvoteTheOthers(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, nodes: 5, advert: fast, apart: true})
	f.startAll()
	f.powerOff(f.node(4))
	if code, out := f.cli(f.node(5), "maintenance", "on", "--strict"); code != 0 {
		t.Fatal(out)
	}
	undo := f.silenceVIP(f.node(1))
	f.holds(fleetVIP, "n2")
	undo()
	f.holds(fleetVIP, "n1")
}

// The same with one member against one. The holder refuses to release the address, and both sides
// report that.
func TestPeerLinkHolderUnheardByOneBackupStays(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true})
	for _, m := range f.nodes[:2] {
		m.mesh = edit(t, m.mesh, "bootstrap_expect 3", "bootstrap_expect 2")
	}
	f.opt.expect = 2
	f.start(f.node(1))
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	f.joined()
	from := lab.Now()
	undo := f.silenceVIP(f.node(1))
	f.verdict(f.node(2), "mute")
	f.happened(f.node(2), `ALARM VI_1 n1 refuses to release the address: n2 gets no reply from it, but the LAN test of n1 passes`)
	f.alone(from, "n1", 5*f.down(2))
	undo()
	f.verdict(f.node(2), "")
	f.alone(from, "n1", 0)
}

// With lan_probe off, the holder's reply on the peer link is trusted even if the holder is silent
// on the LAN.
func TestPeerLinkReplyIsTrustedWithoutALANProbe(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    lan_probe off\n    data_dir")
	}})
	f.startAll()
	hole, err := f.node(1).Blackhole(deadline(t, waitTimeout), "eth0")
	if err != nil {
		t.Fatal(err)
	}
	from := lab.Now()
	i := f.verdict(f.node(2), "vetoed")
	if !strings.Contains(i.Fencing.Text, "no result from LAN probes") {
		t.Errorf("the verdict reports %q", i.Fencing.Text)
	}
	f.alone(from, "n1", 4*f.down(3))
	f.undo(hole)
	f.verdict(f.node(2), "")
	f.verdict(f.node(3), "")
	f.alone(from, "n1", 0)
}

// A holder that receives nothing on its LAN, but whose adverts arrive, keeps the address.
func TestPeerLinkIsolatedHolderStays(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, apart: true})
	f.startAll()
	from := lab.Now()
	undo := f.dropInput(f.node(1), "eth0")
	f.alone(from, "n1", 4*f.down(3))
	f.verdict(f.node(2), "")
	f.verdict(f.node(3), "")
	undo()
	f.alone(from, "n1", 5*f.down(3))
}

// The holder's vrrp process is killed while VRRP is blocked. The mesh carries its resignation, and
// the cluster returns to one holder.
func TestPeerLinkVRRPProcessKilledWhileBlocked(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	from := lab.Now()
	f.killPID(f.node(1), f.pid(f.node(1), pidVRRP))
	f.happened(f.node(2), `state VI_1 BACKUP -> MASTER: .* resigned`)
	f.from(t, from, "n1", fleetVRID, 250)
	f.holds(fleetVIP, "n1")
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	f.heal(block)
	f.verdict(f.node(2), "")
}

// The mesh drops traffic in one direction between two nodes while the LAN works. Nothing moves.
func TestPeerLinkMeshLostOneWayMovesNothing(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	from := lab.Now()
	cut, err := f.DropPort(deadline(t, waitTimeout), 7947, lab.OneWay("n1", "n2")...)
	if err != nil {
		t.Fatal(err)
	}
	f.alone(from, "n1", 4*time.Second)
	f.verdict(f.node(2), "")
	f.heal(cut)
	f.alone(from, "n1", 0)
}

// advertSize is larger than a peer link datagram with an advert of these fleets, and smaller than
// one with a reply.
const advertSize = 110

// The holder's adverts are lost on the LAN and the peer link, but it replies to queries. The reply
// alone vetoes the takeover.
func TestPeerLinkVetoedByTheHoldersAnswerAlone(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast})
	f.startAll()
	port, err := f.node(1).Port("eth0")
	if err != nil {
		t.Fatal(err)
	}
	from := lab.Now()
	f.run(f.Switch(), "nft", fmt.Sprintf("table bridge small { chain c { type filter hook forward priority 0; "+
		"iifname %q udp sport 7947 udp length < %d counter drop; }; }", port, advertSize))
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	f.verdict(f.node(3), "vetoed")
	f.alone(from, "n1", 6*f.down(3))
	// Verify that the adverts really are lost on the peer link.
	i := f.instance(f.node(2).Host, fleetName)
	if i == nil || i.Fencing.Verdict != "vetoed" || !meshSilent(i, 3*f.interval()) {
		t.Errorf("n2 still hears the holder on the peer link: %+v", i)
	}
	f.run(f.Switch(), "nft", "delete table bridge small")
	f.heal(block)
	f.verdict(f.node(2), "")
	f.alone(from, "n1", 0)
}

// meshSilent reports whether n1 has been silent on the peer link for the given time.
func meshSilent(i *instanceOf, atLeast time.Duration) bool {
	for _, p := range i.Peers {
		if p.Node == "n1" {
			return p.MeshHeardMS == nil || *p.MeshHeardMS > atLeast.Milliseconds()
		}
	}
	return true
}

// Queries to the holder are lost while its adverts arrive on the peer link. Nothing moves, and an
// alarm names the path to check.
func TestPeerLinkVetoedByTheHoldersAdvertsAlone(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	from := lab.Now()
	cut, err := f.DropPort(deadline(t, waitTimeout), 7947, lab.OneWay("n2", "n1")...)
	if err != nil {
		t.Fatal(err)
	}
	block := f.drop(lab.ProtoVRRP)
	f.verdict(f.node(2), "vetoed")
	f.happened(f.node(2), `ALARM VI_1 the adverts of n1 arrive on the peer link, but it does not reply to n2. Check that UDP passes from n2 to n1`)
	f.alone(from, "n1", 5*f.down(3))
	f.heal(cut, block)
	f.verdict(f.node(2), "")
	f.alone(from, "n1", 0)
}

// The holder's kernel refuses its adverts. The holder copies none to the peer link, replies that
// its last advert is old, and is replaced after the Master_Down_Interval. When it learns of that
// over the mesh, it releases the address despite its priority. It returns once it can send again.
func TestPeerLinkStalledHolderWhoseKernelRefusesItsAdverts(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast})
	f.startAll()
	f.run(f.node(1).Host, "nft", "table ip wedge { chain c { type filter hook output priority 0; ip protocol 112 drop; }; }")
	at := lab.Now()
	f.happened(f.node(2), `state VI_1 BACKUP -> MASTER: the holder's adverts are older than two intervals`)
	t.Logf("taken over %s after its timer", f.takeover(at, "n1", 2))
	f.happened(f.node(1), `ALARM VI_1 n1 releases the addresses: its kernel refuses its adverts, and n2 is MASTER`)
	f.holds(fleetVIP, "n2")
	i := f.inState(f.node(1).Host, fleetName, "FAULT")
	if !strings.Contains(i.Reason, "its adverts cannot leave this host") {
		t.Errorf("the reason is %q", i.Reason)
	}
	f.pass(4 * f.down(1)) // longer than the hold-off, and it must not retry
	f.still(fleetVIP, "n2")
	f.run(f.node(1).Host, "nft", "delete table ip wedge")
	f.holds(fleetVIP, "n1")
	f.inState(f.node(2).Host, fleetName, "BACKUP")
}

// The same with adverts over UDP only.
func TestUDPStalledHolderReleasesTheAddress(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: clouded(" 8112")})
	f.startClouded()
	f.run(f.node(1).Host, "nft", "table ip wedge { chain c { type filter hook output priority 0; udp dport 8112 drop; }; }")
	f.holds(fleetVIP, "n2")
	f.happened(f.node(1), `ALARM VI_1 n1 releases the addresses: its kernel refuses its adverts, and n2 is MASTER`)
	f.run(f.node(1).Host, "nft", "delete table ip wedge")
	f.holds(fleetVIP, "n1")
	f.inState(f.node(2).Host, fleetName, "BACKUP")
}
