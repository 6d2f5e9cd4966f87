package lanmon

import (
	"context"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// fakeProcess is a Process with a fixed snapshot. It counts the events.
type fakeProcess struct {
	Process // other methods panic
	snap    ipc.Snapshot
	events  int
	last    reasoncode.Code
}

func (p *fakeProcess) LastSnapshot() ipc.Snapshot { return p.snap }
func (p *fakeProcess) Event(code reasoncode.Code, _, _ string) {
	p.events++
	p.last = code
}

// lostPeer is a Gossip in which lb2 is dead.
type lostPeer struct{ Gossip }

func (lostPeer) View() mesh.View {
	return mesh.View{Nodes: []mesh.Node{{Name: "lb2", Status: mesh.Dead}}}
}

// A duplicate survives one missed probe, and is gone a minute after its last reply.
func TestDuplicatesExpire(t *testing.T) {
	l, now := NewScanner(nil, nil, nil, true, nil), time.Now()
	for ago, want := range map[time.Duration]int{0: 1, 2 * refreshInterval: 1, time.Minute: 0} {
		l.duplicates = map[findingKey]*status.Stranger{{address: "10.0.0.100"}: {Last: now.Add(-ago)}}
		var n status.Node
		if l.Report(&n, now); len(n.Strangers) != want {
			t.Errorf("%s after the last reply there are %d duplicates", ago, len(n.Strangers))
		}
	}
}

// An address may go away with a push that is rolled back, or move to another instance.
func TestFindingsOfARemovedAddressAreDropped(t *testing.T) {
	l, now := NewScanner(nil, nil, nil, true, nil), time.Now()
	for _, a := range []string{"10.0.0.100", "10.0.0.101", "10.0.0.102"} {
		l.unreachable[findingKey{dev: "eth0", address: a}] = &status.Stranger{Address: a, Instance: "VI_1", Last: now}
	}
	instanceOf := map[netip.Addr]string{netip.MustParseAddr("10.0.0.100"): "VI_1", netip.MustParseAddr("10.0.0.101"): "VI_2"}
	l.setSegments(map[string]*segment{"eth0": {instanceOf: instanceOf}})
	var n status.Node
	if l.Report(&n, now); len(n.Mute) != 1 || n.Mute[0].Address != "10.0.0.100" {
		t.Errorf("%+v", n.Mute)
	}
}

// A push has moved an address to an instance that another node holds, and the segments are not updated yet.
func TestMovedAddressIsNotComparedWithItsPreviousHolder(t *testing.T) {
	p := &fakeProcess{snap: ipc.Snapshot{Instances: []ipc.InstanceStatus{
		{Name: "VI_1", VIPs: []string{"10.0.0.100/24"}},
		{Name: "VI_2", VIPs: []string{"10.0.0.101/24"}},
	}}}
	s := &portScan{Scanner: NewScanner(p, nil, nil, true, nil)}
	kept, moved := netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.0.0.101")
	g := &segment{dev: "eth0", instanceOf: map[netip.Addr]string{kept: "VI_1", moved: "VI_1"}}
	for a, want := range map[netip.Addr]bool{kept: true, moved: false} {
		if _, known := s.currentHolder(context.Background(), g, a, false); known != want {
			t.Errorf("the holder of %s is known: %v", a, known)
		}
	}
	if len(s.moved) == 0 {
		t.Error("the segments are not updated")
	}
}

func TestDuplicateIsOneEventPerAppearance(t *testing.T) {
	p := new(fakeProcess)
	l := NewScanner(p, lostPeer{}, nil, true, nil)
	vip := netip.MustParseAddr("10.0.0.100")
	g := &segment{dev: "eth0", instanceOf: map[netip.Addr]string{vip: "VI_1"}}
	for n, want := range []int{1, 1, 2, 2} {
		if n == 2 {
			l.expire(time.Now().Add(time.Hour))
		}
		l.addDuplicate(g, vip, lan.Duplicate{MAC: netif.MAC{2, 5: 9}}, &holderState{here: true}, time.Now())
		if p.events != want {
			t.Errorf("seen %d times: %d events, want %d", n+1, p.events, want)
		}
	}
}

// It takes a majority of the backups, reporting the same address and the same holder.
func TestHolderLearnsThatItsAddressIsUnreachable(t *testing.T) {
	holder, other, vip := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("10.0.0.101")
	l := NewScanner(nil, nil, nil, true, nil)
	l.markUnreachable(&segment{dev: "eth0", instanceOf: map[netip.Addr]string{vip: "VI_1"}}, vip, holder, time.Now())
	own := &ipc.InstanceStatus{Name: "VI_1", Family: 4, Source: holder.String(), VIPs: []string{"10.0.0.100/24", "10.0.0.101/24"}}
	backup := func(master netip.Addr, complains bool) mesh.Node {
		i := mesh.Instance{Name: "VI_1", Family: 4, Owner: master, VIPs: own.VIPs}
		if complains {
			i.Vain = l.UnreachableMask(&ipc.InstanceStatus{Name: "VI_1", Master: master.String(), VIPs: own.VIPs})
		}
		return mesh.Node{Status: mesh.Alive, UUID: "b", Digest: mesh.Digest{Instances: []mesh.Instance{i}}}
	}
	for name, c := range map[string]struct {
		nodes []mesh.Node
		asked netip.Addr
		want  int
	}{
		"both":              {[]mesh.Node{backup(holder, true), backup(holder, true)}, vip, 2},
		"one of two":        {[]mesh.Node{backup(holder, true), backup(holder, false)}, vip, 0},
		"the only one":      {[]mesh.Node{backup(holder, true)}, vip, 1},
		"another address":   {[]mesh.Node{backup(holder, true)}, netip.MustParseAddr("10.0.0.100"), 0},
		"a previous holder": {[]mesh.Node{backup(other, true)}, vip, 0},
	} {
		if got := UnreachableFrom(&mesh.View{Self: "a", Nodes: c.nodes}, own, c.asked); len(got) != c.want {
			t.Errorf("%s: %d nodes report it, want %d", name, len(got), c.want)
		}
	}
	l.markReachable(&segment{dev: "eth0"}, vip)
	if i := backup(holder, true).Digest.Instances[0]; i.Vain != 0 {
		t.Errorf("the address replies but is still reported as unreachable: %b", i.Vain)
	}
}

func (p *fakeProcess) Snapshot(context.Context) (ipc.Snapshot, error) { return p.snap, nil }

func TestRecentHolderIsNoDuplicate(t *testing.T) {
	synctest.Test(t, testRecentHolderIsNoDuplicate)
}

func testRecentHolderIsNoDuplicate(t *testing.T) {
	vip, source := netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.0.0.2")
	member, stranger := netif.MAC{2, 5: 2}, netif.MAC{2, 5: 9}
	g := &segment{instanceOf: map[netip.Addr]string{vip: "VI_1"}, members: map[netip.Addr]string{source: "lb2"}}
	for name, c := range map[string]struct {
		mac                 netif.MAC
		stateAge, advertAge time.Duration
		want                bool
	}{
		"the address has just returned here": {member, 0, time.Hour, true},
		"the member has just resigned":       {member, time.Hour, 0, true},
		"nothing has moved":                  {member, time.Hour, time.Hour, false},
		"another host during a move":         {stranger, 0, 0, false},
	} {
		heard := []ipc.Heard{{Source: source.String(), AgeMS: c.advertAge.Milliseconds()}}
		p := &fakeProcess{snap: ipc.Snapshot{Instances: []ipc.InstanceStatus{{Name: "VI_1", Since: time.Now().Add(-c.stateAge), Heard: heard}}}}
		s := portScan{Scanner: NewScanner(p, nil, nil, true, nil)}
		s.memberByMAC[member] = "lb2"
		if got := s.mayHaveHeld(t.Context(), g, vip, lan.Duplicate{MAC: c.mac}, time.Now()); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}

func TestLostMemberIsNoDuplicateIP(t *testing.T) {
	vip, member := netip.MustParseAddr("10.0.0.100"), netif.MAC{2, 5: 2}
	g := &segment{dev: "eth0", instanceOf: map[netip.Addr]string{vip: "VI_1"}}
	for _, c := range []struct {
		mac   netif.MAC
		holds bool
		want  reasoncode.Code
	}{{member, false, ""}, {member, true, reasoncode.TwoHolders}, {netif.MAC{2, 5: 9}, false, reasoncode.DuplicateIP}} {
		p := new(fakeProcess)
		s := NewScanner(p, lostPeer{}, nil, true, nil)
		s.memberByMAC[member] = "lb2"
		s.addDuplicate(g, vip, lan.Duplicate{MAC: c.mac}, &holderState{here: c.holds}, time.Now())
		if p.last != c.want {
			t.Errorf("%+v: got the event %q", c, p.last)
		}
		s.forgetExpected(g, vip, &lan.Record{MACs: map[netif.MAC]int{c.mac: 1}}, nil)
		if len(s.duplicates) > 0 {
			t.Errorf("%+v: the finding outlasts the return of its adverts", c)
		}
	}
}

func TestVirtualMACIsAnotherHostsWhileNoHolderIsHeard(t *testing.T) {
	virtual := netif.MAC{0, 0, 0x5e, 0, 1, 51}
	s := portScan{Scanner: &Scanner{localMACs: map[netif.MAC]bool{virtual: true}}}
	for _, holds := range []bool{true, false} {
		if got := s.isOwnReply(&holderState{here: holds, virtual: virtual}, virtual); got != holds {
			t.Errorf("this node holds: %t; got %t", holds, got)
		}
	}
}

// A member that applies a push late replies for a few seconds.
func TestMemberIsADuplicateOnlyIfItLasts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		vip, member := netip.MustParseAddr("10.0.0.100"), netif.MAC{2, 5: 3}
		g := &segment{dev: "eth0", instanceOf: map[netip.Addr]string{vip: "VI_1"}}
		p := new(fakeProcess)
		s := NewScanner(p, lostPeer{}, nil, true, nil)
		s.memberByMAC[member] = "lb3"
		for n, want := range []int{0, 0, 1, 1} {
			s.addDuplicate(g, vip, lan.Duplicate{MAC: member}, &holderState{here: true}, time.Now())
			if p.events != want {
				t.Errorf("seen %d times: %d events, want %d", n+1, p.events, want)
			}
			time.Sleep(5 * time.Second)
		}
	})
}

