package lanprobe

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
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

// overhear lets a host send an ARP request.
func (r *rig) overhear(a netip.Addr) {
	r.Receive(r.now, &Packet{Dev: "eth0", Address: a, MAC: [6]byte{2, 4: 1, 5: a.As4()[3]}})
}

// testLAN runs a LAN test. Before each millisecond it calls chatter.
func (r *rig) testLAN(t *testing.T, chatter func(turn int)) veto.TestOutcome {
	t.Helper()
	chatter(0)
	r.results = nil
	r.Test(r.now, r.in, &veto.TestLAN{Within: 300 * time.Millisecond})
	for turn := range 1100 {
		chatter(turn)
		r.run(time.Millisecond)
	}
	return last[*veto.LANTested](t, r).Outcome
}

func muteHost(n int) netip.Addr { return netip.AddrFrom4([4]byte{10, 0, 0, byte(110 + n)}) }

// The holder is the only host that replies, and as the suspect it has a low rank.
func TestMuteHostsDoNotKeepTheHolderFromBeingProbed(t *testing.T) {
	for _, count := range []int{1, 2, heardHosts, 100} {
		for _, hasReplied := range []bool{false, true} {
			r := newRig()
			r.known, r.hosts[memberIP] = nil, memberMAC
			r.heard.Record(senders.Advert{Wire: vrrp.LAN, Source: memberIP, Priority: 100, At: r.now})
			if hasReplied {
				r.lanOf("eth0").target(r.now, muteHost(0)).reply(r.now)
			}
			for round := range 5 {
				if got := r.testLAN(t, func(turn int) { r.overhear(muteHost(turn % count)) }); got != veto.TestPassed {
					t.Errorf("%d mute hosts, the first has replied once: %t: test %d fails after probes of %v", count, hasReplied, round, r.targets())
				}
			}
		}
	}
}

// Among many hosts, few are remembered as overheard. The kernel knows those that ask for this node's address.
func TestAdvertisingHolderIsProbedAfterTheFirstMiss(t *testing.T) {
	r := newRig()
	r.known, r.hosts[memberIP] = []netip.Addr{muteHost(0), muteHost(1), muteHost(2), muteHost(3)}, memberMAC
	r.heard.Record(senders.Advert{Wire: vrrp.LAN, Source: memberIP, Priority: 100, At: r.now})
	got := r.testLAN(t, func(turn int) { r.overhear(muteHost(4 + turn%100)) })
	if want := []netip.Addr{muteHost(0), memberIP}; got != veto.TestPassed || !slices.Equal(r.targets(), want) {
		t.Errorf("got outcome %d after probes of %v, want a pass after %v", got, r.targets(), want)
	}
}

func TestMuteHostsDoNotDisplaceAnOverheardHostThatReplies(t *testing.T) {
	r, client := newRig(), netip.MustParseAddr("10.0.0.50")
	r.known, r.hosts[client] = nil, otherMAC
	r.overhear(client)
	for round, count := range []int{1, 1, 100, 100} {
		if got := r.testLAN(t, func(turn int) { r.overhear(muteHost(turn % count)) }); got != veto.TestPassed {
			t.Errorf("test %d fails after probes of %v", round, r.targets())
		}
	}
}

// A port that only receives overhears hosts that have never replied since the boot.
func TestSilenceOfOverheardHostsCounts(t *testing.T) {
	r := newRig()
	r.SetMembers(veto.NodeID{2}, nil)
	chatter := func(int) { r.overhear(gateway) }
	for range 3 {
		if got := r.testLAN(t, chatter); got != veto.TestFailed {
			t.Errorf("got outcome %d after probes of %v", got, r.targets())
		}
	}
	r.hosts[gateway] = otherMAC
	if got := r.testLAN(t, chatter); got != veto.TestPassed {
		t.Errorf("after the repair: got outcome %d after probes of %v", got, r.targets())
	}
}
