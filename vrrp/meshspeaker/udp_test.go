package meshspeaker

import (
	"context"
	"log/slog"
	"net/netip"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
)

// clouded returns a speaker whose one instance uses only the peer link, on loopback. node and peer
// name the two ends.
func clouded(t *testing.T, k Host, node, peer byte, priority uint8, source netip.Addr, port, peerPort uint16) *Speaker {
	t.Helper()
	s := start(t, k, priority, 1, func(c *vrrp.InstanceConfig, i *Settings) {
		c.AskPermit, c.Source = true, source
		c.Trackers = []vrrp.Track{{ID: "mute:A"}, {ID: "mesh:A"}}
		i.UDP = true
	})
	open(t, s, node, peer, port, peerPort)
	return s
}

func open(t *testing.T, s *Speaker, node, peer byte, port, peerPort uint16) {
	t.Helper()
	local := netip.MustParseAddr("127.0.0.1")
	err := s.SetPeerLink(PeerLinkConfig{
		Self: [16]byte{node}, Boot: uint64(node), Binds: []netip.AddrPort{netip.AddrPortFrom(local, port)},
		Peers: []Member{{Node: [16]byte{peer}, Addrs: []netip.AddrPort{netip.AddrPortFrom(local, peerPort)}, Key: make([]byte, 32)}},
	})
	if err != nil {
		t.Fatal(err)
	}
}

func stateOf(s *Speaker) vrrp.State {
	v, _ := s.Instance(0)
	return v.State
}

// exchange has the speakers receive datagrams until ok returns true.
func exchange(t *testing.T, kind string, ok func() bool, all ...*Speaker) {
	t.Helper()
	for limit := time.Now().Add(time.Minute); !ok(); {
		if time.Now().After(limit) {
			t.Fatalf("timed out waiting for: %s", kind)
		}
		for _, s := range all {
			s.receiveDatagrams()
			s.Settle(speaker.Now())
		}
	}
}

func TestUDPInstanceWaitsUntilTheMembersHaveAnswered(t *testing.T) {
	a, b := freePorts(t)
	first := clouded(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	now := speaker.Now()
	first.Due(now)
	if got := stateOf(first); got != vrrp.Initialize {
		t.Fatalf("%s before anybody has answered", got)
	}
	second := clouded(t, &recorder{}, 2, 1, 100, other, b, a)
	first.Due(first.lookup(0).join.next) // its earlier query reached no peer
	exchange(t, "an answer", func() bool { return stateOf(first) == vrrp.Backup }, first, second)
}

func TestUDPInstanceWithoutRepliesStartsAlone(t *testing.T) {
	a, b := freePorts(t)
	s := clouded(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	s.Due(s.lookup(0).join.until)
	if got := stateOf(s); got != vrrp.Backup {
		t.Errorf("%s after its timeout", got)
	}
	// A reload or a change of the peers does not make it wait again.
	open(t, s, 1, 2, a, b)
	if s.lookup(0).join.waiting {
		t.Error("it waits again")
	}
}

func TestUDPInstanceWithoutAPeerLinkIsInFault(t *testing.T) {
	a, b := freePorts(t)
	taken := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	defer taken.Close()
	s := start(t, &recorder{}, 100, 1, func(c *vrrp.InstanceConfig, i *Settings) {
		c.AskPermit, i.UDP = true, true
		c.Trackers = []vrrp.Track{{ID: "mute:A"}, {ID: "mesh:A"}}
	})
	err := s.SetPeerLink(PeerLinkConfig{Self: [16]byte{2}, Boot: 1, Binds: []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), a)}})
	if err == nil || stateOf(s) != vrrp.Fault {
		t.Errorf("%s with %v", stateOf(s), err)
	}
}

func TestUDPAdvertIsTheVRRPMessageAndIsChecked(t *testing.T) {
	a, b := freePorts(t)
	holder := clouded(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	backup := clouded(t, &recorder{}, 2, 1, 100, other, b, a)
	in := holder.lookup(0)
	holder.joined(in)
	holder.Inject(&vrrp.Takeover{Instance: 0, Reason: "test"})
	exchange(t, "an advert", func() bool { return backup.Stats(0).AdvertsReceived == 1 }, backup)
	if got := holder.Stats(0); got.AdvertsSent != 1 || got.MeshSent == 0 {
		t.Errorf("the sender counts %+v", got)
	}
	v, _ := backup.Instance(0)
	if h := v.Heard[vrrp.LAN]; h.Source != ownIP || h.Priority != 150 || h.Interval != time.Second {
		t.Errorf("the Router heard %+v", h)
	}
	if h := backup.Senders(0); len(h) != 1 || h[0].Wire != vrrp.Mesh || h[0].Node != (veto.NodeID{1}) {
		t.Errorf("heard %+v", h)
	}
	// A sender with another configuration is refused, as on the LAN.
	cfg := in.Config
	cfg.AdvertInterval = 2 * time.Second
	plan, err := holder.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{cfg}}, []*Settings{in.settings})
	if err != nil {
		t.Fatal(err)
	}
	holder.Commit(plan)
	holder.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 150}})
	exchange(t, "a refusal", func() bool { return backup.Stats(0).IntervalErrors > 0 }, backup)
	if got := backup.Stats(0).AdvertsReceived; got != 1 {
		t.Errorf("%d adverts count as received", got)
	}
}

