package netif

import (
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// The kernel reports a replaced route as RTM_NEWROUTE with NLM_F_REPLACE. Replacements of other
// programs' routes must still be filtered out.
func TestMonitorSeesOurRoutesReplaced(t *testing.T) {
	newLAN(t)
	m, k := newMonitor(t), newKernel(t)
	ip(t, "addr add 10.1.0.1/24 dev eth0")
	ip(t, "addr add fd00::1/64 dev eth0")
	ours := []Route{
		{Dst: prefix("172.16.0.0/12"), Via: addr("10.1.0.254")},
		{Via: addr("10.1.0.254"), Metric: 5},
		{Dst: prefix("fd16::/64"), Via: addr("fd00::254")},
	}
	noErrors(t, k.AddRoutes(ours))
	if err := m.Routes(ours); err != nil {
		t.Fatal(err)
	}
	for n, replace := range []string{"172.16.0.0/12 via 10.1.0.253", "default via 10.1.0.253 metric 5", "fd16::/64 via fd00::253 metric 1024"} {
		ip(t, "route add 172.32.0.0/16 via 10.1.0.254")
		ip(t, "route replace 172.32.0.0/16 via 10.1.0.253") // another program's route
		ip(t, "route del 172.32.0.0/16")
		ip(t, "route replace "+replace)
		m.await("replaced by "+replace, func(e Event) bool {
			r, ok := e.(RouteRemoved)
			if ok && !r.Matches(ours[n]) {
				t.Errorf("unexpected event %+v", r)
			}
			return ok && r.Replaced
		})
	}
}

// Added addresses carry the mark by which `ip addr show proto keepalived` finds them.
func TestAddressesAreMarked(t *testing.T) {
	newLAN(t)
	k, m := newKernel(t), newMonitor(t)
	ip(t, "addr add 10.1.0.1/24 dev eth0")
	ours := []Address{VIP(prefix("10.1.0.100/24"), "eth0"), VIP(prefix("fd00::100/64"), "eth0")}
	noErrors(t, k.AddAddresses(ours))
	links, err := k.Links()
	if err != nil {
		t.Fatal(err)
	}
	at := slices.IndexFunc(links, func(l Link) bool { return l.Name == "eth0" })
	if got := fmt.Sprint(links[at].Marked); got != "[10.1.0.100/24 fd00::100/64]" {
		t.Errorf("marked are %s", got)
	}
	for _, a := range ours {
		m.await(a.String(), func(e Event) bool { x, ok := e.(AddrAdded); return ok && x.Prefix == a.Prefix && x.Marked })
	}
}

// An ARP reply to this host alone, as a router with proxy ARP sends for each announcement, is not a
// claim. The same reply as a broadcast is one.
func TestUnicastRepliesAreNotClaims(t *testing.T) {
	l := newLAN(t)
	vip := addr("10.9.0.100")
	w, err := NewClaimWatch("eth0", false)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	if err := w.Watch([]netip.Addr{vip}); err != nil {
		t.Fatal(err)
	}
	reply := arpFrame(nil, MAC{2, 0, 0, 0, 0, 2}, vip, w.mac, vip)
	reply[etherLen+7] = 2 // ARPOP_REPLY
	l.atPeer(func() {
		theirs := newAnnouncer(t)
		index, err := theirs.names.index("peer0")
		if err != nil {
			t.Fatal(err)
		}
		toUs := slices.Clone(reply)
		copy(toUs, w.mac[:])
		for _, frame := range [][]byte{toUs, toUs, reply} {
			if err := unix.Sendto(theirs.fd, frame, 0, &unix.SockaddrLinklayer{Ifindex: index, Halen: 6}); err != nil {
				t.Fatal(err)
			}
		}
	})
	heard := 0
	eventually(t, "the broadcast claim", func() bool {
		if err := w.Drain(func(Claim) { heard++ }); err != nil {
			t.Fatal(err)
		}
		return heard > 0
	})
	if heard != 1 {
		t.Errorf("%d claims were heard", heard)
	}
}

// Before Linux 6.8 a socket has little memory for its filters, and the old and the new filter must
// both fit. Claims must still be received.
func TestClaimsAreHeardWithLittleMemoryForFilters(t *testing.T) {
	l := newLAN(t)
	require(t, "needs optmem_max in a network namespace", os.WriteFile("/proc/sys/net/core/optmem_max", []byte("14000"), 0))
	w, err := NewClaimWatch("eth0", false)
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	var all []netip.Addr
	for n := range 390 {
		all = append(all, netip.AddrFrom4([4]byte{10, 8, byte(n >> 8), byte(n)}))
	}
	if AttachFilter(w.fd, claimFilter(w.protocol, all)) != nil {
		t.Fatal("not even one list fits, so the test proves nothing")
	}
	if AttachFilter(w.fd, claimFilter(w.protocol, all)) == nil {
		t.Fatal("two lists fit, so the test proves nothing")
	}
	for _, list := range [][]netip.Addr{all[:380], all, all[1:]} {
		if err := w.Watch(list); err != nil {
			t.Fatal(err)
		}
		last := list[len(list)-1]
		l.atPeer(func() { noErrors(t, newAnnouncer(t).GratuitousARP("peer0", []netip.Addr{last})) })
		if !readable(t, w.FD(), waitTimeout) {
			t.Fatal("nothing is heard")
		}
		if err := w.Drain(func(c Claim) {
			if c.VIP != last {
				t.Errorf("heard %s", c.VIP)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
}

// A virtual interface follows the interface that currently has its parent's name.
func TestVirtualInterfaceOnAnotherParentIsRecreated(t *testing.T) {
	l := newLAN(t)
	requireKind(t, MACVLAN)
	k, s := newKernel(t), NewSysctls(testLog(t))
	make51 := func() {
		t.Helper()
		if err := k.AddVirtual(vmac4, s); err != nil {
			t.Fatal(err)
		}
		if got := ip(t, "link show dev vrrp.51"); !strings.Contains(got, "vrrp.51@eth0") {
			t.Errorf("it is %s", got)
		}
	}
	make51()
	// The NIC is renamed, and another NIC takes its name.
	ip(t, "link set eth0 down")
	ip(t, "link set eth0 name old0")
	l.cable("eth0", "peer1")
	make51()
	// The NIC moves to another namespace, and the next one gets its index.
	index := indexOf(t, "eth0")
	ip(t, fmt.Sprintf("link set eth0 netns /proc/%d/fd/%d", os.Getpid(), int(l.peer)))
	l.cableAt(index, "eth0", "peer2")
	make51()
	// Another program's interface with the same name is left alone.
	ip(t, "link del vrrp.51")
	ip(t, "link add vrrp.51 type veth peer name other0")
	if err := k.AddVirtual(vmac4, s); err == nil || !strings.Contains(err.Error(), "another interface has this name") {
		t.Errorf("the error is %v", err)
	}
}
