package lvs_test

import (
	"fmt"
	"net/netip"
	"runtime"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
)

func TestReloadKeepsTheStateOfUnchangedServers(t *testing.T) {
	b := newBench(t)
	b.start(web())
	b.up("a")
	b.down("b")
	since := b.p.Status()[0].Reals[1].Since
	b.expect(b.commit(web()))
	if s := b.p.Status()[0].Reals[1]; s.Alive || s.Since != since || s.Failed != 1 {
		t.Errorf("after a reload: %+v", s)
	}
	b.expect(b.up("b"), newB, upB)
}

func TestReloadChangesOnlyWhatChanged(t *testing.T) {
	b := newBench(t)
	b.start(web())
	cfg := web()
	cfg.VirtualServers[0].Reals[0].Weight = 5
	b.expect(b.commit(cfg), setA+"5")
	cfg = web()
	cfg.VirtualServers[0].Reals[0].Weight = 5
	cfg.VirtualServers[0].Scheduler = "wlc"
	cfg.VirtualServers[0].Reals[0].Forward = lvs.Forward{Method: lvs.DR}
	b.expect(b.commit(cfg), "-E -t 10.0.0.1:80 -s wlc", "-a -t 10.0.0.1:80 -r 192.0.2.1:80 -g -w 5", delA)
}

func TestReloadAddsAndRemovesRealServers(t *testing.T) {
	b := newBench(t)
	b.start(web())
	cfg := web()
	reals := &cfg.VirtualServers[0].Reals
	*reals = append((*reals)[1:], realServer("c", 3), realServer("d", 4))
	(*reals)[2].Checkers[0].Alpha = true
	b.expect(b.commit(cfg), "-a -t 10.0.0.1:80 -r 192.0.2.3:8080 -m -w 1", delA, "RS 192.0.2.1:8080 DOWN (removed)")
	if s := b.p.Status()[0].Reals[2]; s.Alive {
		t.Error("a new real server with an alpha checker is alive before its first success")
	}
	b.expect(b.commit(web()), newA, "-d -t 10.0.0.1:80 -r 192.0.2.3:8080", "RS 192.0.2.3:8080 DOWN (removed)")
}

func TestReloadWithTheLastLivingServerRemovedLosesTheQuorumOnce(t *testing.T) {
	b := newBench(t)
	b.start(web())
	b.down("b")
	cfg := web()
	cfg.VirtualServers[0].Reals = cfg.VirtualServers[0].Reals[1:]
	b.expect(b.commit(cfg), delA, "RS 192.0.2.1:8080 DOWN (removed)", "VS web DOWN 1-0=1 > 0 (reload)")
}

func TestReloadReplacesVirtualServers(t *testing.T) {
	b := newBench(t)
	b.start(web())
	b.down("a")
	cfg := web()
	cfg.VirtualServers[0].ID = "other"
	cfg.VirtualServers[0].Targets[0].Port = 81
	b.expect(b.commit(cfg), "-D -t 10.0.0.1:80", "-A -t 10.0.0.1:81 -s rr",
		"-a -t 10.0.0.1:81 -r 192.0.2.1:8080 -m -w 1", "-a -t 10.0.0.1:81 -r 192.0.2.2:8080 -m -w 1",
		"RS 192.0.2.2:8080 DOWN (removed)", "VS web DOWN 1-0=1 > 0 (removed)", "VS other UP 1+0=1 <= 2 (reload)")
	// The kernel refused to remove the old service, so the removal is retried until it is gone.
	old := lvs.Service{Key: lvs.AddrKey(lvs.TCP, addr("10.0.0.1"), 80), Scheduler: "rr", Netmask: 0xffffffff}
	got := b.step(lvs.KernelTable{Table: &lvs.Table{Entries: []lvs.Entry{{Service: old}}}})
	if op := got[0].(lvs.Kernel).Ops[0]; op.String() != "-D -t 10.0.0.1:80" {
		t.Errorf("first %s", op)
	}
	b.step(lvs.KernelTable{Table: &lvs.Table{}})
	got = b.step(lvs.KernelTable{Table: &lvs.Table{Entries: []lvs.Entry{{Service: old}}}})
	for _, op := range got[0].(lvs.Kernel).Ops {
		if op.Kind == lvs.OpDelService {
			t.Errorf("a service that another program created later is removed: %s", op)
		}
	}
}

