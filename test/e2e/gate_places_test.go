package e2e

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netns"

	"github.com/keepmesh/keepmesh/lab"
)

// second connects two hosts with a direct link, in addition to the LAN.
func (w *world) second(a, b *lab.Host, name string, lan int) {
	w.t.Helper()
	ns, err := a.NetNS()
	if err != nil {
		w.t.Fatal(err)
	}
	pid, err := b.PID()
	if err != nil {
		w.t.Fatal(err)
	}
	out, err := exec.Command("nsenter", "--net="+ns, "ip", "link", "add", name, "type", "veth", "peer", "name", name, "netns", fmt.Sprint(pid)).CombinedOutput()
	if err != nil {
		w.t.Fatalf("%v: %s", err, out)
	}
	for n, h := range []*lab.Host{a, b} {
		w.run(h, "ip", "addr", "add", fmt.Sprintf("10.%d.0.%d/24", lan, n+1), "dev", name)
		w.run(h, "ip", "link", "set", name, "up")
	}
}

// Linux answers for an address on every interface. With a stalled daemon the host must answer on
// none, whether the interface existed at startup or appeared later.
func TestStoppedHolderIsSilentOnEveryInterface(t *testing.T) {
	lab.Require(t, lab.Root) // for the gate
	t.Parallel()
	w := newWorld(t)
	h, client := w.host("n1", "eth0", "10.9.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
	w.second(h, client, "early", 91)
	p := w.keepmesh(h, quick("VI_1", 51, 100, once, kept))
	vip := strings.TrimSuffix(kept, "/24")
	w.holds(vip, "n1")
	w.second(h, client, "late", 92)
	w.awaitGate(h, "eth0", "early", "late")
	w.pass(500 * time.Millisecond)
	each := func(when string, want bool) {
		t.Helper()
		for _, dev := range []string{"eth0", "early", "late"} {
			w.run(client, "ip", "route", "replace", vip+"/32", "dev", dev)
			if code, out := w.code(client, "ping", "-n", "-c1", "-W1", vip); (code == 0) != want {
				t.Errorf("%s, over %s:\n%s", when, dev, out)
			}
		}
	}
	each("while the daemon runs", true)
	w.frozen(h, p, func() { each("while it is stalled", false) })
}

// A macvlan needs no gate of its own, because its frames pass the gate of its parent. An interface
// that gate_interfaces leaves out keeps replying.
func TestGateCoversMacvlansAndHonoursGateInterfaces(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, client := w.host("n1", "eth0", "10.9.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
	w.second(h, client, "named", 91)
	w.second(h, client, "other", 92)
	w.run(h, "ip", "link", "add", "upper", "link", "eth0", "address", "02:00:00:00:00:99", "up", "type", "macvlan")
	p := w.keepmesh(h, "global_defs {\n    gate_interfaces nam* upper\n}\n"+quick("VI_1", 51, 100, once, kept))
	vip := strings.TrimSuffix(kept, "/24")
	w.holds(vip, "n1")
	w.awaitGate(h, "eth0", "named")
	w.pass(500 * time.Millisecond)
	w.run(client, "ip", "neigh", "replace", vip, "lladdr", "02:00:00:00:00:99", "dev", "eth0")
	replies := func(want ...string) {
		t.Helper()
		for _, dev := range []string{"eth0", "named", "other"} {
			w.run(client, "ip", "route", "replace", vip+"/32", "dev", dev)
			if code, out := w.code(client, "ping", "-n", "-c1", "-W1", vip); (code == 0) != slices.Contains(want, dev) {
				t.Errorf("over %s, where only %q should reply:\n%s", dev, want, out)
			}
		}
	}
	replies("eth0", "named", "other")
	w.frozen(h, p, func() { replies("other") })
}

// awaitGate waits until the gate is attached to the interfaces. The daemon attaches it in the
// background, so an address can precede it.
func (w *world) awaitGate(h *lab.Host, devs ...string) {
	w.t.Helper()
	var gated []string
	w.eventually(fmt.Sprint("the gate on ", devs), func() bool {
		gated = w.interfacesWithBPF(h)
		return !slices.ContainsFunc(devs, func(dev string) bool { return !slices.Contains(gated, dev) })
	}, func() string { return fmt.Sprint(gated) })
}

// frozen freezes a daemon long enough for its gate to close, and calls do before it thaws it.
func (w *world) frozen(h *lab.Host, p *lab.Proc, do func()) {
	w.t.Helper()
	tree, err := p.Tree()
	if err != nil {
		w.t.Fatal(err)
	}
	if err := h.Freeze(deadline(w.t, waitTimeout), tree...); err != nil {
		w.t.Fatal(err)
	}
	w.pass(500 * time.Millisecond)
	do()
	if err := h.Thaw(deadline(w.t, waitTimeout), tree...); err != nil {
		w.t.Fatal(err)
	}
}

// Another program removes the gate from the interface, or attaches a program before it that passes
// everything. The gate is restored, and the repair is logged.
func TestGateIsPutBackWhereOthersRemoveIt(t *testing.T) {
	t.Parallel()
	for name, greedy := range map[string]bool{"removed": false, "overtaken": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h, client := w.host("n1", "eth0", "10.9.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
			p := w.keepmesh(h, quick("VI_1", 51, 100, once, kept))
			vip := strings.TrimSuffix(kept, "/24")
			w.holds(vip, "n1")
			w.awaitGate(h, "eth0")
			w.pass(500 * time.Millisecond)
			w.harmGate(h, greedy)
			w.says(p, map[bool]string{false: "another program removed the gate from eth0", true: `"greedy" .* runs before the gate on eth0`}[greedy])
			var report string
			w.eventually("the gate's alarm to clear", func() bool { // the log line precedes the repair
				report = w.run(h, binary, "status", "--json").Stdout
				return !strings.Contains(report, "the gate")
			}, func() string { return report })
			w.frozen(h, p, func() {
				if code, out := w.code(client, "ping", "-n", "-c1", "-W1", vip); code == 0 {
					t.Errorf("the address answers:\n%s", out)
				}
			})
		})
	}
}

// harmGate removes the gate from a host's eth0 or, if greedy, bypasses it, as another program
// might.
func (w *world) harmGate(h *lab.Host, greedy bool) {
	w.t.Helper()
	path, err := h.NetNS()
	if err != nil {
		w.t.Fatal(err)
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread is discarded
		done <- func() error {
			f, err := os.Open(path)
			if err != nil {
				return err
			}
			defer f.Close()
			if err := netns.Set(netns.NsHandle(f.Fd())); err != nil {
				return err
			}
			return harmTCX(greedy)
		}()
	}()
	err = <-done
	if errors.Is(err, errNoTCX) {
		if greedy {
			if os.Getenv(lab.RequireVariable) == "all" {
				w.t.Fatal(err)
			}
			w.t.Skip(err)
		}
		w.run(h, "tc", "qdisc", "del", "dev", "eth0", "clsact")
	} else if err != nil {
		w.t.Fatal(err)
	}
}

var errNoTCX = errors.New("there is no program of tcx on eth0")

func harmTCX(greedy bool) error {
	dev, err := net.InterfaceByName("eth0")
	if err != nil {
		return err
	}
	eth0 := dev.Index
	for _, side := range []ebpf.AttachType{ebpf.AttachTCXIngress, ebpf.AttachTCXEgress} {
		if greedy {
			pass, err := ebpf.NewProgram(&ebpf.ProgramSpec{
				Name: "greedy", Type: ebpf.SchedCLS, License: "Apache-2.0", Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, 0), asm.Return()},
			})
			if err != nil {
				return err
			}
			defer pass.Close()
			if err := link.RawAttachProgram(link.RawAttachProgramOptions{Target: eth0, Program: pass, Attach: side, Anchor: link.Head()}); err != nil {
				return errNoTCX
			}
			continue
		}
		list, err := link.QueryPrograms(link.QueryOptions{Target: eth0, Attach: side})
		if err != nil || len(list.Programs) != 1 {
			return errNoTCX
		}
		p, err := ebpf.NewProgramFromID(list.Programs[0].ID)
		if err != nil {
			return err
		}
		defer p.Close()
		if err := link.RawDetachProgram(link.RawDetachProgramOptions{Target: eth0, Program: p, Attach: side}); err != nil {
			return err
		}
	}
	return nil
}

// Without the gate, leases give weaker guarantees. The event log reports that, and so does status
// while the condition lasts.
func TestQuorumWithoutTheGateRaisesAnAlarm(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: underQuorum(""), conf: func(_ int, text string) string {
		return "global_defs {\n    #keepmesh: gate_on_stall off\n}\n" + text
	}})
	m := f.node(1)
	f.start(m)
	const why = "no gate in the kernel.*gate_on_stall is off"
	f.happened(m, "ALARM.*"+why)
	f.cluster(m, "warn about the missing gate", func(s *statusOf) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "gate_on_stall is off")
	})
}
