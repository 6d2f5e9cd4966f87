package lanprobe

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

type hosts = map[netip.Addr][6]byte

func TestProbeOfASilentMaster(t *testing.T) {
	for name, c := range map[string]struct {
		hosts                          hosts
		refuses                        bool
		usable, vip, neighbour, nobody bool
	}{
		"the address replies":              {hosts: hosts{vip: memberMAC}, usable: true, vip: true},
		"only the gateway replies":         {hosts: hosts{gateway: otherMAC}, usable: true, neighbour: true},
		"nobody replies":                   {usable: true},
		"a proxy replies for all":          {hosts: hosts{vip: otherMAC, canary: otherMAC}, usable: true, vip: true, nobody: true},
		"a proxy replies beside the owner": {hosts: hosts{vip: memberMAC, canary: otherMAC}, usable: true, vip: true},
		"no probe can be sent":             {refuses: true},
	} {
		r := newRig()
		r.hosts, r.refuses = c.hosts, c.refuses
		r.Probe(r.now, r.in, &veto.Probe{Round: 7, Within: time.Second, Canary: true})
		r.run(1100 * time.Millisecond)
		got := last[*veto.ProbeResult](t, r)
		if got.Round != 7 || !got.Done || got.Usable != c.usable || got.VIP != c.vip || got.Neighbour != c.neighbour || got.Nobody != c.nobody {
			t.Errorf("%s: %+v after probes of %v", name, got, r.targets())
		}
		if at := r.Deadline(r.in); at != 0 {
			t.Errorf("%s: the check still runs", name)
		}
	}
}

// The address is probed from 0.0.0.0. A neighbour is probed only if the address is silent, and the
// canary only if it replies, both from this node's own address.
func TestProbeTargetsAddressNeighbourAndCanary(t *testing.T) {
	r := newRig()
	r.Probe(r.now, r.in, &veto.Probe{Within: 700 * time.Millisecond, Canary: true})
	r.run(150 * time.Millisecond)
	r.Receive(r.now, &Packet{Dev: "eth0", Address: vip, MAC: memberMAC})
	sources := []netip.Addr{{}, ownIP, ownIP}
	if !slices.Equal(r.targets(), []netip.Addr{vip, gateway, canary}) || !slices.EqualFunc(r.sent, sources, func(p sentProbe, a netip.Addr) bool { return p.source == a }) {
		t.Errorf("probes %v", r.sent)
	}
}

func TestOverheardFrameIsNoReply(t *testing.T) {
	r := newRig()
	r.Test(r.now, r.in, &veto.TestLAN{Within: 500 * time.Millisecond})
	r.Receive(r.now, &Packet{Dev: "eth0", Address: gateway, MAC: otherMAC})
	r.run(time.Second)
	if got := last[*veto.LANTested](t, r); got.Outcome != veto.TestFailed {
		t.Errorf("outcome %v", got.Outcome)
	}
}

func TestLANTest(t *testing.T) {
	for name, c := range map[string]struct {
		edit func(*rig)
		want veto.TestOutcome
	}{
		"the gateway replies":    {func(r *rig) { r.hosts[gateway] = otherMAC }, veto.TestPassed},
		"only a member replies":  {func(r *rig) { r.hosts[memberIP] = memberMAC }, veto.TestPassed},
		"nobody replies":         {func(*rig) {}, veto.TestFailed},
		"no probe can be sent":   {func(r *rig) { r.refuses = true }, veto.TestImpossible},
		"the network drops them": {func(r *rig) { r.SetProbeSupport("eth0", 4, AllProbesDropped) }, veto.TestImpossible},
		"no other host is known": {func(r *rig) { r.known, r.member.Sources = nil, nil }, veto.TestImpossible},
		"the link is down":       {func(r *rig) { r.links["eth0"] = Link{} }, veto.TestFailed},
		"only the adverts' link is down": {func(r *rig) {
			r.links["eth0"], r.links["eth1"] = Link{}, Link{Up: true}
			r.in.Own = []OwnAddress{{Dev: "eth1", Addr: vip}}
		}, veto.TestImpossible},
		"the link is down, and the address is on lo": {func(r *rig) {
			r.links["eth0"], r.links["lo"] = Link{}, Link{Up: true, NoARP: true}
			r.in.Own = []OwnAddress{{Dev: "lo", Addr: vip}}
		}, veto.TestFailed},
		"the interface has no ARP": {func(r *rig) { r.links["eth0"] = Link{Up: true, NoARP: true} }, veto.TestImpossible},
	} {
		r := newRig()
		c.edit(r)
		r.Test(r.now, r.in, &veto.TestLAN{Round: 3, Within: 500 * time.Millisecond})
		r.run(time.Second)
		if got := last[*veto.LANTested](t, r); got.Round != 3 || got.Outcome != c.want {
			t.Errorf("%s: %+v, want outcome %v", name, got, c.want)
		}
	}
}

