package lanprobe

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
)

var backend = netip.MustParseAddr("10.0.0.7")

// pairRig returns a rig whose kernel knows the gateway and a backend, of which these reply.
func pairRig(routed bool, replying ...netip.Addr) *rig {
	r := newRig()
	r.known = []netip.Addr{gateway, backend}
	if routed {
		r.gateways = []netip.Addr{gateway}
	}
	for _, a := range replying {
		r.hosts[a] = [6]byte{2, 5: a.As4()[3]}
	}
	return r
}

func (r *rig) checkPair() pair.Finding {
	c := r.NewPairCheck(r.now, r.in)
	for end := r.now.Add(2 * time.Second); c.Result == pair.Pending && r.now < end; r.run(5 * time.Millisecond) {
		r.CheckPair(r.now, r.in, &c)
	}
	return c.Result
}

// prepare calls PreparePair as a backup does, and returns the brakes that it goes through.
func (r *rig) prepare(times int) (brakes []timing.Brake) {
	for range times {
		r.PreparePair(r.now, r.in)
		r.run(1100 * time.Millisecond)
		brakes = append(brakes, r.PairProspect(r.now, r.in).Brake)
	}
	return slices.Compact(brakes)
}

func TestFindingsOfAPairCheck(t *testing.T) {
	alone := newRig()
	alone.known = nil
	for want, r := range map[pair.Finding]*rig{
		pair.Gone:        pairRig(true, gateway),
		pair.GoneLocally: pairRig(false, backend),
		pair.GatewayLost: pairRig(true, backend),
		pair.Isolated:    pairRig(false),
		pair.Alive:       pairRig(true, gateway, vip),
		pair.Unknown:     alone,
	} {
		if got := r.checkPair(); got != want {
			t.Errorf("got the finding %d after probes of %v, want %d", got, r.targets(), want)
		}
	}
}

// The end of an outage of the whole LAN would otherwise look like a dead holder.
func TestAddressIsProbedOnlyAfterTheGatewayHasReplied(t *testing.T) {
	r := pairRig(true, backend)
	r.probeNeighbour(r.now, "eth0", fromOwn, backend) // as another check might
	if got := r.checkPair(); got != pair.GatewayLost || slices.Contains(r.targets(), vip) {
		t.Errorf("got the finding %d after probes of %v", got, r.targets())
	}
	if r.run(100 * time.Millisecond); !r.MissesGateway(r.now, r.in) {
		t.Error("the gateway is not missed")
	}
}

func TestVetoLearnsThatOnlyANeighbourReplies(t *testing.T) {
	for _, host := range []netip.Addr{gateway, backend} {
		r := pairRig(true, host)
		r.SetMembers(veto.NodeID{2}, nil)
		r.Probe(r.now, r.in, &veto.Probe{Within: time.Second})
		r.run(1100 * time.Millisecond)
		if got := last[*veto.ProbeResult](t, r); !got.Neighbour || got.WithoutGateway != (host == backend) {
			t.Errorf("%s replies: got %+v after probes of %v", host, got, r.targets())
		}
	}
}

func TestStalledBackupReadsWaitingRepliesFirst(t *testing.T) {
	r := pairRig(true, gateway)
	c := r.NewPairCheck(r.now, r.in)
	for !slices.Contains(r.targets(), vip) {
		r.run(time.Millisecond)
		r.CheckPair(r.now, r.in, &c)
	}
	r.now = r.now.Add(time.Second)
	r.CheckPair(r.now, r.in, &c)
	r.Receive(r.now, &Packet{Dev: "eth0", Address: vip, MAC: memberMAC, ToMe: true})
	r.CheckPair(r.now, r.in, &c)
	if c.Result != pair.Alive {
		t.Errorf("got the finding %d, want the queued reply to count", c.Result)
	}
}

func TestPreparingAPair(t *testing.T) {
	for name, x := range map[string]struct {
		rig        *rig
		want       []timing.Brake
		hasGateway bool
	}{
		"all reply":                  {pairRig(true, vip, gateway), []timing.Brake{timing.BrakePreparing, ""}, true},
		"the address never replies":  {pairRig(true, gateway), []timing.Brake{timing.BrakeNoProbes}, true},
		"no third host":              {pairRig(false, vip), []timing.Brake{timing.BrakePreparing, timing.BrakeNoNeighbour}, false},
		"the gateway ignores probes": {pairRig(true, vip, backend), []timing.Brake{timing.BrakePreparing, timing.BrakeNoNeighbour, ""}, false},
	} {
		if got := x.rig.prepare(12); !slices.Equal(got, x.want) || x.rig.HasGateway(x.rig.now, x.rig.in) != x.hasGateway {
			t.Errorf("%s: got the brakes %q after probes of %v, want %q", name, got, x.rig.targets(), x.want)
		}
	}
}

func TestProxyMakesAPairsProbesUseless(t *testing.T) {
	r := pairRig(true, gateway)
	r.hosts[vip], r.hosts[canary] = otherMAC, otherMAC
	if got := r.prepare(5); got[len(got)-1] != timing.BrakeNoProbes {
		t.Errorf("got the brakes %q", got)
	}
}

func TestGatewayThatHasRepliedIsNeverReplaced(t *testing.T) {
	r := pairRig(true, vip, gateway, backend)
	r.prepare(5)
	delete(r.hosts, gateway)
	if got := r.prepare(100); !slices.Equal(got, []timing.Brake{"", timing.BrakeNoNeighbour}) {
		t.Errorf("got the brakes %q", got)
	}
	r.hosts[gateway] = otherMAC
	if got := r.prepare(6); got[len(got)-1] != "" {
		t.Errorf("after its return: got the brakes %q", got)
	}
}

func TestClustersOwnAddressIsNoGateway(t *testing.T) {
	for _, a := range []netip.Addr{vip, memberIP} {
		r := newRig()
		r.gateways = []netip.Addr{a}
		if r.HasGateway(r.now, r.in) {
			t.Errorf("%s counts as a gateway", a)
		}
	}
}
