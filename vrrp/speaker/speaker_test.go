package speaker

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// recorder is a Host that logs its calls.
type recorder struct {
	log  []string
	fail bool
}

func (r *recorder) Hold(ids []vrrp.InstanceID, failed func(vrrp.HoldFailed)) {
	for _, id := range ids {
		r.log = append(r.log, "hold "+string(rune('A'+id)))
		if r.fail {
			failed(vrrp.HoldFailed{Instance: id, Reason: "refused", Retry: time.Hour})
		}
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
func (r *recorder) UnknownRouter(x UnknownRouter) {
	r.log = append(r.log, fmt.Sprintf("unknown %d of %s", x.VRID, x.Source))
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
	}
}

// start returns a started speaker with instances A, B, ... of the given priority, on no interface.
func start(t *testing.T, k Host, priority uint8, count int, edit func(*vrrp.InstanceConfig, *Settings)) *Speaker {
	t.Helper()
	loop, err := NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	s := New(loop, k, nil, slog.New(slog.DiscardHandler))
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

// hearing returns a socket for the speaker's instances, without a file descriptor.
func hearing(s *Speaker, key socketKey) *socket {
	k := &socket{socketKey: key}
	k.indexByVRID(s.instances)
	return k
}

// heardAdvert is a packet of the other router.
func heardAdvert(t *testing.T, priority uint8) []byte {
	t.Helper()
	e, err := packet.NewEncoder(packet.Spec{
		Family: 4, Version: 2, VRID: 1, Interval: time.Second, Addresses: []netip.Addr{vip}, Source: other, Destination: group,
	})
	if err != nil {
		t.Fatal(err)
	}
	return slices.Clone(e.Encode(priority))
}

func TestAdvertIsCountedHeardAndDelivered(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, nil)
	s.rxSocket, s.rxNow = hearing(s, socketKey{dev: "lo", family: 4}), Now()
	s.receivedPacket(&rxPacket{bytes: heardAdvert(t, 150)})
	if got := s.Stats(0); got.AdvertsReceived != 1 {
		t.Errorf("stats %+v", got)
	}
	h := s.Senders(0)
	if len(h) != 1 || h[0].Source != other || h[0].Priority != 150 || h[0].Wire != vrrp.LAN {
		t.Errorf("heard %+v", h)
	}
	if v, _ := s.Instance(0); v.Heard[vrrp.LAN].Source != other {
		t.Errorf("the Router heard %+v", v.Heard)
	}
}

// As in keepalived, an advert counts once, however many peers it is sent to.
func TestUnicastAdvertIsCountedOnce(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, func(c *vrrp.InstanceConfig, i *Settings) {
		c.Key.Unicast, i.Group = true, netip.Addr{}
		i.Peers = []Peer{{Addr: other}, {Addr: netip.MustParseAddr("10.0.0.3")}}
	})
	in := s.lookup(0)
	in.socket = hearing(s, socketKey{dev: "lo", family: 4})
	s.queueAdvert(in, 100)
	if got := s.Stats(0).AdvertsSent; got != 1 || len(in.socket.tx.owners) != 2 {
		t.Errorf("%d packets are counted as %d adverts", len(in.socket.tx.owners), got)
	}
	s.ClearStats()
	if got := s.Stats(0); got != (Stats{}) {
		t.Errorf("after ClearStats %+v", got)
	}
}

func TestBadPacketChangesNothingButItsCounter(t *testing.T) {
	k := &recorder{}
	s := start(t, k, 100, 1, nil)
	s.rxSocket, s.rxNow = hearing(s, socketKey{dev: "lo", family: 4}), Now()
	bytes := heardAdvert(t, 150)
	b := &rxPacket{bytes: bytes}
	bytes[len(bytes)-1] ^= 0xff // the checksum no longer matches
	for range 3 {
		s.receivedPacket(b)
	}
	if got := s.Stats(0); got.ChecksumErrors != 3 || got.AdvertsReceived != 0 {
		t.Errorf("stats %+v", got)
	}
	if len(s.Senders(0)) != 0 {
		t.Error("a bad packet counts as heard")
	}
	if n := slices.Index(k.log, "VRRP"); n < 0 || slices.Contains(k.log[n+1:], "VRRP") {
		t.Errorf("reported %v, want one event for the series of rejections", k.log)
	}
}