func TestLinkMayReturnDuringATest(t *testing.T) {
	r := newRig()
	working := r.links["eth0"]
	r.links["eth0"] = Link{}
	r.Test(r.now, r.in, &veto.TestLAN{Within: 500 * time.Millisecond})
	r.run(400 * time.Millisecond)
	r.links["eth0"] = working
	r.run(time.Second)
	if got := last[*veto.LANTested](t, r); got.Outcome == veto.TestFailed {
		t.Error("the test has failed before its time was up")
	}
}

// A backup has named the gateway as a host that it reaches, and the gateway is in none of the subnets.
func TestNamedHostOutsideTheSubnetsStaysANeighbour(t *testing.T) {
	r, onLink := newRig(), netip.MustParseAddr("172.31.1.1")
	r.known, r.hosts = []netip.Addr{onLink}, hosts{onLink: otherMAC}
	r.Test(r.now, r.in, &veto.TestLAN{Within: 500 * time.Millisecond, Hosts: []netip.Addr{onLink}})
	r.run(time.Second)
	if got := last[*veto.LANTested](t, r); got.Outcome != veto.TestPassed {
		t.Errorf("got the outcome %v after probes of %v, want a pass", got.Outcome, r.targets())
	}
}

func TestIPv6ProbeUsesItsOwnFamily(t *testing.T) {
	r, vip6 := newRig(), netip.MustParseAddr("fd00::100")
	r.source = netip.MustParseAddr("fe80::1")
	r.links["eth0"] = Link{Up: true, Prefixes: []netip.Prefix{
		netip.PrefixFrom(ownIP, 24), netip.MustParsePrefix("fd00::2/64"), netip.PrefixFrom(r.source, 64),
	}}
	r.Probe(r.now, r.add(vip6), &veto.Probe{Within: time.Second, Canary: true})
	r.Receive(r.now, &Packet{Dev: "eth0", Address: gateway, ToMe: true})
	r.run(200 * time.Millisecond)
	r.Receive(r.now, &Packet{Dev: "eth0", Address: vip6})
	r.run(time.Second)
	if got := last[*veto.ProbeResult](t, r); !got.VIP || got.Neighbour {
		t.Errorf("after an ARP reply and the address's own advertisement: %+v", got)
	}
	if want := []netip.Addr{vip6, netip.MustParseAddr("fd00::5")}; !slices.Equal(slices.Compact(r.targets()), want) {
		t.Errorf("probed %v, want %v", r.targets(), want)
	}
}

func TestPortThatReturnsDuringATestIsNotASplit(t *testing.T) {
	named := netip.MustParseAddr("10.0.0.3")
	for gatewayProbes, wantSplit := range map[int]bool{1: true, 2: false} {
		r := newRig()
		r.state = vrrp.Active
		test := &lanCheck{kind: forTest, start: r.now, step: 10 * time.Millisecond, usable: true, hosts: []netip.Addr{named}}
		r.sendProbe(r.now, "eth0", fromOwn, named)
		r.probeInVain(t, gatewayProbes)
		r.run(time.Second)
		r.Receive(r.now, &Packet{Dev: "eth0", Address: gateway, MAC: otherMAC, ToMe: true})
		result := r.resultForTest(r.now, r.in, test)
		if split := !slices.Contains(result.Unprobed, named); split != wantSplit || len(result.Reached) > 0 {
			t.Errorf("the gateway replied to probe %d, and the named host to none: %+v", gatewayProbes, result)
		}
	}
}

