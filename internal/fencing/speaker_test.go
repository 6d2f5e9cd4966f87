package fencing

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// recorder is a Host that logs its calls.
type recorder struct {
	log     []string
	probes  []netip.Addr
	sources []netip.Addr // of the probes
}

func (r *recorder) Hold(ids []vrrp.InstanceID, _ func(vrrp.HoldFailed)) {
	for _, id := range ids {
		r.log = append(r.log, "hold "+string(rune('A'+id)))
	}
}
func (r *recorder) Release(ids []vrrp.InstanceID) {
	for _, id := range ids {
		r.log = append(r.log, "release "+string(rune('A'+id)))
	}
}
func (r *recorder) Announce(list []vrrp.Announce) {
	for _, a := range list {
		r.log = append(r.log, "announce "+string(rune('A'+a.Instance)))
	}
}
func (r *recorder) Advertised(vrrp.Instant, []*vrrp.SendAdvert) {}
func (r *recorder) Renewed(func(vrrp.InstanceID) vrrp.Instant)  {}

func (r *recorder) Leased(id vrrp.InstanceID, _ vrrp.Instant, grown bool) {
	if grown {
		r.log = append(r.log, "leased "+string(rune('A'+id)))
	}
}
func (*recorder) WatchScripts(vrrp.InstanceID) ScriptWatch { return startedScripts{} }

// startedScripts is a ScriptWatch for scripts that start at once.
type startedScripts struct{}

func (startedScripts) Started() bool        { return true }
func (startedScripts) Renewed(vrrp.Instant) {}

func (r *recorder) Boost() func() {
	r.log = append(r.log, "boost")
	return func() { r.log = append(r.log, "boosted") }
}
func (r *recorder) Report(a vrrp.Action) {
	if s, ok := a.(*vrrp.StateChanged); ok {
		r.log = append(r.log, s.To.String()+" "+string(rune('A'+s.Instance)))
	}
}
func (r *recorder) Event(code reasoncode.Code, _ vrrp.InstanceID, _ string) {
	r.log = append(r.log, code.Kind())
}
func (r *recorder) UnknownRouter(x speaker.UnknownRouter) {
	r.log = append(r.log, fmt.Sprintf("unknown %d of %s", x.VRID, x.Source))
}
func (r *recorder) Probe(_ string, source, target netip.Addr) error {
	r.probes, r.sources = append(r.probes, target), append(r.sources, source)
	return nil
}
func (r *recorder) Promote(vrrp.InstanceID)      { r.log = append(r.log, "promote") }
func (r *recorder) Gateways(string) []netip.Addr { return nil }
func (r *recorder) Neighbours(string) []netip.Addr {
	return []netip.Addr{netip.MustParseAddr("10.0.0.254")}
}

var (
	vip   = netip.MustParseAddr("10.0.0.100")
	ownIP = netip.MustParseAddr("10.0.0.1")
	other = netip.MustParseAddr("10.0.0.2")
	group = netip.MustParseAddr("224.0.0.18")
)

func testInstance(name string, vrid uint8, priority uint8) (vrrp.InstanceConfig, Settings) {
	return vrrp.InstanceConfig{
		Name: name, Key: vrrp.Key{Family: 4, VRID: vrid, Interface: "lo"}, Version: 2, Priority: priority,
		AdvertInterval: time.Second, DownTimerAdverts: 3, Source: ownIP, Announce: vrrp.AnnounceConfig{Repeat: 1},
	}, Settings{
		Group: group, TTL: 255, VIPs: []netip.Addr{vip},
		OnLAN: []netip.Addr{vip},
	}
}

// start returns a started speaker with instances A, B, ... of the given priority, on no interface.
func start(t *testing.T, k Host, priority uint8, count int, edit func(*vrrp.InstanceConfig, *Settings)) *Speaker {
	t.Helper()
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	return startOn(t, loop, k, priority, count, edit)
}

// startOn is start with a given loop.
func startOn(t *testing.T, loop *speaker.Loop, k Host, priority uint8, count int, edit func(*vrrp.InstanceConfig, *Settings)) *Speaker {
	t.Helper()
	s := New(loop, k, slog.New(slog.DiscardHandler))
	var cfg vrrp.Config
	var insts []*Settings
	for n := range count {
		c, i := testInstance(string(rune('A'+n)), uint8(n+1), priority)
		if edit != nil {
			edit(&c, &i)
		}
		cfg.Instances = append(cfg.Instances, c)
		insts = append(insts, &i)
	}
	plan, err := s.Prepare(cfg, insts)
	if err != nil {
		t.Fatal(err)
	}
	s.Commit(plan)
	s.Inject(&vrrp.Start{})
	t.Cleanup(s.Close)
	return s
}

