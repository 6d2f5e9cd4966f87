package veto

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// If a holder's adverts arrive on the peer link but not on the LAN, a backup probes long before its
// timer expires. It complains if only the address is silent.
func TestBackupProbesEarlyIfTheLANIsSilent(t *testing.T) {
	for _, c := range []struct {
		name     string
		probe    ProbeResult
		complain int
	}{
		{"the address is silent", ProbeResult{Usable: true, Neighbour: true}, 1},
		{"it answers", ProbeResult{Usable: true, Neighbour: true, VIP: true}, 0},
		{"nothing answers", ProbeResult{Usable: true}, 0},
	} {
		r := newRig(t)
		r.holds(lb1)
		r.backs(lb2, 0)
		r.probe, r.declines = &c.probe, true
		r.now = start.Add(300 * time.Millisecond)
		r.step(&LANSilent{Of: lb2}) // which does not hold
		if r.asks > 0 {
			t.Fatalf("%s: it asks about a backup", c.name)
		}
		r.step(&LANSilent{Of: lb1})
		r.run(start.Add(interv))
		if got := len(all[*SendUnheard](r)); got != c.complain || r.probes != 1 {
			t.Errorf("%s: %d complaints, %d LAN probes", c.name, got, r.probes)
		}
		r.wantVerdict(Unneeded)
		r.wantBackup()
	}
}

// Named hosts would let the holder find a split LAN, and this node take over on the word of a neighbour.
func TestEarlyComplaintNamesNoHostsWithoutTheGateway(t *testing.T) {
	for _, lost := range []bool{false, true} {
		r := newRig(t)
		r.holds(lb1)
		hosts := []netip.Addr{netip.MustParseAddr("10.0.0.7")}
		r.probe, r.declines = &ProbeResult{Usable: true, Neighbour: true, Hosts: hosts, WithoutGateway: lost}, true
		r.now = start.Add(300 * time.Millisecond)
		r.step(&LANSilent{Of: lb1})
		r.run(start.Add(interv))
		if got := all[*SendUnheard](r); len(got) != 1 || (len(got[0].Reaches) == 0) != lost {
			t.Errorf("the gateway is lost: %t; got the complaints %+v", lost, got)
		}
	}
}

// An advert ends the complaint, so the holder no longer has a deadline to reply.
func TestAdvertEndsAnEarlyComplaint(t *testing.T) {
	r := newRig(t)
	r.holds(lb1)
	r.probe = &ProbeResult{Usable: true, Neighbour: true}
	r.now = start.Add(300 * time.Millisecond)
	r.step(&LANSilent{Of: lb1})
	r.run(start.Add(900 * time.Millisecond))
	if len(all[*SendUnheard](r)) == 0 {
		t.Fatal("no complaint")
	}
	for n := range 5 {
		r.run(start.Add(time.Duration(n+1) * interv))
		r.advert(0, lb1, 150)
	}
	if got := all[*Takeover](r); len(got) > 0 {
		t.Errorf("it takes over from a holder that is heard: %+v", got[0])
	}
}

// A holder that hears nothing on its LAN tests it at once, and needs no second test when a backup
// complains.
func TestHolderTestsEarlyIfTheLANIsSilent(t *testing.T) {
	r := newHolder(t)
	r.now = r.now.Add(300 * time.Millisecond)
	test := wantOnly[*TestLAN](t, r.step(&LANSilent{}))
	r.now = r.now.Add(test.Within)
	if out := r.step(&LANTested{Round: test.Round, Outcome: TestFailed}); len(out) > 0 {
		t.Fatalf("nobody has complained: %+v", out[0])
	}
	r.now = r.now.Add(10 * time.Millisecond)
	out := r.step(&Unheard{From: lb1, Nonce: 5})
	wantOnly[*Shut](t, out)
	if y, ok := out[1].(*SendYield); !ok || y.To != lb1 {
		t.Errorf("after Shut: %+v", out[1])
	}
}

// A holder whose LAN works releases the address when a majority has found it silent twice. Early
// probes must not make that happen sooner.
func TestEarlyComplaintDoesNotCountAsOneOfTheTwo(t *testing.T) {
	shut := func(early bool) vrrp.Instant {
		r := newRig(t)
		r.holds(lb1)
		r.backs(lb2, 0)
		r.probe, r.declines, r.meshFrom = &ProbeResult{Usable: true, Neighbour: true}, true, []NodeID{lb1}
		for at := start.Add(300 * time.Millisecond); early && at < start.Add(interv); at = at.Add(500 * time.Millisecond) {
			r.run(at)
			r.step(&LANSilent{Of: lb1})
		}
		r.run(start.Add(8 * interv))
		holder := newHolder(t)
		holder.slow = false
		for _, l := range r.log {
			if x, ok := l.a.(*SendUnheard); ok {
				holder.now = l.at
				holder.step(&AdvertSent{})
				holder.step(&Unheard{From: lb1, Nonce: x.Nonce})
				holder.step(&Unheard{From: lb2, Nonce: x.Nonce})
				if len(all[*Shut](holder)) > 0 {
					return l.at
				}
			}
		}
		return 0
	}
	if late, soon := shut(false), shut(true); late == 0 || soon != late {
		t.Errorf("it releases after %v, and after %v with early probes", late.Sub(start), soon.Sub(start))
	}
}