func TestOutageIsNotTakenForLoss(t *testing.T) {
	for misses, wantFlaky := range map[int]bool{minMisses: true, maxMisses: false} {
		r := newRig()
		r.NoteQuery(r.now, r.in, false)
		r.probeInVain(t, misses)
		r.run(10 * time.Second)
		r.NoteQuery(r.now, r.in, false)
		if got := r.flaky(r.now, r.in); got != wantFlaky {
			t.Errorf("after a silence of %d probes, the next one counts as loss: %v, want %v", misses, got, wantFlaky)
		}
	}
}

func TestManyInstancesShareThePortsBudget(t *testing.T) {
	r := newRig()
	for n := range 50 {
		r.add(netip.AddrFrom4([4]byte{10, 0, 0, byte(101 + n)}))
	}
	for range 5 {
		for _, in := range r.instances {
			r.Probe(r.now, in, &veto.Probe{Within: time.Second, Canary: true})
			r.Test(r.now, in, &veto.TestLAN{Within: 500 * time.Millisecond})
			r.CheckDuplicates(r.now, in)
		}
		r.run(time.Second)
	}
	if len(r.sent) < 3*reserve {
		t.Fatalf("only %d probes", len(r.sent))
	}
	for n := reserve; n < len(r.sent); n++ {
		if d := r.sent[n].at.Sub(r.sent[n-reserve].at); d < budgetWindow {
			t.Fatalf("%d probes within %v", reserve+1, d)
		}
	}
}

func TestFrameReportsArePacedForEachInterface(t *testing.T) {
	r := newRig()
	for range 200 {
		r.add(vip)
	}
	for _, c := range []struct {
		after time.Duration
		dev   string
		want  bool
	}{
		{0, "eth0", true}, {0, "vrrp.1", true}, {19 * time.Millisecond, "eth0", false}, {20 * time.Millisecond, "eth0", true},
	} {
		if got := r.frameReportDue(r.now.Add(c.after), &Packet{Dev: c.dev, Address: gateway}); got != c.want {
			t.Errorf("a frame on %s after %s is reported: %v, want %v", c.dev, c.after, got, c.want)
		}
	}
}

func TestVerify(t *testing.T) {
	for name, c := range map[string]struct {
		edit   func(*rig)
		want   veto.Finding
		probes bool
	}{
		"the holder replies":           {func(r *rig) { r.hosts[vip] = memberMAC }, veto.Answered, true},
		"a proxy replies":              {func(r *rig) { r.hosts = hosts{vip: otherMAC, canary: otherMAC} }, veto.NoFinding, true},
		"the address is silent":        {func(r *rig) { r.SetProbeSupport("eth0", 4, ProbesWork) }, veto.Silent, true},
		"the probes may be dropped":    {func(*rig) {}, veto.NoFinding, true},
		"the holder is on another LAN": {func(r *rig) { r.member.Sources = []netip.Addr{netip.MustParseAddr("10.9.0.1")} }, veto.NoFinding, false},
	} {
		r := newRig()
		c.edit(r)
		r.Verify(r.now, r.in, r.member, 9, true)
		r.run(time.Second)
		got := last[*Verified](t, r)
		if got.Asker != r.member.Node || got.Nonce != 9 || got.Seen.Outcome != c.want || len(r.sent) > 0 != c.probes {
			t.Errorf("%s: %+v after probes of %v", name, got.Seen, r.targets())
		}
	}
}

// A lossy LAN needs more misses than one round can send, so they must add up over the rounds.
func TestSilenceIsFoundOnALossyLANWithAnyInterval(t *testing.T) {
	for _, interval := range []time.Duration{time.Second, 3 * time.Second, 5 * time.Second} {
		r := newRig()
		r.in.Interval = interval
		r.hosts[gateway] = otherMAC
		r.NoteLoss(r.now, r.in)
		for range 4 {
			r.Probe(r.now, r.in, &veto.Probe{Within: interval * 3 / 8})
			r.run(interval)
		}
		if got := last[*veto.ProbeResult](t, r); !got.Usable || got.VIP || !got.Neighbour {
			t.Errorf("interval %v: got %+v, want a silent address and a neighbour that replies", interval, got)
		}
	}
}

