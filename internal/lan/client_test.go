package lan

import (
	"context"
	"errors"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
)

type probe struct {
	at             time.Time
	dev            string
	source, target netip.Addr
}

// network records the probes of a Client. replies decides which of them get a reply.
type network struct {
	mu      sync.Mutex
	probes  []probe
	replies func(source, target netip.Addr) bool
}

type socket struct {
	*network
	dev     string
	waiting []netif.Seen
}

func (s *socket) Close() error { return nil }

func (s *socket) ProbeFrom(source, target netip.Addr) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.probes = append(s.probes, probe{time.Now(), s.dev, source, target})
	if s.replies != nil && s.replies(source, target) {
		s.waiting = append(s.waiting, netif.Seen{Sender: target, MAC: mac(1), IsReply: true, ToMe: true})
	}
	return nil
}

func (s *socket) Drain(f func(netif.Seen)) error {
	for _, x := range s.waiting {
		f(x)
	}
	s.waiting = nil
	return nil
}

func (n *network) client() *Client {
	snap := ipc.Snapshot{
		Links: []ipc.LinkStatus{
			{Name: "eth0", Addrs: []string{"10.0.0.100/24", "10.9.0.2/24", "10.0.0.2/24"}}, {Name: "eth0.10", Port: "eth0"},
			{Name: "eth1", GapMS: 3000}, {Name: "wg0", NoARP: true},
		},
		Instances: []ipc.InstanceStatus{{VIPs: []string{"10.0.0.100/24"}}},
	}
	return NewClient(func(dev string, _ bool) (Socket, error) { return &socket{network: n, dev: dev}, nil }, func() ipc.Snapshot { return snap }, nil)
}

func TestEachPortSendsOneProbeASecond(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{}
		c := n.client()
		var all sync.WaitGroup
		for k := range 30 {
			all.Go(func() {
				r := Request{Dev: []string{"eth0", "eth0.10", "eth1"}[k%3], Addr: vip, FromZero: true, Urgent: k%2 == 0}
				if _, err := c.Probe(t.Context(), r); err != nil {
					t.Error(err)
				}
			})
		}
		all.Go(func() {
			p, address, _ := c.Open(&ipc.InstanceStatus{Interface: "eth0", VIPs: []string{"10.0.0.100/24"}})
			_ = NewWatch(p, address).Until(t.Context(), 5*time.Second, func() (bool, error) { return false, nil })
		})
		all.Wait()
		last := map[bool]time.Time{}
		for _, p := range n.probes {
			paced, gap := p.dev == "eth1", time.Second
			if paced {
				gap = 3 * time.Second // its vrrp_garp_interval
			}
			if since := p.at.Sub(last[paced]); since < gap {
				t.Fatalf("a probe on %s left %s after the last one on its port", p.dev, since)
			}
			last[paced] = p.at
		}
	})
}

func TestProbeThatWasNotSentIsNoMiss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{}
		c := n.client()
		host := Target{Dev: "eth0", Addr: holder}
		if r, err := c.Probe(t.Context(), Request{Target: host}); err != nil || r.Misses != 1 || n.probes[0].source != netip.MustParseAddr("10.0.0.2") {
			t.Errorf("%+v, %v after %+v", r, err, n.probes)
		}
		soon, cancel := context.WithTimeout(t.Context(), Gap/2)
		defer cancel()
		if _, err := c.Probe(soon, Request{Target: host}); err == nil || c.Record(host).Misses != 1 {
			t.Errorf("without a slot: %v, %+v", err, c.Record(host))
		}
		if _, err := c.Probe(t.Context(), Request{Dev: "wg0", Addr: vip, FromZero: true}); !errors.Is(err, ErrNoARP) {
			t.Errorf("on a tunnel: %v", err)
		}
		if _, err := c.Probe(t.Context(), Request{Dev: "eth1", Addr: holder}); err == nil || len(n.probes) != 1 {
			t.Errorf("without an address to probe from: %v, %+v", err, n.probes)
		}
	})
}