func TestReloadOfCheckers(t *testing.T) {
	with := func(checkers ...lvs.Checker) lvs.Config {
		cfg := web()
		cfg.VirtualServers[0].Reals = cfg.VirtualServers[0].Reals[:1]
		cfg.VirtualServers[0].Reals[0].Checkers = checkers
		return cfg
	}
	quorumUp := "VS web UP 1+0=1 <= 1 (reload)"
	quorumDown := "VS web DOWN 1-0=1 > 0 (reload)"
	reloadUp, reloadDown := "RS 192.0.2.1:8080 UP (reload)", "RS 192.0.2.1:8080 DOWN (reload)"

	t.Run("the failed one is removed", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}, lvs.Checker{ID: "b"}))
		b.up("a")
		b.down("b")
		b.expect(b.commit(with(lvs.Checker{ID: "a"})), newA, reloadUp, quorumUp)
	})
	t.Run("the failed one has other parameters", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}))
		b.down("a")
		b.expect(b.commit(with(lvs.Checker{ID: "a'"})), newA, reloadUp, quorumUp)
	})
	t.Run("the same with alpha", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}))
		b.down("a")
		b.expect(b.commit(with(lvs.Checker{ID: "a'", Alpha: true})))
		b.expect(b.up("a'"), newA, upA, "VS web UP 1+0=1 <= 1 (checker)")
	})
	t.Run("a new alpha checker does not disturb a living server", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}))
		b.up("a")
		b.expect(b.commit(with(lvs.Checker{ID: "a"}, lvs.Checker{ID: "b", Alpha: true})))
		// Its first success is reported, as in keepalived.
		b.expect(b.up("b"), "RS 192.0.2.1:8080 UP (first result)")
	})
	t.Run("a new one that is known to be down", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}))
		b.expect(b.commit(with(lvs.Checker{ID: "a"}, lvs.Checker{ID: "f", Known: true, Down: true})), delA, reloadDown, quorumDown)
	})
	t.Run("a new one that is known to add weight", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}))
		b.expect(b.commit(with(lvs.Checker{ID: "a"}, lvs.Checker{ID: "f", Known: true, Weight: 4})), setA+"5")
		// Later reloads ignore the known state.
		b.expect(b.commit(with(lvs.Checker{ID: "a"}, lvs.Checker{ID: "f", Known: true, Weight: 9})))
	})
	t.Run("a dynamic weight stays when the configured one changes", func(t *testing.T) {
		b := newBench(t)
		b.start(with(lvs.Checker{ID: "a"}))
		b.step(lvs.CheckerChanged{ID: "a", Up: true, Weight: lvs.Weight{Kind: lvs.WeightSet, N: 7}})
		cfg := with(lvs.Checker{ID: "a"})
		cfg.VirtualServers[0].Reals[0].Weight = 3
		b.expect(b.commit(cfg))
		b.expect(b.step(lvs.CheckerChanged{ID: "a", Up: true, Weight: lvs.Weight{Kind: lvs.WeightReset}}), setA+"3")
	})
}

func TestReloadOfTheSorryServer(t *testing.T) {
	sorry := func(n byte, inhibit bool) lvs.Config {
		cfg := web()
		cfg.VirtualServers[0].Sorry = &lvs.Sorry{Addr: netip.AddrFrom4([4]byte{192, 0, 2, n}), Port: 80, Inhibit: inhibit}
		return cfg
	}
	b := newBench(t)
	b.start(sorry(9, false))
	b.down("a")
	b.down("b")
	b.expect(b.commit(sorry(9, false)))
	new8, del8 := "-a -t 10.0.0.1:80 -r 192.0.2.8:80 -m -w ", "-d -t 10.0.0.1:80 -r 192.0.2.8:80"
	b.expect(b.commit(sorry(8, false)), new8+"1", delS, "VS web DOWN 1-0=1 > 0 (reload)")
	b.expect(b.commit(web()), del8)
	b.expect(b.up("a"), newA, upA, "VS web UP 1+0=1 <= 1 (checker)")
	b.expect(b.commit(sorry(8, true)), new8+"0")
}

func TestReloadOfTheQuorum(t *testing.T) {
	b := newBench(t)
	b.start(web())
	b.down("a")
	cfg := web()
	cfg.VirtualServers[0].Quorum = 2
	b.expect(b.commit(cfg), "VS web DOWN 2-0=2 > 1 (reload)")
	b.expect(b.commit(web()), "VS web UP 1+0=1 <= 1 (reload)")
}

