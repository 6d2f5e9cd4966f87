package e2e

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// A daemon that stalls, or is killed together with everything that could clean up after it, leaves
// its address in the kernel. The kernel stops answering for the address before the successor takes
// over, so clients never see two holders. With keepalived it keeps answering (lab:
// TestCheckerFailsAFrozenKeepalived, TestCrashedKeepalived...).
func TestAddressesOfAStoppedDaemonAreSilent(t *testing.T) {
	for _, c := range []struct {
		name       string
		plain, off bool
	}{{"without a mesh", true, false}, {"with a mesh", false, false}, {"without the gate", true, true}} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{plain: c.plain, conf: func(_ int, text string) string {
				if c.off {
					return "global_defs {\n    #keepmesh: gate_on_stall off\n}\n" + text
				}
				return text
			}})
			for _, m := range f.nodes {
				f.start(m)
			}
			f.holds(fleetVIP, "n1")
			if !c.plain {
				f.joined()
			}
			if err := lab.Repeat(3, t.Logf, func() error { return f.stallAndCrash(f.node(1), !c.off) }); err != nil {
				t.Error(err)
			}
		})
	}
}

// stallAndCrash freezes the holder's daemon, thaws it, and kills all its processes.
func (f *fleet) stallAndCrash(holder *member, gated bool) error {
	f.t.Helper()
	if !holder.running() {
		f.start(holder) // the previous attempt was inconclusive
		f.holds(fleetVIP, holder.Name())
	}
	tree, err := holder.proc.Tree()
	if err != nil || len(tree) != 3 {
		f.t.Fatalf("the daemon's processes are %v, %v", tree, err)
	}
	f.pass(time.Second) // an advert with the gate in place
	p := f.prober()
	p.Mark("frozen")
	if err := holder.Freeze(deadline(f.t, waitTimeout), tree...); err != nil {
		f.t.Fatal(err)
	}
	f.pass(6 * time.Second)
	p.Mark("thawed")
	if err := holder.Thaw(deadline(f.t, waitTimeout), tree...); err != nil {
		f.t.Fatal(err)
	}
	f.holds(fleetVIP, holder.Name())
	f.pass(time.Second)
	p.Mark("killed")
	if err := holder.proc.Crash(deadline(f.t, waitTimeout)); err != nil {
		f.t.Fatal(err)
	}
	f.pass(6 * time.Second)
	r, err := p.Stop()
	if err != nil {
		f.t.Fatal(err)
	}
	if there, err := holder.Holds(vipOf(fleetVIP)); err != nil || !there {
		f.t.Errorf("the address has left the killed node (%t, %v): nothing was tested", there, err)
	}
	f.t.Logf("two holders for %d ms, none for %d ms", r.DualMS, r.NoneMS)
	if !gated {
		if r.DualMS < 2000 {
			f.t.Errorf("without a gate there were two holders for %d ms only", r.DualMS)
		}
		return nil
	}
	if took := slices.ContainsFunc(r.Intervals, func(i lab.Interval) bool { return slices.Equal(i.Hosts, []string{"n2"}) }); !took {
		f.t.Errorf("nobody took over:\n%s", r)
	}
	// The thawed holder takes the address back while the successor still has it. Both answer until
	// the successor receives the first advert.
	return f.judge(r, lab.Bounds{MaxDualMS: 100, MaxNoneMS: 3000})
}

// The next start removes the gate that a killed daemon left behind, even if the new daemon has the
// gate turned off.
func TestAddressAnswersAfterTheGateIsSwitchedOff(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h, client := w.host("n1", "eth0", "10.9.0.1/24"), w.host("client", "eth0", "10.9.0.200/24")
	conf := quick("VI_1", 51, 100, once, kept)
	ping := []string{"ping", "-n", "-c1", "-W1", strings.TrimSuffix(kept, "/24")}
	p := w.keepmesh(h, conf)
	w.holds(ping[4], "n1")
	w.awaitGate(h, "eth0")
	w.pass(500 * time.Millisecond) // an advert with the gate in place
	if err := p.Crash(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
	w.pass(500 * time.Millisecond)
	if code, out := w.code(client, ping...); code == 0 {
		t.Fatalf("there was no gate:\n%s", out)
	}
	w.keepmesh(h, "global_defs {\n    #keepmesh: gate_on_stall off\n}\n"+conf)
	w.inState(h, "VI_1", "MASTER")
	if code, out := w.code(client, ping...); code != 0 {
		t.Errorf("the address is silent:\n%s", out)
	}
}
