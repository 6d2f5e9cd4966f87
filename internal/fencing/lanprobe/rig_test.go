package lanprobe

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

var (
	vip      = netip.MustParseAddr("10.0.0.100")
	ownIP    = netip.MustParseAddr("10.0.0.2")
	memberIP = netip.MustParseAddr("10.0.0.1")
	gateway  = netip.MustParseAddr("10.0.0.254")
	canary   = netip.MustParseAddr("10.0.0.0")

	ownMAC, memberMAC, otherMAC = [6]byte{2, 5: 2}, [6]byte{2, 5: 1}, [6]byte{2, 5: 9}
)

type sentProbe struct {
	at             vrrp.Instant
	source, target netip.Addr
}

// rig is a Machine with one backup on eth0 and one other member, on a simulated LAN. It is the
// Machine's Host and the Router of its instances.
type rig struct {
	*Machine
	in     *Instance
	member *Member
	now    vrrp.Instant

	links    map[string]Link
	known    []netip.Addr // the kernel's neighbours
	gateways []netip.Addr
	hosts    map[netip.Addr][6]byte // those that reply
	refuses  bool                   // the kernel sends nothing

	state   vrrp.State
	source  netip.Addr
	foreign []netip.Addr
	heard   senders.Table

	sent     []sentProbe
	answered int // how many of sent have had their chance of a reply
	results  []Action
}

func newRig() *rig {
	r := &rig{
		now: vrrp.Instant(time.Hour), state: vrrp.Backup, source: ownIP, known: []netip.Addr{gateway}, hosts: map[netip.Addr][6]byte{},
		links:  map[string]Link{"eth0": {Up: true, Prefixes: []netip.Prefix{netip.PrefixFrom(ownIP, 24)}}},
		member: &Member{Node: veto.NodeID{1}, Sources: []netip.Addr{memberIP}},
	}
	r.Machine = New(r, &outdated.Node{})
	r.SetMembers(veto.NodeID{2, 15: 5}, []*Member{r.member})
	r.in = r.add(vip)
	return r
}

// add adds an instance with these addresses.
func (r *rig) add(addresses ...netip.Addr) *Instance {
	in := NewInstance(r, &outdated.Instance{})
	in.Config = Config{Dev: "eth0", Family: familyOf(addresses[0]), Interval: time.Second, VIPs: addresses, OnLAN: addresses}
	for _, a := range addresses {
		in.Own = append(in.Own, OwnAddress{"eth0", a})
	}
	r.SetInstances(append(r.instances, in))
	return in
}

func (r *rig) Link(dev string) (Link, bool) {
	link, known := r.links[dev]
	return link, known
}

func (r *rig) HasMAC(mac [6]byte) bool        { return mac == ownMAC || isVirtualMAC(mac) }
func (r *rig) Neighbours(string) []netip.Addr { return r.known }
func (r *rig) Gateways(string) []netip.Addr   { return r.gateways }
func (r *rig) State() vrrp.State              { return r.state }
func (r *rig) Source() netip.Addr             { return r.source }
func (r *rig) Senders() senders.Table         { return r.heard }
func (r *rig) Foreign() []netip.Addr          { return r.foreign }

func (r *rig) Send(_ string, source, target netip.Addr) (vrrp.Instant, bool) {
	if r.refuses {
		return 0, false
	}
	r.sent = append(r.sent, sentProbe{r.now, source, target})
	return r.now, true
}

// run lets time pass in steps of a millisecond, and collects the actions in results.
func (r *rig) run(d time.Duration) {
	for end := r.now.Add(d); r.now < end; {
		r.now = r.now.Add(time.Millisecond)
		for ; r.answered < len(r.sent); r.answered++ {
			target := r.sent[r.answered].target
			if mac, replies := r.hosts[target]; replies {
				r.Receive(r.now, &Packet{Dev: "eth0", Address: target, MAC: mac, ToMe: true})
			}
		}
		for _, in := range r.instances {
			if at := r.Deadline(in); at != 0 && at <= r.now {
				r.Due(r.now, in)
			}
		}
		for a := r.Next(); a != nil; a = r.Next() {
			r.results = append(r.results, a)
		}
	}
}

func (r *rig) targets() (list []netip.Addr) {
	for _, p := range r.sent {
		list = append(list, p.target)
	}
	return list
}

// last returns the last action of a type, or the last reported event of that type.
func last[T any](t *testing.T, r *rig) (found T) {
	t.Helper()
	exists := false
	for _, a := range r.results {
		var value any = a
		if report, ok := a.(*Report); ok {
			value = report.Event
		}
		if x, ok := value.(T); ok {
			found, exists = x, true
		}
	}
	if !exists {
		t.Fatalf("no %T after probes of %v", found, r.targets())
	}
	return found
}

// probeInVain sends probes to the gateway that get no reply, regardless of the budget.
func (r *rig) probeInVain(t *testing.T, count int) {
	t.Helper()
	for range count {
		r.portOf("eth0").sent = [reserve]vrrp.Instant{}
		if !r.probeNeighbour(r.now, "eth0", fromOwn, gateway) {
			t.Fatal("the probe was not sent")
		}
	}
	r.answered = len(r.sent)
}
