package netif

import (
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	tcx "github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// bootTime is CLOCK_BOOTTIME.
func bootTime(t *testing.T) uint64 {
	t.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &ts); err != nil {
		t.Fatal(err)
	}
	return uint64(ts.Nano())
}

// onEachSite runs a test with programs in tcx, and with tc filters as before Linux 6.6.
func onEachSite(t *testing.T, test func(t *testing.T, tcx bool)) {
	t.Run("tcx", func(t *testing.T) { test(t, true) })
	t.Run("clsact", func(t *testing.T) { test(t, false) })
}

func openGate(t *testing.T, tcx bool, guards int, addresses map[netip.Addr]int) *Gate {
	t.Helper()
	return openGateOf(t, tcx, 7, guards, addresses)
}

func openGateOf(t *testing.T, tcx bool, id uint16, guards int, addresses map[netip.Addr]int) *Gate {
	t.Helper()
	g, err := OpenGate(id, guards, addresses, nil)
	require(t, "needs programs in the kernel", err)
	if tcx && !g.tcx {
		g.release()
		require(t, "needs Linux 6.6", errors.ErrUnsupported)
	}
	g.tcx = tcx
	return g
}

func tc(t *testing.T, args string) string {
	t.Helper()
	requireProgram(t, "tc")
	out, err := exec.Command("tc", strings.Fields(args)...).CombinedOutput()
	if err != nil {
		t.Fatalf("tc %s: %v\n%s", args, err, out)
	}
	return string(out)
}

// gates counts a daemon's tc filters and tcx programs on eth0.
func gates(t *testing.T, id uint16) (filters, programs int) {
	t.Helper()
	for side, name := range []string{"ingress", "egress"} {
		filters += strings.Count(tc(t, "filter show dev eth0 "+name), gateNameOf(id))
		list, err := tcxPrograms(indexOf(t, "eth0"), side)
		if err != nil {
			continue // no tcx
		}
		for _, number := range list {
			p, name, err := programOf(number)
			if err != nil {
				t.Fatal(err)
			}
			p.Close()
			if name == gateProgramName(id) {
				programs++
			}
		}
	}
	return filters, programs
}

// answers pings an address from the peer twice: with neighbour resolution (asks), and with a static
// neighbour entry (knows).
func (l *lan) answers(address string, isExpected bool) (asks, knows bool) {
	l.t.Helper()
	l.atPeer(func() {
		ip(l.t, "neigh flush dev peer0")
		asks = ping(address, isExpected)
		ip(l.t, "neigh replace "+address+" lladdr 02:00:00:00:00:01 dev peer0 nud permanent")
		knows = ping(address, isExpected)
		ip(l.t, "neigh del "+address+" dev peer0")
	})
	return asks, knows
}

// Of three addresses on the interface, one is shut. It is silent in both directions, including ARP
// and neighbour discovery. The others are unaffected.
func TestGateShutsAddressesAfterTheirDeadline(t *testing.T) { onEachSite(t, shutsAddresses) }

func shutsAddresses(t *testing.T, tcx bool) {
	requireProgram(t, "ping")
	l := newLAN(t)
	shut, open := []string{"10.1.0.100", "fd00::100"}, []string{"10.1.0.1", "10.1.0.101", "fd00::1", "fd00::101"}
	for _, a := range append(shut, open...) {
		ip(t, "addr add "+a+map[bool]string{true: "/64 nodad", false: "/24"}[strings.Contains(a, ":")]+" dev eth0")
	}
	l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0"); ip(t, "addr add fd00::2/64 nodad dev peer0") })
	l.awaitIPv6()
	g := openGate(t, tcx, 2, map[netip.Addr]int{addr("10.1.0.100"): 1, addr("fd00::100"): 1, addr("10.1.0.101"): 2, addr("fd00::101"): 2})
	if err := g.Put([]int{indexOf(t, "eth0")}); err != nil {
		t.Fatal(err)
	}
	all := func(when string, list []string, want bool) {
		t.Helper()
		for _, a := range list {
			if asks, knows := l.answers(a, want); knows != want || asks != want {
				t.Errorf("%s: %s replies with a static neighbour entry %t, with resolution %t; want %t", when, a, knows, asks, want)
			}
		}
	}
	all("before a deadline", append(shut, open...), true)
	g.Set(1, bootTime(t)+uint64(time.Hour))
	g.Set(2, bootTime(t)+uint64(time.Hour))
	g.Settle()
	all("before the deadline expires", append(shut, open...), true)
	g.Set(1, bootTime(t))
	g.Settle()
	all("after the deadline", shut, false)
	all("the other addresses", open, true)

	// A new gate, for other addresses, replaces it and inherits its deadlines.
	next := openGate(t, tcx, 1, map[netip.Addr]int{addr("10.1.0.100"): 1})
	before := changesOf(t, tcx)
	if err := next.Succeed(g, map[int]int{1: 1}); err != nil {
		t.Fatal(err)
	}
	if n := changesOf(t, tcx) - before; tcx && n != 1 {
		t.Errorf("the list of programs has changed %d times; each attach or detach waits for all CPUs", n)
	}
	all("under its successor", shut[:1], false)
	all("no longer guarded", append(shut[1:], open...), true)

	// The gate of a killed process stays active until it is removed.
	next.release()
	all("without the process", shut[:1], false)
	if n, err := RemoveGates(8, false); n != 0 || err != nil {
		t.Errorf("%d programs of another daemon were removed, %v", n, err)
	}
	filters, programs := placesOf(tcx)
	if n, err := RemoveGates(7, false); n != filters+programs || err != nil {
		t.Errorf("%d programs were removed, %v; want %d", n, err, filters+programs)
	}
	all("removed", shut, true)
	if out := tc(t, "qdisc show dev eth0"); strings.Contains(out, "clsact") {
		t.Errorf("something is left:\n%s", out)
	}
}