func (lostPeer) Size() int { return 2 }

// Among many addresses, the finding would otherwise outlast the member's release by a whole round.
func TestFindingAboutAMemberIsProbedFirst(t *testing.T) {
	p := &fakeProcess{snap: ipc.Snapshot{Instances: []ipc.InstanceStatus{{Name: "VI_1", State: string(ipc.Master)}}}}
	s := &portScan{Scanner: NewScanner(p, lostPeer{}, lan.NewClient(nil, p.LastSnapshot, nil), true, nil), addresses: map[lan.Target]*addressState{}}
	g := &segment{dev: "eth0", instanceOf: map[netip.Addr]string{}}
	for n := range 20 {
		a := netip.AddrFrom4([4]byte{10, 0, 0, byte(100 + n)})
		g.vips, g.instanceOf[a] = append(g.vips, a), "VI_1"
	}
	shared, member := g.vips[7], netif.MAC{2, 5: 3}
	s.memberByMAC[member] = "lb3"
	s.addDuplicate(g, shared, lan.Duplicate{MAC: member}, &holderState{here: true}, time.Now())
	s.state(g, shared).probed = time.Now().Add(-probeEvery)
	if _, got := s.next(&p.snap, []*segment{g}); got != shared {
		t.Errorf("%s is probed next, want %s", got, shared)
	}
}
