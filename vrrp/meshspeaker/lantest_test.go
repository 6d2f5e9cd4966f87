package meshspeaker

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

var (
	testGateway = netip.MustParseAddr("10.0.0.254")
	namedHost   = netip.MustParseAddr("10.0.0.3")
)

// holderOnLAN returns a master whose interface can send probes.
func holderOnLAN(t *testing.T) (*Speaker, *instance) {
	t.Helper()
	a, b := freePorts(t)
	s := wired(t, &recorder{}, 2, 1, 100, other, a, b)
	s.links["lo"] = speaker.Link{Name: "lo", Up: true, Prefixes: []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")}}
	in := s.lookup(0)
	in.State = vrrp.Active
	return s, in
}

// probeInVain sends probes to the gateway that get no reply, regardless of the budget.
func probeInVain(t *testing.T, s *Speaker, now vrrp.Instant, count int) {
	t.Helper()
	for range count {
		s.portOf("lo").sent = [reserve]vrrp.Instant{}
		if !s.probeNeighbour(now, "lo", fromOwn, testGateway) {
			t.Fatal("the probe was not sent")
		}
	}
}

func TestOutageIsNotTakenForLoss(t *testing.T) {
	for misses, wantFlaky := range map[int]bool{minMisses: true, maxMisses: false} {
		s, in := holderOnLAN(t)
		now := speaker.Now()
		s.noteQuery(now, in)
		probeInVain(t, s, now, misses)
		now = now.Add(10 * time.Second)
		s.noteQuery(now, in)
		if got := s.flaky(now, in); got != wantFlaky {
			t.Errorf("after a silence of %d probes, the next one counts as loss: %v, want %v", misses, got, wantFlaky)
		}
	}
}

func TestPortThatReturnsDuringATestIsNotASplit(t *testing.T) {
	for gatewayProbes, wantSplit := range map[int]bool{1: true, 2: false} {
		s, in := holderOnLAN(t)
		began := speaker.Now().Add(-time.Second)
		test := &lanCheck{kind: forTest, start: began, step: 10 * time.Millisecond, usable: true, hosts: []netip.Addr{namedHost}}
		s.sendProbe(began, "lo", fromOwn, namedHost)
		probeInVain(t, s, began, gatewayProbes)
		s.HandleNeighbourPacket(NeighbourPacket{Dev: "lo", Address: testGateway, MAC: [6]byte{8}, ToMe: true})
		result := s.resultForTest(speaker.Now(), in, test)
		if split := !slices.Contains(result.Unprobed, namedHost); split != wantSplit || len(result.Reached) > 0 {
			t.Errorf("the gateway replied to probe %d, and the named host to none: %+v", gatewayProbes, result)
		}
	}
}

func TestFrameReportsArePacedForEachInterface(t *testing.T) {
	s := start(t, &recorder{}, 100, 201, nil)
	now := speaker.Now()
	for _, c := range []struct {
		after time.Duration
		dev   string
		want  bool
	}{
		{0, "eth0", true}, {0, "vrrp.1", true}, {19 * time.Millisecond, "eth0", false}, {20 * time.Millisecond, "eth0", true},
	} {
		if got := s.frameReportDue(now.Add(c.after), &NeighbourPacket{Dev: c.dev, Address: testGateway}); got != c.want {
			t.Errorf("a frame on %s after %s is reported: %v, want %v", c.dev, c.after, got, c.want)
		}
	}
}