// The gateway has replied shortly before a complaint, and the host that the complaint names is silent.
func TestResultSaysUntilWhenAReplyIsReused(t *testing.T) {
	r := newRig()
	r.state = vrrp.Active
	test := func(named ...netip.Addr) *veto.LANTested {
		r.Test(r.now, r.in, &veto.TestLAN{Within: 150 * time.Millisecond, Hosts: named})
		r.run(200 * time.Millisecond)
		return last[*veto.LANTested](t, r)
	}
	r.hosts[gateway] = otherMAC
	if got := test(); got.Outcome != veto.TestPassed || got.ReusedUntil != 0 {
		t.Fatalf("with a new reply: %+v", got)
	}
	r.hosts = nil
	doubtful := test(netip.MustParseAddr("10.0.0.3"))
	if doubtful.Outcome != veto.TestPassed || doubtful.ReusedUntil == 0 {
		t.Fatalf("with an earlier reply: %+v", doubtful)
	}
	r.run(doubtful.ReusedUntil.Sub(r.now))
	if got := test(); got.Outcome != veto.TestFailed {
		t.Errorf("after that reply has expired: %+v, with probes of %v", got, r.targets())
	}
}

// Other probes have spent most of the reserve, and the only host that may reply is the last candidate.
func TestThoroughTestProbesAllNeighbours(t *testing.T) {
	client := netip.MustParseAddr("10.0.0.9")
	for name, c := range map[string]struct {
		edit func(*rig)
		want veto.TestOutcome
	}{
		"the last one replies":     {func(r *rig) { r.hosts[client] = otherMAC }, veto.TestPassed},
		"nobody replies":           {func(*rig) {}, veto.TestFailed},
		"no more probes can leave": {func(r *rig) { r.refuses = true }, veto.TestImpossible},
	} {
		r := newRig()
		r.state, r.known = vrrp.Active, []netip.Addr{gateway, client}
		for range reserve - 1 {
			r.probeNeighbour(r.now, "eth0", fromOwn, gateway)
		}
		r.run(200 * time.Millisecond)
		c.edit(r)
		r.Test(r.now, r.in, &veto.TestLAN{Within: 100 * time.Millisecond, IsThorough: true})
		r.run(time.Minute)
		if got := last[*veto.LANTested](t, r); got.Outcome != c.want {
			t.Errorf("%s: got the outcome %v after probes of %v, want %v", name, got.Outcome, r.targets(), c.want)
		}
	}
}

// One lost reply must not fail the test, and the longest list of neighbours must fit into its time.
func TestThoroughTestProbesEachNeighbourTwice(t *testing.T) {
	r := newRig()
	r.state = vrrp.Active
	for n := range byte(maxNeighbours) {
		r.known = append(r.known, netip.AddrFrom4([4]byte{10, 0, 0, 10 + n}))
		r.Receive(r.now, &Packet{Dev: "eth0", Address: netip.AddrFrom4([4]byte{10, 0, 0, 30 + n})})
		member := &Member{Node: veto.NodeID{3, n}, Sources: []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 0, 50 + n})}, LastHeard: r.now}
		r.SetMembers(r.self, append(r.members, member))
	}
	neighbours := r.candidates(r.now, r.in)
	r.Test(r.now, r.in, &veto.TestLAN{Within: 100 * time.Millisecond, IsThorough: true})
	r.run(time.Minute)
	if got := last[*veto.LANTested](t, r); got.Outcome != veto.TestFailed || len(neighbours) != maxNeighbours+maxKnown {
		t.Errorf("got the outcome %v with %d neighbours", got.Outcome, len(neighbours))
	}
	for _, a := range neighbours {
		if probes := slices.DeleteFunc(r.targets(), func(b netip.Addr) bool { return b != a }); len(probes) < minMisses {
			t.Errorf("%s got %d probes", a, len(probes))
		}
	}
}

func TestThoroughTestOutlastsLostReplies(t *testing.T) {
	r := newRig()
	r.state = vrrp.Active
	r.Test(r.now, r.in, &veto.TestLAN{Within: 100 * time.Millisecond, IsThorough: true})
	r.run(8 * time.Second)
	r.hosts[gateway] = otherMAC
	r.run(time.Minute)
	if got := last[*veto.LANTested](t, r); got.Outcome != veto.TestPassed {
		t.Errorf("got the outcome %v after probes of %v, want a pass", got.Outcome, r.targets())
	}
}
