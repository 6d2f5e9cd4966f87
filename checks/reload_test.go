package checks

import (
	"fmt"
	"math/rand/v2"
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestReloadKeepsWhatIsUnchanged(t *testing.T) {
	other := tcp()
	other.ID = "b"
	b := newBench(t, tcp())
	b.play("-")
	due, _ := b.m.Deadline()
	numbers := b.commit(other, tcp())
	if numbers[1] != 0 || numbers[0] != 1 {
		t.Errorf("numbers %v, want the old one kept and a new one for the newcomer", numbers)
	}
	s, _ := b.m.State(0)
	if s.Up || !s.HasRun || s.Reason != "refused" {
		t.Errorf("the unchanged checker lost its state: %+v", s)
	}
	if got := b.m.due.At(0); got != due {
		t.Errorf("its next check moved from %v to %v", due, got)
	}
}

func TestReloadKeepsTheRunningCheck(t *testing.T) {
	b := newBench(t, tcp())
	b.now = second
	s := b.step(&Tick{})[0]
	b.commit(tcp())
	b.step(&Finished{s.Checker, s.Run, Result{OK: true}})
	if st, _ := b.m.State(0); !st.HasRun || st.Running {
		t.Errorf("the result of a check started before the reload was lost: %+v", st)
	}
}

func TestChangedFingerprintResetsTheChecker(t *testing.T) {
	b := newBench(t, tcp())
	b.play("-")
	c := tcp()
	c.Print = 7
	numbers := b.commit(c)
	if s, _ := b.m.State(numbers[0]); !s.Up || s.HasRun {
		t.Errorf("a changed check kept its state: %+v", s)
	}
	if _, ok := b.m.State(0); ok && numbers[0] != 0 {
		t.Error("the old check is still there")
	}
}

func TestReusedNumberIgnoresOldResults(t *testing.T) {
	b := newBench(t, tcp())
	b.now = second
	s := b.step(&Tick{})[0]
	b.commit() // remove all checkers while a check is running
	if _, any := b.m.Deadline(); any {
		t.Error("a deadline without checkers")
	}
	c := tcp()
	c.ID = "new"
	if n := b.commit(c); n[0] != 0 {
		t.Errorf("number %d, want the free 0", n[0])
	}
	b.step(&Finished{s.Checker, s.Run, Result{Reason: "of the old one"}})
	if st, _ := b.m.State(0); st.HasRun {
		t.Errorf("the result of a removed checker counted for its successor: %+v", st)
	}
	b.now = 2 * second
	next := b.step(&Tick{})
	if len(next) != 1 || next[0].Run == s.Run {
		t.Errorf("started %+v, want one check with a run other than %d", next, s.Run)
	}
}

func TestShorterDelayLoopAppliesAtOnce(t *testing.T) {
	c := tcp()
	c.DelayLoop = time.Hour
	b := newBench(t, c)
	b.play("+")
	b.commit(tcp())
	if due, _ := b.m.Deadline(); due != b.now+10*second {
		t.Errorf("next check %v after the last, want 10s", time.Duration(due-b.now))
	}
}

func TestFewerRetriesCountFromTheNextFailure(t *testing.T) {
	b := newBench(t, tcp())
	b.play("+--")
	c := tcp()
	c.Retry = 1
	b.commit(c)
	b.play("-")
	if s, _ := b.m.State(0); s.Up {
		t.Errorf("still up after 3 failures with retry 1: %+v", s)
	}
}

func TestBadConfigIsRefused(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"no ID":               func(c *Config) { c.ID = "" },
		"delay_loop":          func(c *Config) { c.DelayLoop = 0 },
		"a delay is negative": func(c *Config) { c.Warmup = -1 },
		"retry -1":            func(c *Config) { c.Retry = -1 },
		"one part":            func(c *Config) { c.Parts = 2 },
		"unknown kind":        func(c *Config) { c.Kind = 77 },
		"twice":               func(c *Config) { c.ID = "other" },
	} {
		c, other := tcp(), tcp()
		other.ID = "other"
		change(&c)
		_, err := machine().Prepare([]Config{other, c})
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("error %v, want one with %q", err, name)
		}
	}
}

// Random events never lose a checker, start one twice, or let a deadline pass.
func TestCheckersAreNeverLost(t *testing.T) {
	for seed := range uint64(200) {
		r := rand.New(rand.NewPCG(seed, 0))
		b := &bench{t: t, m: New(r)}
		running := map[Number]uint32{}
		up := map[string]bool{}
		var cfgs []Config
		for range 400 {
			switch r.IntN(12) {
			case 0:
				cfgs = randomConfigs(r)
				b.commit(cfgs...)
				clear(up) // some checkers are new but reuse a name
			case 1:
				b.step(&Suspend{Number(r.IntN(12)), r.IntN(2) == 0})
			case 2, 3, 4:
				if due, ok := b.m.Deadline(); ok {
					b.now = max(b.now, due)
				}
				for _, s := range b.step(&Tick{}) {
					running[s.Checker] = s.Run
				}
				if due, ok := b.m.Deadline(); ok && due <= b.now {
					t.Fatalf("seed %d: deadline %v is not after %v", seed, due, b.now)
				}
			default:
				b.now += Instant(r.Int64N(int64(time.Second)))
				for n, run := range running {
					delete(running, n)
					res := Result{OK: r.IntN(2) == 0, Reason: "by chance"}
					if r.IntN(8) == 0 {
						b.step(&Skipped{Checker: n, Run: run, Reason: "by chance"})
					} else {
						for _, a := range b.m.Step(b.now, &Finished{n, run, res}) {
							if c, ok := a.(*Changed); ok {
								id := b.m.checkers[n].id
								if was, known := up[id]; known && !c.First && was != c.Was {
									t.Fatalf("seed %d: %s was reported as %v, but the change says it was %v", seed, id, was, c.Was)
								}
								up[id] = c.Up
							}
						}
					}
					break
				}
			}
			b.verify(seed, cfgs)
			if b.t.Failed() {
				return
			}
		}
	}
}