// wired makes a speaker with a peer link on loopback.
func wired(t *testing.T, k Host, self, peer byte, priority uint8, source netip.Addr, port, peerPort uint16) *Speaker {
	t.Helper()
	s := start(t, k, priority, 1, func(c *vrrp.InstanceConfig, _ *Settings) {
		c.AskPermit, c.Source = true, source
		c.Trackers = []vrrp.Track{{ID: "mute:A"}}
	})
	key := make([]byte, 32)
	err := s.SetPeerLink(PeerLinkConfig{
		Self: [16]byte{self}, SelfName: string(rune('a' + self)), Boot: uint64(self), Binds: []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), port)},
		Peers: []Member{{Node: [16]byte{peer}, Name: string(rune('a' + peer)), Addrs: []netip.AddrPort{netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), peerPort)}, Key: key}},
	})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func freePorts(t *testing.T) (a, b uint16) {
	t.Helper()
	var ports []uint16
	for range 2 {
		c, err := net.ListenPacket("udp4", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		ports = append(ports, c.LocalAddr().(*net.UDPAddr).AddrPort().Port())
	}
	return ports[0], ports[1]
}

func TestAdvertOnThePeerLinkRestartsTheTimer(t *testing.T) {
	a, b := freePorts(t)
	holder := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	backup := wired(t, &recorder{}, 2, 1, 100, other, b, a)
	before, _ := backup.Instance(0)
	holder.instances.lookup(0).SentOnLAN = true
	holder.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 150}})
	deadline := time.Now().Add(time.Minute)
	for backup.Stats(0).MeshReceived == 0 && time.Now().Before(deadline) {
		backup.link.Receive()
	}
	after, _ := backup.Instance(0)
	if after.Heard[vrrp.Mesh].Source != ownIP || after.DownAt <= before.DownAt {
		t.Errorf("heard %+v, timer %d -> %d", after.Heard[vrrp.Mesh], before.DownAt, after.DownAt)
	}
	if h := backup.Senders(0); len(h) != 1 || h[0].Node != (veto.NodeID{1}) {
		t.Errorf("heard %+v", h)
	}
}

func TestUnsentAdvertIsNotCopiedToThePeerLink(t *testing.T) {
	a, b := freePorts(t)
	s := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	s.Vetoes.step(speaker.Now(), s.instances.lookup(0), &veto.Self{State: vrrp.Active, Priority: 150, Source: ownIP})
	s.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 150}})
	if n := s.Stats(0).MeshSent; n != 0 {
		t.Errorf("%d mesh adverts although the LAN copy did not leave", n)
	}
	s.sendAdverts([]*vrrp.SendAdvert{{Instance: 0, Priority: 0}})
	if n := s.Stats(0).MeshSent; n != 1 {
		t.Errorf("%d resignations on the mesh, want 1", n)
	}
}

func TestPeerLinkFailsOnAPortInUse(t *testing.T) {
	c, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	s := start(t, &recorder{}, 100, 1, nil)
	err = s.SetPeerLink(PeerLinkConfig{Self: [16]byte{1}, Binds: []netip.AddrPort{c.LocalAddr().(*net.UDPAddr).AddrPort()}})
	if err == nil || s.link.IsOpen() {
		t.Fatalf("a taken port was bound: %v", err)
	}
}

func TestOwnerThatIgnoresAdvertsIgnoresThePeerLink(t *testing.T) {
	s := start(t, &recorder{}, vrrp.Owner, 1, func(_ *vrrp.InstanceConfig, i *Settings) { i.OwnerIgnore = true })
	s.Deliver(speaker.Now(), s.instances.lookup(0).Instance, speaker.Advert{
		Wire: vrrp.Mesh, Node: [16]byte{2}, Source: other, Priority: vrrp.Owner, Interval: time.Second,
	})
	if got := stateOf(s); got != vrrp.Active {
		t.Errorf("in %s", got)
	}
}

// The hooks are called through an interface, which makes pointer arguments escape.
func TestAdvertsOnThePeerLinkDoNotAllocate(t *testing.T) {
	a, b := freePorts(t)
	holder := wired(t, &recorder{}, 1, 2, 150, ownIP, a, b)
	backup := wired(t, &recorder{}, 2, 1, 100, other, b, a)
	holder.instances.lookup(0).SentOnLAN = true
	adverts := []*vrrp.SendAdvert{{Instance: 0, Priority: 150}}
	allocs := testing.AllocsPerRun(1000, func() {
		holder.sendAdverts(adverts)
		backup.link.Receive()
		backup.Settle(speaker.Now())
		backup.Deadline()
	})
	if received := backup.Stats(0).MeshReceived; allocs != 0 || received == 0 {
		t.Errorf("%v allocations for each of %d adverts", allocs, received)
	}
}