// changesOf counts the changes of eth0's programs.
func changesOf(t *testing.T, there bool) uint64 {
	t.Helper()
	if !there {
		return 0
	}
	r, err := tcx.QueryPrograms(tcx.QueryOptions{Target: indexOf(t, "eth0"), Attach: ebpf.AttachTCXIngress})
	if err != nil {
		t.Fatal(err)
	}
	return r.Revision
}

// placesOf returns how many filters and programs a gate has on an interface without a foreign
// qdisc.
func placesOf(tcx bool) (filters, programs int) {
	if tcx {
		return 0, 2
	}
	return 2, 0
}

// The gate attaches in whichever way this kernel supports. The VM lane has an older kernel.
func TestGateAsThisKernelHasIt(t *testing.T) {
	l := newLAN(t)
	ip(t, "addr add 10.1.0.100/24 dev eth0")
	l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0") })
	g, err := OpenGate(7, 1, map[netip.Addr]int{addr("10.1.0.100"): 1}, nil)
	require(t, "needs programs in the kernel", err)
	if err := g.Put([]int{indexOf(t, "eth0")}); err != nil {
		t.Fatal(err)
	}
	if asks, knows := l.answers("10.1.0.100", true); !asks || !knows {
		t.Errorf("an open gate lets %t, %t pass", asks, knows)
	}
	g.Set(1, bootTime(t))
	g.Settle()
	if asks, knows := l.answers("10.1.0.100", false); asks || knows {
		t.Errorf("a shut gate lets %t, %t pass", asks, knows)
	}
	filters, programs := gates(t, g.id)
	_, err = tcxPrograms(1, 0)
	if f, p := placesOf(err == nil); filters != f || programs != p {
		t.Errorf("%d filters and %d programs; tcx: %v", filters, programs, err)
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
}

// Other programs, here a second daemon's gate, stay in place, and so does their qdisc.
func TestGateLeavesOtherProgramsAlone(t *testing.T) {
	onEachSite(t, func(t *testing.T, tcx bool) {
		newLAN(t)
		on := []int{indexOf(t, "eth0"), 4711} // one interface has gone
		g, other := openGate(t, tcx, 1, nil), openGateOf(t, tcx, 8, 1, nil)
		for _, x := range []*Gate{other, g, other} {
			if err := x.Put(on); err != nil {
				t.Fatal(err)
			}
		}
		var w GateWatch
		for _, x := range []*Gate{g, other} {
			for _, id := range []uint16{x.id, other.id} {
				f, p := placesOf(tcx)
				if filters, programs := gates(t, id); filters != f || programs != p {
					t.Errorf("gate %d has %d filters and %d programs", id, filters, programs)
				}
			}
			if faults, err := w.Look(x.Places()); len(faults) > 0 || err != nil {
				t.Errorf("two gates must not shadow each other: %v, %v", faults, err)
			}
			if err := x.Close(); err != nil {
				t.Error(err)
			}
		}
		if out := tc(t, "qdisc show dev eth0"); strings.Contains(out, "clsact") {
			t.Errorf("something is left:\n%s", out)
		}
	})
}

// In a time namespace, the process and the kernel have different clocks.
func TestNoGateWithShiftedClocks(t *testing.T) {
	for text, want := range map[string]bool{
		"": false, "monotonic           0         0\nboottime            0         0\n": false,
		"monotonic           0         0\nboottime        86400         0\n": true, "monotonic -5 500000000\nboottime 0 0\n": true,
	} {
		if got := shifted(text); got != want {
			t.Errorf("%q: %t, want %t", text, got, want)
		}
	}
}

// An operator's ingress qdisc stays, and the gate filters incoming packets there.
func TestGateOnAnIngressQdisc(t *testing.T) {
	requireProgram(t, "ping")
	l := newLAN(t)
	ip(t, "addr add 10.1.0.100/24 dev eth0")
	l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0") })
	tc(t, "qdisc add dev eth0 ingress")
	g := openGate(t, false, 1, map[netip.Addr]int{addr("10.1.0.100"): 1})
	if err := g.Put([]int{indexOf(t, "eth0")}); err != nil {
		t.Fatal(err)
	}
	for _, open := range []bool{true, false} {
		if !open {
			g.Set(1, bootTime(t))
			g.Settle()
		}
		if asks, knows := l.answers("10.1.0.100", open); asks != open || knows != open {
			t.Errorf("open %t: it replies with a static neighbour entry %t, with resolution %t", open, knows, asks)
		}
	}
	var w GateWatch
	if faults, err := w.Look(g.Places()); len(faults) > 0 || err != nil {
		t.Errorf("there is no other side to guard: %v, %v", faults, err)
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
	if got := tc(t, "qdisc show dev eth0"); !strings.Contains(got, "qdisc ingress") {
		t.Errorf("the operator's qdisc has gone:\n%s", got)
	}
	if got := tc(t, "filter show dev eth0 ingress"); strings.Contains(got, gateName) {
		t.Errorf("the gate is still there:\n%s", got)
	}
}

// Other programs remove the gate, or accept packets before it can drop them. GateWatch detects
// that, and the next Put repairs it.
func TestGateIsRestored(t *testing.T) {
	pass, err := ebpf.NewProgram(&ebpf.ProgramSpec{
		Name: "greedy", Type: ebpf.SchedCLS, License: "Apache-2.0", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
	})
	require(t, "needs programs in the kernel", err)
	defer pass.Close()
	greedy := func(t *testing.T, side int) {
		t.Helper()
		if err := netlink.FilterAdd(&netlink.BpfFilter{
			LinkIndex: indexOf(t, "eth0"), Parent: directions[side], Handle: 1, Priority: 1, Protocol: unix.ETH_P_ALL,
			Fd: pass.FD(), Name: "greedy", DirectAction: true,
		}); err != nil {
			t.Fatal(err)
		}
	}
	const address = "10.1.0.100"
	for _, c := range []struct {
		name   string
		tcx    bool
		harm   func(t *testing.T, g *Gate, eth0 int)
		before string // the program that is reported to precede the gate
		stays  bool   // the gate cannot be placed before it
	}{
		{"the qdisc is removed", false, func(t *testing.T, _ *Gate, _ int) { tc(t, "qdisc del dev eth0 clsact") }, "", false},
		{"all filters are removed", false, func(t *testing.T, _ *Gate, _ int) { tc(t, "filter del dev eth0 ingress") }, "", false},
		{"a filter takes the first place", false, func(t *testing.T, _ *Gate, _ int) {
			tc(t, "filter del dev eth0 ingress")
			greedy(t, 0)
		}, "", true},
		{"filters do not matter", true, func(t *testing.T, _ *Gate, _ int) {
			tc(t, "qdisc add dev eth0 clsact")
			greedy(t, 0)
			greedy(t, 1)
		}, "-", false},
		{"the programs are detached", true, func(t *testing.T, g *Gate, eth0 int) {
			if err := g.detach(eth0); err != nil {
				t.Fatal(err)
			}
		}, "", false},
		{"a program comes before it", true, func(t *testing.T, _ *Gate, eth0 int) {
			for _, side := range tcxSides {
				if err := tcx.RawAttachProgram(tcx.RawAttachProgramOptions{Target: eth0, Program: pass, Attach: side, Anchor: tcx.Head()}); err != nil {
					t.Fatal(err)
				}
			}
		}, "greedy", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			requireProgram(t, "ping")
			l := newLAN(t)
			ip(t, "addr add "+address+"/24 dev eth0")
			l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0") })
			g := openGate(t, c.tcx, 1, map[netip.Addr]int{addr(address): 1})
			g.Set(1, bootTime(t))
			g.Settle()
			eth0 := indexOf(t, "eth0")
			if err := g.Put([]int{eth0}); err != nil {
				t.Fatal(err)
			}
			silent := func(when string, want bool) {
				t.Helper()
				if asks, knows := l.answers(address, !want); asks == want || knows == want {
					t.Errorf("%s: it replies with neighbour resolution %t, with a static entry %t; want %t", when, asks, knows, !want)
				}
			}
			silent("at first", true)
			c.harm(t, g, eth0)
			var w GateWatch
			faults, err := w.Look(g.Places())
			if c.before == "-" {
				silent("despite the filters", true)
				if len(faults) > 0 || err != nil {
					t.Errorf("nothing is wrong, but %v, %v", faults, err)
				}
				return
			}
			if len(faults) != 1 || err != nil || faults[0].Index != eth0 || !strings.Contains(faults[0].Before, c.before) {
				t.Fatalf("found %+v, %v", faults, err)
			}
			g.Doubt(eth0)
			if err := g.Put([]int{eth0}); err != nil {
				t.Fatal(err)
			}
			faults, err = w.Look(g.Places())
			if c.stays {
				if len(faults) != 1 || err != nil || !strings.Contains(faults[0].Before, "kind bpf with pref 1") {
					t.Errorf("want a fault about the preceding filter, got %+v, %v", faults, err)
				}
				return
			}
			if len(faults) != 0 || err != nil {
				t.Errorf("found %+v, %v after it was put back", faults, err)
			}
			silent("put back", true)
			if err := g.Close(); err != nil {
				t.Error(err)
			}
			if filters, programs := gates(t, g.id); filters+programs > 0 {
				t.Errorf("%d filters and %d programs are left", filters, programs)
			}
		})
	}
}

// The next process replaces the gate of a killed one on every interface. In between, the gate can
// be left shut for some addresses and open for the others.
func TestGateReplacesThatOfAKilledProcess(t *testing.T) { onEachSite(t, inherits) }

func inherits(t *testing.T, tcx bool) {
	requireProgram(t, "ping")
	l := newLAN(t)
	ip(t, "link add other0 type veth peer name other1")
	ip(t, "link set other0 up")
	const leased, own = "10.1.0.100", "10.1.0.101"
	ip(t, "addr add "+leased+"/24 dev eth0")
	ip(t, "addr add "+own+"/24 dev eth0")
	l.atPeer(func() { ip(t, "addr add 10.1.0.2/24 dev peer0") })
	eth0, other0 := indexOf(t, "eth0"), indexOf(t, "other0")
	expect := func(when string, leasedAnswers, ownAnswers bool) {
		t.Helper()
		for address, want := range map[string]bool{leased: leasedAnswers, own: ownAnswers} {
			if asks, knows := l.answers(address, want); asks != want || knows != want {
				t.Errorf("%s: %s replies with neighbour resolution %t, with a static entry %t; want %t", when, address, asks, knows, want)
			}
		}
	}
	alone := func(when string) {
		t.Helper()
		f, p := placesOf(tcx)
		if filters, programs := gates(t, 7); filters != f || programs != p {
			t.Errorf("%s: there are %d filters and %d programs", when, filters, programs)
		}
		if out := tc(t, "qdisc show dev other0"); strings.Contains(out, "clsact") {
			t.Errorf("%s: something is left on another interface:\n%s", when, out)
		}
		if list, err := tcxPrograms(other0, 0); err == nil && len(list) > 0 {
			t.Errorf("%s: programs are left on another interface: %v", when, list)
		}
	}

	killed := openGate(t, tcx, 1, map[netip.Addr]int{addr(leased): 1, addr(own): 1})
	if err := killed.Put([]int{eth0, other0}); err != nil {
		t.Fatal(err)
	}
	killed.Set(1, bootTime(t))
	killed.Settle()
	killed.release()
	expect("killed", false, false)

	between := openGate(t, tcx, 1, map[netip.Addr]int{addr(leased): 1})
	between.Set(1, 0)
	between.Settle()
	if err := between.Put([]int{eth0}); err != nil {
		t.Fatal(err)
	}
	between.release()
	expect("between", false, true)
	alone("between")

	next := openGate(t, tcx, 1, map[netip.Addr]int{addr(leased): 1})
	if err := next.Put([]int{eth0}); err != nil {
		t.Fatal(err)
	}
	expect("under the next one", true, true)
	alone("under the next one")
	if err := next.Close(); err != nil {
		t.Error(err)
	}
	if filters, programs := gates(t, 7); filters+programs > 0 {
		t.Errorf("%d filters and %d programs are left", filters, programs)
	}
}

// The gate is placed on one interface at a time, because each takes a while. An interface that is
// gone or rejects it does not block the others.
func TestGateIsPlacedOnOneInterfaceAfterTheOther(t *testing.T) {
	newLAN(t)
	on := []int{1 << 20}
	for n := range 3 {
		name := fmt.Sprintf("more%d", n)
		ip(t, "link add "+name+" type veth peer name "+name+"p")
		on = append(on, indexOf(t, name))
	}
	stands := func() (n int) {
		for _, index := range on {
			list, _ := tcxPrograms(index, 0) // fails for an interface that does not exist
			n += len(list)
		}
		return n
	}
	g := openGate(t, true, 1, nil)
	var counts []int
	for more := true; more; {
		var err error
		if more, err = g.PutNext(on); err != nil {
			t.Fatal(err)
		}
		counts = append(counts, stands())
	}
	if want := []int{0, 1, 2, 3}; !slices.Equal(counts, want) {
		t.Errorf("it was on %v interfaces, want %v", counts, want)
	}
	if more, err := g.PutNext(on[:2]); more || err != nil {
		t.Errorf("on interfaces that already have it: %t, %v", more, err)
	}
	if n := stands(); n != 1 {
		t.Errorf("it is on %d interfaces after two were taken out", n)
	}
	if more, err := g.PutNext(on); !more || err != nil {
		t.Fatalf("%t, %v", more, err)
	}
	if err := g.Close(); err != nil {
		t.Error(err)
	}
	if n := stands(); n != 0 {
		t.Errorf("a gate that was closed half-way is left on %d interfaces", n)
	}
}

// Placing the gate replaces the filters that a release without tcx has left.
func TestGateReplacesFiltersOfAnOlderRelease(t *testing.T) {
	newLAN(t)
	on := []int{indexOf(t, "eth0")}
	now, before := openGate(t, true, 1, nil), openGate(t, false, 1, nil)
	if err := before.Put(on); err != nil {
		t.Fatal(err)
	}
	before.release() // killed
	if filters, programs := gates(t, 7); filters != 2 || programs != 0 {
		t.Fatalf("%d filters and %d programs: nothing to replace", filters, programs)
	}
	if err := now.Put(on); err != nil {
		t.Fatal(err)
	}
	if filters, programs := gates(t, 7); filters != 2 || programs != 2 {
		t.Errorf("%d filters and %d programs", filters, programs)
	}
	list, err := filters(on[0], 0)
	if err != nil || len(list) != 1 || list[0].(*netlink.BpfFilter).Id != int(now.numbers[0]) {
		t.Errorf("the old filter is still there: %v, %v", list, err)
	}
	if err := now.Close(); err != nil {
		t.Error(err)
	}
}

// An interface without Ethernet frames is guarded like any other.
func TestGateOnAnInterfaceWithoutMAC(t *testing.T) {
	onEachSite(t, func(t *testing.T, tcx bool) {
		l := newLAN(t)
		tun := openTunnel(t, "tun0")
		ip(t, "addr add 10.3.0.100/24 dev tun0")
		ip(t, "addr add fd03::100/64 nodad dev tun0")
		ip(t, "link set tun0 up")
		l.awaitIPv6()
		g := openGate(t, tcx, 1, map[netip.Addr]int{addr("10.3.0.100"): 1, addr("fd03::100"): 1})
		if err := g.Put([]int{indexOf(t, "tun0")}); err != nil {
			t.Fatal(err)
		}
		for _, open := range []bool{true, false} {
			if !open {
				g.Set(1, bootTime(t))
				g.Settle()
			}
			for _, pair := range [][2]string{{"10.3.0.2", "10.3.0.100"}, {"fd03::2", "fd03::100"}} {
				if got := tun.ping(t, addr(pair[0]), addr(pair[1]), open); got != open {
					t.Errorf("%s answers %t, want %t", pair[1], got, open)
				}
			}
		}
		if err := g.Close(); err != nil {
			t.Error(err)
		}
	})
}

func TestWhichKernelsCountMapsAsLockedMemory(t *testing.T) {
	for release, want := range map[string]bool{"4.19.0-27-amd64": true, "5.10.0-33-amd64": true, "5.11.0": false, "6.1.0-39-cloud-amd64": false, "10.2": false, "": false} {
		if got := countsMaps(release); got != want {
			t.Errorf("%q: %t", release, got)
		}
	}
}
