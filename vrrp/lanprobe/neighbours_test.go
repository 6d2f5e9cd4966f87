package lanprobe

import (
	"net/netip"
	"slices"
	"testing"
	"time"
)

// The kernel drops its neighbours when a port is dead. They must still be probed.
func TestPreviousNeighboursAreStillProbed(t *testing.T) {
	a, b := netip.MustParseAddr("10.0.0.50"), netip.MustParseAddr("10.0.0.51")
	r := newRig()
	for _, step := range []struct{ known, want []netip.Addr }{
		{[]netip.Addr{a}, []netip.Addr{a}},
		{nil, []netip.Addr{a}},
		{[]netip.Addr{b}, []netip.Addr{b, a}},
		{[]netip.Addr{a}, []netip.Addr{a, b}},
	} {
		r.known = step.known
		if got := r.neighbours(r.now, "eth0"); !slices.Equal(got, step.want) {
			t.Errorf("the kernel knows %v: probed %v, want %v", step.known, got, step.want)
		}
		r.run(time.Second)
	}
	for n := range 20 {
		r.known = []netip.Addr{netip.AddrFrom4([4]byte{10, 0, 1, byte(n)})}
		if got := r.neighbours(r.now, "eth0"); got[0] != r.known[0] || len(got) > knownHosts {
			t.Fatalf("probed %v", got)
		}
		r.run(time.Second)
	}
}

// This node may hold that address by now, and its silence would fail the LAN test.
func TestAddressOfAnotherInstanceIsNoNeighbour(t *testing.T) {
	r, floating := newRig(), vip.Next()
	r.add(floating)
	r.known = []netip.Addr{floating}
	r.Receive(r.now, &Packet{Dev: "eth0", Address: floating, MAC: memberMAC})
	if got := r.candidates(r.now, r.in); !slices.Equal(got, []netip.Addr{memberIP}) {
		t.Errorf("candidates %v", got)
	}
}

// After an outage, the budget allows one probe in time for the failover.
func TestHeirProbesAHostThatHasMissedRatherThanTheSilentHolder(t *testing.T) {
	r := newRig()
	r.probeInVain(t, maxMisses)
	r.run(silentGap)
	r.hosts[gateway] = otherMAC
	silence := Silence{Holder: r.member, Since: r.now}
	if r.LANWorks(r.now, r.in, silence) {
		t.Fatal("the LAN works before any reply")
	}
	r.ProbeForHeir(r.now, r.in, silence)
	r.run(time.Millisecond)
	if !r.LANWorks(r.now, r.in, silence) {
		t.Errorf("the LAN does not work after probes of %v", r.targets())
	}
}