func randomConfigs(r *rand.Rand) []Config {
	var cfgs []Config
	for i := range 12 {
		if r.IntN(3) == 0 {
			continue
		}
		c := tcp()
		c.ID = fmt.Sprint(i)
		c.Kind = Kind(i) % File
		if c.Kind == HTTP || c.Kind == SSL {
			c.Parts = 1 + r.IntN(3)
		}
		c.Retry, c.Alpha = r.IntN(3), i%2 == 0
		c.DelayLoop = time.Duration(1+r.IntN(5)) * time.Second
		cfgs = append(cfgs, c)
	}
	return cfgs
}

func (b *bench) verify(seed uint64, cfgs []Config) {
	count := 0
	for n := range b.m.checkers {
		c := &b.m.checkers[n]
		if !c.has(used) {
			if b.m.due.Has(Number(n)) {
				b.t.Errorf("seed %d: number %d is free and has a deadline", seed, n)
			}
			continue
		}
		count++
		if c.has(running) == b.m.due.Has(Number(n)) {
			b.t.Errorf("seed %d: %s has running=%v, want it either running or scheduled", seed, c.id, c.has(running))
		}
	}
	if count != len(cfgs) {
		b.t.Errorf("seed %d: %d checkers, want %d", seed, count, len(cfgs))
	}
}

func TestFortyThousandCheckersAreSmall(t *testing.T) {
	cfgs := make([]Config, 40000)
	for i := range cfgs {
		cfgs[i] = tcp()
		cfgs[i].ID = fmt.Sprintf("10.0.0.1:80/10.1.%d.%d:80/TCP_CHECK/0", i>>8, i&255)
		cfgs[i].Warmup = 10 * time.Second
	}
	before := heapInUse()
	m := machine()
	if p, err := m.Prepare(cfgs); err != nil {
		t.Fatal(err)
	} else {
		m.Commit(0, p)
	}
	used := heapInUse() - before
	if each := used / int64(len(cfgs)); each > 160 {
		t.Errorf("%d bytes per checker, want at most 160", each)
	}
	runtime.KeepAlive(m)
	runtime.KeepAlive(cfgs)
}

// With many checkers, checks start in batches: milliseconds late, never early, and without falling
// behind.
func TestManyChecksAreBatched(t *testing.T) {
	cfgs := make([]Config, 2000)
	for i := range cfgs {
		cfgs[i] = tcp()
		cfgs[i].ID = fmt.Sprint(i)
		cfgs[i].DelayLoop, cfgs[i].Warmup = time.Second, time.Second
	}
	m := machine()
	p, err := m.Prepare(cfgs)
	if err != nil {
		t.Fatal(err)
	}
	m.Commit(0, p)
	ideal := make([]Instant, len(cfgs))
	for n := range ideal {
		ideal[n] = m.due.At(Number(n))
	}
	ticks, starts := 0, 0
	now := Instant(0)
	for now < 30*second {
		now, _ = m.Deadline()
		ticks++
		for _, a := range m.Step(now, &Tick{}) {
			s := a.(*Start)
			starts++
			if late := time.Duration(now - ideal[s.Checker]); late < 0 || late > latest {
				t.Fatalf("checker %d is %v late at %v", s.Checker, late, now)
			}
			ideal[s.Checker] += second
		}
		for n := range m.checkers {
			if c := &m.checkers[n]; c.has(running) {
				m.Step(now, &Finished{Number(n), c.run, Result{OK: true}})
			}
		}
	}
	if starts < 57000 || ticks > starts/5 {
		t.Errorf("%d checks in %d ticks", starts, ticks)
	}
}

func heapInUse() int64 {
	runtime.GC()
	runtime.GC()
	var s runtime.MemStats
	runtime.ReadMemStats(&s)
	return int64(s.HeapAlloc)
}

func BenchmarkCheck(b *testing.B) {
	m := machine()
	cfgs := make([]Config, 5000)
	for i := range cfgs {
		cfgs[i] = tcp()
		cfgs[i].ID = fmt.Sprint(i)
		cfgs[i].Warmup = 10 * time.Second
	}
	p, err := m.Prepare(cfgs)
	if err != nil {
		b.Fatal(err)
	}
	m.Commit(0, p)
	b.ReportAllocs()
	for range b.N {
		due, _ := m.Deadline()
		for _, a := range m.Step(due, &Tick{}) {
			s := a.(*Start)
			m.Step(due, &Finished{s.Checker, s.Run, Result{OK: true}})
			break
		}
	}
}
