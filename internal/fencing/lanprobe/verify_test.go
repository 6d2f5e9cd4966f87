package lanprobe

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
)

func TestHolderBehindARepeaterIsRecognised(t *testing.T) {
	for name, c := range map[string]struct {
		forAddress, forHolder, want [6]byte
		probes                      int
	}{
		"a plain LAN":    {memberMAC, memberMAC, memberMAC, 2},
		"a repeater":     {otherMAC, otherMAC, memberMAC, 3},
		"a duplicate IP": {otherMAC, memberMAC, otherMAC, 3},
	} {
		r := newRig()
		r.member.MACs = [][6]byte{memberMAC}
		r.hosts[vip], r.hosts[memberIP] = c.forAddress, c.forHolder
		r.Verify(r.now, r.in, r.member, 1, true)
		r.run(time.Second)
		if got := last[*Verified](t, r).Seen; got.Outcome != veto.Answered || got.MAC != c.want || len(r.sent) != c.probes {
			t.Errorf("%s: got %+v after probes of %v", name, got, r.targets())
		}
	}
}

func TestTakeoverIsVerifiedOnTheAddressesOwnInterface(t *testing.T) {
	address := netip.MustParseAddr("10.1.0.100")
	for name, c := range map[string]struct {
		repliesOn string
		noARP     bool
		want      wire.Seen
	}{
		"a reply":                         {repliesOn: "eth1", want: wire.Seen{Outcome: veto.Answered, Address: address, MAC: memberMAC}},
		"a reply on the LAN of adverts":   {repliesOn: "eth0", want: wire.Seen{Address: address}},
		"members that cannot see another": {want: wire.Seen{Address: address}},
		"a dummy interface":               {repliesOn: "eth1", noARP: true},
	} {
		r := newRig()
		r.links["eth1"] = Link{Up: true, NoARP: c.noARP}
		r.SetProbeSupport("eth0", 4, ProbesWork)
		r.in.VIPs, r.in.OnLAN, r.in.Own = []netip.Addr{address}, nil, []OwnAddress{{"eth1", address}}
		r.Verify(r.now, r.in, r.member, 1, true)
		r.Receive(r.now, &Packet{Dev: c.repliesOn, Address: address, MAC: memberMAC, ToMe: true})
		r.run(time.Second)
		if got := last[*Verified](t, r).Seen; got != c.want || r.portOf("eth0").sent[reserve-1] != 0 {
			t.Errorf("%s: got %+v after probes of %v", name, got, r.targets())
		}
	}
}
