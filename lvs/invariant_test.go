package lvs_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/keepmesh/keepmesh/lvs"
)

// drawConfig draws up to three virtual servers, which may share services and
// real servers, and whose sorry server may be a real server too.
func drawConfig(t *rapid.T) lvs.Config {
	var cfg lvs.Config
	for n := range rapid.IntRange(1, 3).Draw(t, "virtual servers") {
		vs := drawServer(t)
		vs.ID = fmt.Sprintf("vs%d", n)
		for i := range vs.Reals {
			r := &vs.Reals[i]
			r.Port = rapid.Uint16Range(80, 81).Draw(t, "port")
			r.Forward.Method = rapid.SampledFrom([]lvs.Method{lvs.NAT, lvs.DR}).Draw(t, "method")
			for k := range r.Checkers {
				r.Checkers[k].ID = vs.ID + " " + r.Checkers[k].ID
			}
		}
		vs.Grouped = rapid.Bool().Draw(t, "grouped")
		vs.Scheduler = rapid.SampledFrom([]string{"rr", "wlc", "sh", "dh"}).Draw(t, "scheduler")
		vs.Targets = nil
		ports := rapid.SliceOfNDistinct(rapid.Uint16Range(80, 83), 1, 3, rapid.ID).Draw(t, "services")
		for _, port := range ports {
			vs.Targets = append(vs.Targets, lvs.Target{First: addr("10.0.0.1"), Port: port})
		}
		if vs.Sorry != nil && rapid.Bool().Draw(t, "twin") {
			vs.Sorry.Addr, vs.Sorry.Port = vs.Reals[0].Addr, vs.Reals[0].Port
		}
		cfg.VirtualServers = append(cfg.VirtualServers, vs)
	}
	return cfg
}

// table returns the model's content as the kernel would: in another order and with the kernel's own
// flags.
func (k kernel) table(t *rapid.T) *lvs.Table {
	out := &lvs.Table{}
	for _, e := range k {
		copied := *e
		copied.Flags |= 2
		copied.Dests = slices.Clone(e.Dests)
		slices.Reverse(copied.Dests)
		out.Entries = append(out.Entries, copied)
	}
	return out
}

// After any sequence of events, each operation is valid for the table that the earlier ones
// produced, and a comparison with the kernel finds nothing to do.
func TestKernelAlwaysMatchesTheDesiredTable(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		w := &watched{p: lvs.New(), k: kernel{}, now: time.Unix(1000, 0)}
		var cfg lvs.Config
		commit := func() {
			cfg = drawConfig(t)
			plan, err := w.p.Prepare(cfg)
			if err != nil {
				t.Skip(err) // a real server twice
			}
			w.take(t, w.p.Commit(w.now, plan))
		}
		commit()
		w.step(t, lvs.Start{})
		settled := func(after string) {
			t.Helper()
			for _, a := range w.p.Step(w.now, lvs.KernelTable{Table: w.k.table(t), Drift: true}) {
				t.Fatalf("after %s an action remains: %v", after, a)
			}
			for _, v := range w.p.Status() {
				var sum, open int64
				for _, r := range v.Reals {
					if r.Alive != (r.Failed == 0) {
						t.Fatalf("after %s, %s: alive %v with %v down", after, r.Config.ID(), r.Alive, r.Failed)
					}
					if r.Alive {
						sum += int64(r.Current)
						if !r.Draining {
							open += int64(r.Current)
						}
					}
				}
				if open == 0 {
					sum = 0
				}
				if sum != v.LiveWeight {
					t.Fatalf("after %s, %s: weight %d, its servers have %d", after, v.Config.ID, v.LiveWeight, sum)
				}
				if v.QuorumUp && (sum == 0 || sum < int64(v.Quorum-v.Hysteresis)) || !v.QuorumUp && sum >= int64(v.Quorum+v.Hysteresis) {
					t.Fatalf("after %s, %s: quorum %v with weight %d of %d, hysteresis %d", after, v.Config.ID, v.QuorumUp, sum, v.Quorum, v.Hysteresis)
				}
				if v.SorryActive != (v.Config.Sorry != nil && !v.QuorumUp) {
					t.Fatalf("after %s, %s: sorry server %v, quorum %v", after, v.Config.ID, v.SorryActive, v.QuorumUp)
				}
			}
		}
		settled("the start")
		for range rapid.IntRange(0, 30).Draw(t, "events") {
			vs := rapid.SampledFrom(cfg.VirtualServers).Draw(t, "vs")
			real := rapid.SampledFrom(vs.Reals).Draw(t, "real")
			switch kind := rapid.IntRange(0, 9).Draw(t, "kind"); {
			case kind == 0:
				commit()
				settled("a reload")
			case kind == 1:
				ev := lvs.Drain{Real: real.ID(), On: rapid.Bool().Draw(t, "on")}
				if rapid.Bool().Draw(t, "in one") {
					ev.VS = vs.ID
				}
				w.step(t, ev)
				settled(fmt.Sprintf("%+v", ev))
			case len(real.Checkers) > 0:
				ev := lvs.CheckerChanged{ID: rapid.SampledFrom(real.Checkers).Draw(t, "checker").ID, Up: rapid.Bool().Draw(t, "up")}
				ev.Weight.Kind = rapid.SampledFrom([]lvs.WeightKind{lvs.WeightKeep, lvs.WeightReset, lvs.WeightSet, lvs.WeightAdd}).Draw(t, "kind of weight")
				ev.Weight.N = rapid.Int64Range(-3, 3).Draw(t, "weight")
				w.step(t, ev)
				settled(fmt.Sprintf("%+v", ev))
			}
		}
		w.step(t, lvs.Stop{})
		if len(w.k) != 0 {
			t.Fatalf("left after the stop: %v", w.k.shown())
		}
	})
}

// Real servers with the same address and different ports are distinct.
func TestRealServersDifferByPort(t *testing.T) {
	b := newBench(t)
	cfg := web()
	cfg.VirtualServers[0].Reals[1].Addr = cfg.VirtualServers[0].Reals[0].Addr
	cfg.VirtualServers[0].Reals[1].Port = 8081
	b.start(cfg)
	b.expect(b.down("b"), "-d -t 10.0.0.1:80 -r 192.0.2.1:8081", "RS 192.0.2.1:8081 DOWN (checker)")
	b.expect(b.step(lvs.Drain{Real: netip.MustParseAddrPort("192.0.2.1:8080"), On: true}), setA+"0", "VS web DOWN 1-0=1 > 0 (drain)")
}