func TestUDPAdvertOfManyAddressesGoesInItsShortForm(t *testing.T) {
	a, b := freePorts(t)
	many := func(c *vrrp.InstanceConfig, i *Settings) {
		c.AskPermit, i.UDP = true, true
		for n := range 200 {
			i.VIPs = append(i.VIPs, netip.AddrFrom4([4]byte{10, 1, 0, byte(n)}))
		}
	}
	holder, backup := start(t, &recorder{}, 150, 1, many), start(t, &recorder{}, 100, 1, many)
	open(t, holder, 1, 2, a, b)
	open(t, backup, 2, 1, b, a)
	holder.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 150}})
	exchange(t, "an advert", func() bool { return backup.Stats(0).MeshReceived == 1 }, backup)
	if v, _ := backup.Instance(0); v.Heard[vrrp.LAN].Priority != 150 {
		t.Errorf("the Router heard %+v", v.Heard)
	}
}

// Two paths carry each datagram twice. It counts once, as it does when only one path works.
func TestTwoPathsCarryOneAdvert(t *testing.T) {
	a, b := freePorts(t)
	one, two := netip.MustParseAddr("127.0.0.1"), netip.MustParseAddr("127.0.0.2")
	paths := func(port uint16) []netip.AddrPort {
		return []netip.AddrPort{netip.AddrPortFrom(one, port), netip.AddrPortFrom(two, port)}
	}
	holder := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	k := &recorder{}
	backup := wired(t, k, 2, 1, 100, other, b, a)
	key := make([]byte, 32)
	set := func(s *Speaker, self, peer byte, port, peerPort uint16) {
		t.Helper()
		err := s.SetPeerLink(PeerLinkConfig{Self: [16]byte{self}, Boot: 7, Binds: paths(port), Peers: []Member{{Node: [16]byte{peer}, Addrs: paths(peerPort), Key: key}}})
		if err != nil {
			t.Fatal(err)
		}
	}
	set(holder, 1, 2, a, b)
	set(backup, 2, 1, b, a)
	advert := []*vrrp.SendAdvert{{Instance: 0, Priority: 150}}
	holder.lookup(0).SentOnLAN = true
	want := uint64(0)
	for range 3 {
		holder.sendAdverts(advert)
		want++
		exchange(t, "both copies", func() bool {
			h := backup.peerLink.peers[0].paths
			return h[0].at != 0 && h[1].at != 0 && backup.Stats(0).MeshReceived == want
		}, backup)
		if backup.peerLink.rejected != 0 {
			t.Errorf("%d copies count as refused", backup.peerLink.rejected)
		}
		if paths := backup.Paths(); len(paths) != 2 || paths[0].At == 0 || paths[1].At == 0 || paths[1].Local != two {
			t.Errorf("paths %+v", paths)
		}
	}
	// The sender loses the second path, and the receiver reports its silence once.
	holder.peerLink.paths = holder.closePaths(holder.peerLink.paths, func(p *udpPath) bool { return p.bind == 0 })
	holder.peerLink.peers[0].Addrs = holder.peerLink.peers[0].Addrs[:1]
	backup.peerLink.peers[0].paths[1].at -= vrrp.Instant(pathSilence)
	for range 2 {
		holder.sendAdverts(advert)
		want++
		exchange(t, "the one copy", func() bool { return backup.Stats(0).MeshReceived == want }, backup)
	}
	alarms := 0
	for _, kind := range k.log {
		if kind == "ALARM" {
			alarms++
		}
	}
	if alarms != 1 {
		t.Errorf("%d alarms in %v", alarms, k.log)
	}
}

func TestFloodOnThePeerLinkEnds(t *testing.T) {
	a, b := freePorts(t)
	s := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	pl := s.peerLink
	flood := &peerLink{PeerLinkConfig: PeerLinkConfig{Binds: []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), b)}}}
	if err := s.openPaths(flood); err != nil {
		t.Fatal(err)
	}
	defer s.closePaths(flood.paths, func(*udpPath) bool { return false })
	// Each datagram that is read triggers another, so the queue never empties.
	garbage := make([]byte, 100)
	copy(garbage, "KMW2\x01")
	garbage[8] = 2 // in the name of the peer
	send := func() {
		size := flood.sockaddr(pl.Binds[0])
		_, _, _ = unix.RawSyscall6(unix.SYS_SENDTO, uintptr(flood.paths[0].fd), uintptr(unsafe.Pointer(&garbage[0])), uintptr(len(garbage)),
			0, uintptr(unsafe.Pointer(&flood.to)), size)
		// Wait until the datagram is queued.
		for {
			if _, err := unix.Poll([]unix.PollFd{{Fd: int32(pl.paths[0].fd), Events: unix.POLLIN}}, 5000); err != unix.EINTR {
				return
			}
		}
	}
	send()
	read := 0
	s.log = slog.New(refill{slog.DiscardHandler, func() {
		// Only the first rejection is logged. Step the counter back, so that the next one is too.
		pl.rejected--
		if read++; read <= 2*maxBurst {
			send()
		}
	}})
	pl.rejected = 0
	before := s.Stats(0)
	s.receiveDatagrams()
	if read != maxBurst {
		t.Errorf("one turn has read %d datagrams, want %d", read, maxBurst)
	}
	if !s.receiveOne(pl, pl.paths[0]) {
		t.Error("the turn has emptied the queue")
	}
	if s.Stats(0) != before {
		t.Errorf("garbage counts: %+v", s.Stats(0))
	}
}

// refill is a log handler that calls do for each record.
type refill struct {
	slog.Handler
	do func()
}

func (r refill) Enabled(context.Context, slog.Level) bool  { return true }
func (r refill) Handle(context.Context, slog.Record) error { r.do(); return nil }
