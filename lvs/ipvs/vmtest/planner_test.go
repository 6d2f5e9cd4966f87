package vmtest

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// director is a Planner with a kernel.
type director struct {
	t       *testing.T
	ctx     context.Context
	conn    *ipvs.Conn
	planner *lvs.Planner
}

// act applies the kernel operations among the actions, and returns them.
func (d *director) act(actions []lvs.Action) []lvs.Op {
	d.t.Helper()
	for _, a := range actions {
		if k, ok := a.(lvs.Kernel); ok {
			apply(d.t, d.ctx, d.conn, k.Ops...)
			return k.Ops
		}
	}
	return nil
}

func (d *director) step(ev lvs.Event) []lvs.Op {
	d.t.Helper()
	return d.act(d.planner.Step(time.Now(), ev))
}

func (d *director) commit(cfg lvs.Config) []lvs.Op {
	d.t.Helper()
	plan, err := d.planner.Prepare(cfg)
	if err != nil {
		d.t.Fatal(err)
	}
	return d.act(d.planner.Commit(time.Now(), plan))
}

// pool is one virtual server with n real servers, each with one checker.
func pool(n int) lvs.Config {
	vs := lvs.VirtualServer{
		ID: "10.0.0.1 80 TCP", Protocol: lvs.TCP, Scheduler: "wlc",
		Targets: []lvs.Target{{First: addr("10.0.0.1"), Port: 80}},
		Sorry:   &lvs.Sorry{Addr: addr("192.0.2.250"), Port: 80},
	}
	for i := range n {
		vs.Reals = append(vs.Reals, lvs.Real{
			Addr: addr(fmt.Sprintf("10.%d.%d.%d", 1+i>>16, i>>8&255, i&255)), Port: 80, Weight: 1,
			Checkers: []lvs.Checker{{ID: fmt.Sprintf("check %d", i)}},
		})
	}
	return lvs.Config{VirtualServers: []lvs.VirtualServer{vs}}
}

func TestTheKernelFollowsThePlanner(t *testing.T) {
	c, ctx := open(t)
	d := &director{t: t, ctx: ctx, conn: c, planner: lvs.New()}
	// Add a foreign service, and leftovers of a dead predecessor in our service.
	run(t, "ipvsadm", "-A", "-t", "10.9.9.9:80", "-s", "rr")
	run(t, "ipvsadm", "-A", "-t", "10.0.0.1:80", "-s", "rr")
	run(t, "ipvsadm", "-a", "-t", "10.0.0.1:80", "-r", "192.0.2.77:80", "-g")
	d.commit(pool(3))
	d.step(lvs.Start{Have: read(t, ctx, c)})
	expect := func(what string, want ...string) {
		t.Helper()
		want = append(want, "-A -t 10.9.9.9:80 -s rr", "-A -t 10.0.0.1:80 -s wlc")
		got := strings.Join(lines(run(t, "ipvsadm", "-Sn")), "\n")
		if text := strings.Join(lines(strings.Join(want, "\n")), "\n"); got != text {
			t.Errorf("%s:\n%s\nwant\n%s", what, got, text)
		}
	}
	real := func(i, w int) string {
		return fmt.Sprintf("-a -t 10.0.0.1:80 -r 10.1.0.%d:80 -m -w %d", i, w)
	}
	sorry := "-a -t 10.0.0.1:80 -r 192.0.2.250:80 -m -w 1"
	expect("after the start", real(0, 1), real(1, 1), real(2, 1))

	d.step(lvs.CheckerChanged{ID: "check 1"})
	expect("after a failure", real(0, 1), real(2, 1))
	d.step(lvs.CheckerChanged{ID: "check 0"})
	d.step(lvs.CheckerChanged{ID: "check 2"})
	expect("with the quorum lost", sorry)
	d.step(lvs.CheckerChanged{ID: "check 2", Up: true})
	expect("with the quorum back", real(2, 1))

	run(t, "ipvsadm", "-d", "-t", "10.0.0.1:80", "-r", "10.1.0.2:80")
	run(t, "ipvsadm", "-a", "-t", "10.0.0.1:80", "-r", "10.1.0.9:80", "-m")
	for _, a := range d.planner.Step(time.Now(), lvs.KernelTable{Table: read(t, ctx, c), Drift: true}) {
		k := a.(lvs.Kernel)
		if k.Drift != 2 {
			t.Errorf("drift of %d entries, want 2: %v", k.Drift, k.Ops)
		}
		apply(t, ctx, c, k.Ops...)
	}
	expect("after changes by hand", real(2, 1))
	if ops := d.step(lvs.KernelTable{Table: read(t, ctx, c), Drift: true}); ops != nil {
		t.Errorf("a correct table is changed: %v", ops)
	}

	d.step(lvs.Drain{Real: pool(3).VirtualServers[0].Reals[2].ID(), On: true})
	expect("draining: it keeps its connections, new clients go elsewhere", real(2, 0), sorry)
	d.step(lvs.Stop{})
	if got := strings.TrimSpace(run(t, "ipvsadm", "-Sn")); got != "-A -t 10.9.9.9:80 -s rr" {
		t.Errorf("after the stop: %s", got)
	}
}

// This test loads ten thousand real servers, and logs its time and that of ipvsadm -R.
func TestTenThousandRealServers(t *testing.T) {
	const n = 10000
	c, ctx := open(t)
	planner := lvs.New()
	plan, err := planner.Prepare(pool(n))
	if err != nil {
		t.Fatal(err)
	}
	planner.Commit(time.Now(), plan)
	began := time.Now()
	for _, a := range planner.Step(time.Now(), lvs.Start{Have: read(t, ctx, c)}) {
		if k, ok := a.(lvs.Kernel); ok {
			apply(t, ctx, c, k.Ops...)
		}
	}
	ours := time.Since(began)
	began = time.Now()
	table := read(t, ctx, c)
	reading := time.Since(began)
	if got := len(table.Entries[0].Dests); got != n {
		t.Fatalf("%d destinations, want %d", got, n)
	}
	began = time.Now()
	if ops := planner.Step(time.Now(), lvs.KernelTable{Table: table, Drift: true}); ops != nil {
		t.Errorf("the table is correct, but there are actions: %v", ops)
	}
	comparing := time.Since(began)
	run(t, "ipvsadm", "-C")
	theirs, err := restore(table.String())
	if err != nil {
		t.Fatal(err)
	}
	if got := len(read(t, ctx, c).Entries[0].Dests); got != n {
		t.Fatalf("ipvsadm -R made %d destinations, want %d", got, n)
	}
	t.Logf("%d real servers: %v; ipvsadm -R %v, ratio %.2f; read back in %v, compared in %v",
		n, ours, theirs, ours.Seconds()/theirs.Seconds(), reading, comparing)
}