func TestControlProbesTellDroppedProbesFromADeadPort(t *testing.T) {
	all := func(_, _ netip.Addr) bool { return true }
	ordinary := func(source, _ netip.Addr) bool { return source.IsValid() }
	for name, c := range map[string]struct {
		before    Support
		replies   func(source, target netip.Addr) bool
		meshOnLAN bool
		want      Support
	}{
		"a plain LAN":                        {Untested, all, false, Works},
		"a switch that drops 0.0.0.0":        {Untested, ordinary, false, ZeroDropped},
		"a switch that has started dropping": {Works, ordinary, false, ZeroDropped},
		"a switch that has stopped dropping": {ZeroDropped, all, false, Works},
		"a dead port":                        {Untested, nil, false, Untested},
		"static neighbours":                  {Untested, nil, true, AllDropped},
		"an ARP filter on the other member":  {Works, nil, true, Works},
	} {
		synctest.Test(t, func(t *testing.T) {
			client, on := (&network{replies: c.replies}).client(), LAN{Dev: "eth0"}
			client.SetSupport(on, c.before)
			_, err := client.Test(t.Context(), on, func() []Control { return []Control{{holder, c.meshOnLAN}} })
			if got := client.Support(on); err != nil || got != c.want {
				t.Errorf("%s: %d, %v; want %d", name, got, err, c.want)
			}
		})
	}
}

func TestHandoverIsTimedByTheAnnouncement(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{}
		s := &socket{network: n, waiting: []netif.Seen{{Sender: holder, Target: vip}}}
		p := &pacedProber{Socket: s, client: n.client()}
		soon, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if got := FirstAnswers(soon, p, []netip.Addr{vip})[vip]; !errors.Is(got.Err, errUnprobed) {
			t.Errorf("a client's request counts: %v", got)
		}
		s.waiting = []netif.Seen{{Sender: vip, Target: vip, MAC: mac(2)}}
		if got := FirstAnswers(t.Context(), p, []netip.Addr{vip})[vip]; got.Err != nil || time.Since(got.At) > readEvery || len(n.probes) > 0 {
			t.Errorf("%v after %d probes", got, len(n.probes))
		}
		s.waiting, p.isLossy = []netif.Seen{{Sender: vip, Target: vip, MAC: mac(2)}}, true
		if got := FirstAnswers(t.Context(), p, []netip.Addr{vip})[vip]; !errors.Is(got.Err, errDropped) {
			t.Errorf("an announcement after a dropped packet: %v", got)
		}
		n.replies = func(_, target netip.Addr) bool { return target == vip }
		later, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		got := FirstAnswers(later, p, []netip.Addr{holder, vip})
		if !errors.Is(got[vip].Err, errUnannounced) || !errors.Is(got[holder].Err, ErrSilent) {
			t.Errorf("a successor that announces nothing, and an address without one: %v", got)
		}
	})
}

func TestAnnouncementFromTheVirtualMACIsSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		snap := ipc.Snapshot{
			Links:     []ipc.LinkStatus{{Name: "eth0", Addrs: []string{"10.0.0.2/24"}}, {Name: "vrrp.51"}},
			Instances: []ipc.InstanceStatus{{Name: "web", Interface: "vrrp.51", Source: "10.0.0.2", VIPs: []string{"10.0.0.100/24"}}},
		}
		c := NewClient(func(dev string, _ bool) (Socket, error) {
			s := &socket{network: &network{}, dev: dev}
			if address := netip.MustParseAddr("10.0.0.100"); dev == "vrrp.51" {
				s.waiting = []netif.Seen{{Sender: address, Target: address, MAC: mac(1), IsMine: true}}
			}
			return s, nil
		}, func() ipc.Snapshot { return snap }, nil)
		p, address, err := c.Open(Outside(&snap, &snap.Instances[0]))
		if err != nil {
			t.Fatal(err)
		}
		defer p.Close()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := FirstAnswers(ctx, p, []netip.Addr{address})[address].Err; err != nil {
			t.Error(err)
		}
	})
}

func TestSharedLinkLocalAddressIsOnTheConfiguredInterface(t *testing.T) {
	var snap ipc.Snapshot
	for _, name := range []string{"vrrp6.2", "eth0.10", "vrrp6.1", "eth0"} {
		snap.Links = append(snap.Links, ipc.LinkStatus{Name: name, Addrs: []string{"fe80::1/64"}})
	}
	for want, i := range map[string]*ipc.InstanceStatus{"eth0": {Interface: "vrrp6.1", Base: "eth0"}, "eth0.10": {Interface: "eth0.10"}} {
		if got := Carrier(&snap, i, netip.MustParseAddr("fe80::1")); got != want {
			t.Errorf("the adverts of %s have their source on %s, want %s", i.Interface, got, want)
		}
	}
}