// pools is n real servers in virtual servers of 1000, with one checker each.
func pools(n int) lvs.Config {
	var cfg lvs.Config
	for i := range n {
		if i%1000 == 0 {
			cfg.VirtualServers = append(cfg.VirtualServers, lvs.VirtualServer{
				ID: fmt.Sprintf("pool %d", i/1000), Protocol: lvs.TCP, Scheduler: "wlc",
				Targets: []lvs.Target{{First: addr("10.0.0.1"), Port: uint16(1000 + i/1000)}},
				Reals:   make([]lvs.Real, 0, 1000),
			})
		}
		vs := &cfg.VirtualServers[len(cfg.VirtualServers)-1]
		vs.Reals = append(vs.Reals, lvs.Real{
			Addr: netip.AddrFrom4([4]byte{10, 1 + byte(i>>16), byte(i >> 8), byte(i)}), Port: 80, Weight: 1,
			Checkers: []lvs.Checker{{ID: fmt.Sprintf("%s tcp %d", vs.ID, i)}},
		})
	}
	return cfg
}

func TestReloadOfOneAmongFortyThousandIsOneWrite(t *testing.T) {
	b := newBench(t)
	b.start(pools(40000))
	cfg := pools(40000)
	cfg.VirtualServers[17].Reals[500].Weight = 3
	b.expect(b.commit(cfg), "-e -t 10.0.0.1:1017 -r 10.1.68.92:80 -m -w 3")
}

// The engine's own state per real server, excluding the configuration, must stay small. The whole
// daemon has a budget of 1.5 KB for each.
func TestStateOfARealServerIsSmall(t *testing.T) {
	const n = 40000
	cfg := pools(n)
	heap := func() uint64 {
		runtime.GC()
		runtime.GC()
		var m runtime.MemStats
		runtime.ReadMemStats(&m)
		return m.HeapAlloc
	}
	before := heap()
	b := newBench(t)
	b.start(cfg)
	each := (heap() - before) / n
	runtime.KeepAlive(b)
	runtime.KeepAlive(cfg)
	t.Logf("%d bytes for each real server", each)
	if each > 200 {
		t.Errorf("%d bytes for each real server, want at most 200", each)
	}
}

func BenchmarkReloadOfOneAmongFortyThousand(b *testing.B) {
	p := lvs.New()
	t := newBench(&testing.T{})
	t.p = p
	t.start(pools(40000))
	other := pools(40000)
	other.VirtualServers[17].Reals[500].Weight = 3
	configs := [2]lvs.Config{other, pools(40000)}
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if got := t.commit(configs[i%2]); len(got[0].(lvs.Kernel).Ops) != 1 {
			b.Fatal(got)
		}
	}
}

func BenchmarkFailureInAPoolOfTenThousand(b *testing.B) {
	cfg := pools(1000)
	for i := 1; i < 10; i++ {
		cfg.VirtualServers[0].Reals = append(cfg.VirtualServers[0].Reals, pools(1000 * (i + 1)).VirtualServers[i].Reals...)
	}
	t := newBench(&testing.T{})
	t.start(cfg)
	id := cfg.VirtualServers[0].Reals[7777].Checkers[0].ID
	b.ReportAllocs()
	for up := false; b.Loop(); up = !up {
		if got := t.step(lvs.CheckerChanged{ID: id, Up: up}); len(got) != 2 {
			b.Fatal(got)
		}
	}
}

func BenchmarkComparingFortyThousandWithTheKernel(b *testing.B) {
	t := newBench(&testing.T{})
	actions := t.start(pools(40000))
	k := &lvs.Table{}
	at := map[lvs.Key]int{}
	for _, op := range actions[0].(lvs.Kernel).Ops {
		if op.Kind == lvs.OpNewService {
			at[op.Service.Key] = len(k.Entries)
			k.Entries = append(k.Entries, lvs.Entry{Service: *op.Service})
			continue
		}
		e := &k.Entries[at[op.Service.Key]]
		e.Dests = append(e.Dests, op.Dest)
	}
	b.ReportAllocs()
	for b.Loop() {
		if got := t.step(lvs.KernelTable{Table: k, Drift: true}); got != nil {
			b.Fatal(render(got))
		}
	}
}