func TestOtherInterfaceIsAnotherLAN(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, nil)
	s.rxSocket, s.rxNow = hearing(s, socketKey{dev: "eth9", family: 4}), Now()
	s.receivedPacket(&rxPacket{bytes: heardAdvert(t, 150)})
	if got := s.Stats(0); got.AdvertsReceived != 0 {
		t.Errorf("stats %+v", got)
	}
}

// An owner becomes MASTER in the first step: first its adverts, then the addresses of a batch of
// instances in one exchange, then each instance's announcement.
func TestHoldsAreBatchedInOrder(t *testing.T) {
	k := &recorder{}
	start(t, k, vrrp.Owner, 3, nil)
	for n, id := range []string{"A", "B", "C"} {
		hold, announce, reports := slices.Index(k.log, "hold "+id), slices.Index(k.log, "announce "+id), slices.Index(k.log, "MASTER "+id)
		if hold < 0 || !(hold < announce && announce < reports) {
			t.Errorf("instance %d: hold %d, announce %d, reported %d in %v", n, hold, announce, reports, k.log)
		}
	}
}

// When many instances change at once, the process boosts its scheduling so that it is not
// interrupted. One change, or a round of adverts, is not worth a boost.
func TestManyTakeoversBoostScheduling(t *testing.T) {
	for n, want := range map[int]bool{1: false, 10: true} {
		k := &recorder{}
		s := start(t, k, vrrp.Owner, n, nil)
		begin, end, last := slices.Index(k.log, "boost"), slices.Index(k.log, "boosted"), slices.Index(k.log, "announce "+string(rune('A'+n-1)))
		if (begin >= 0) != want || want && (begin > slices.Index(k.log, "hold A") || end < last) {
			t.Errorf("%d instances: %v", n, k.log)
		}
		k.log = nil
		s.Due(Now().Add(2 * time.Second))
		if slices.Contains(k.log, "boost") {
			t.Errorf("a round of adverts of %d instances boosts scheduling: %v", n, k.log)
		}
	}
}

// After a stall, hundreds of a successor's adverts are queued. They get one reply together, and the
// next advert to arrive gets its own.
func TestQueuedAdvertsAreAnsweredOnce(t *testing.T) {
	k := &recorder{}
	s := start(t, k, 200, 1, func(c *vrrp.InstanceConfig, _ *Settings) { c.Announce.LowerPrioRepeat = 1 })
	s.Inject(&vrrp.Takeover{Instance: 0, Reason: "test"})
	for drains := 1; drains <= 2; drains++ {
		k.log = nil
		s.batches++
		for range 100 {
			s.Deliver(Now(), s.lookup(0), Advert{Wire: vrrp.LAN, Source: other, Priority: 100, Interval: time.Second})
		}
		if !slices.Equal(k.log, []string{"announce A"}) {
			t.Errorf("drain %d: %v", drains, k.log)
		}
		s.Deliver(Now(), s.lookup(0), Advert{Wire: vrrp.LAN, Source: other, Priority: 250, Interval: time.Second})
		if !slices.Contains(k.log, "BACKUP A") {
			t.Errorf("drain %d: a higher priority was not heard: %v", drains, k.log)
		}
		s.Inject(&vrrp.Takeover{Instance: 0, Reason: "test"})
	}
}

func TestRefusedAddressesFaultTheInstance(t *testing.T) {
	k := &recorder{fail: true}
	s := start(t, k, vrrp.Owner, 1, nil)
	if v, _ := s.Instance(0); v.State != vrrp.Fault {
		t.Errorf("state %s after every address was refused", v.State)
	}
	if !slices.Contains(k.log, "release A") {
		t.Errorf("the added addresses are not released: %v", k.log)
	}
}

func TestReceivingDoesNotAllocate(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, nil)
	s.rxSocket = hearing(s, socketKey{dev: "lo", family: 4})
	b := &rxPacket{bytes: heardAdvert(t, 150)}
	s.rxNow = Now()
	s.receivedPacket(b)
	if n := testing.AllocsPerRun(2000, func() {
		s.rxNow = Now()
		s.receivedPacket(b)
	}); n != 0 {
		t.Errorf("%v allocations for each advert received", n)
	}
}
