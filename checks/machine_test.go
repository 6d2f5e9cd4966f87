package checks

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const second = Instant(time.Second)

func machine() *Machine { return New(rand.New(rand.NewPCG(1, 2))) }

// bench drives a machine with one checker through a list of results and records a trace. Each check
// takes 100 ms.
type bench struct {
	t     *testing.T
	m     *Machine
	now   Instant
	trace strings.Builder
}

func newBench(t *testing.T, cfgs ...Config) *bench {
	b := &bench{t: t, m: machine()}
	b.commit(cfgs...)
	return b
}

func (b *bench) commit(cfgs ...Config) []Number {
	b.t.Helper()
	p, err := b.m.Prepare(cfgs)
	if err != nil {
		b.t.Fatal(err)
	}
	b.m.Commit(b.now, p)
	return p.Numbers
}

func (b *bench) step(ev Event) (starts []Start) {
	for _, a := range b.m.Step(b.now, ev) {
		b.print(a)
		if s, ok := a.(*Start); ok {
			starts = append(starts, *s)
		}
	}
	return starts
}

func (b *bench) print(a Action) {
	fmt.Fprintf(&b.trace, "%5.1f ", float64(b.now)/float64(second))
	switch a := a.(type) {
	case *Start:
		fmt.Fprintf(&b.trace, "start %d\n", a.Part)
	case *Failed:
		fmt.Fprintf(&b.trace, "failed %d/%d %s\n", a.Attempt, a.Of, a.Reason)
	case *Blind:
		fmt.Fprintf(&b.trace, "blind %v %s\n", a.On, a.Reason)
	case *Changed:
		word := map[bool]string{false: "down", true: "up"}
		fmt.Fprintf(&b.trace, "%s->%s", word[a.Was], word[a.Up])
		if a.First {
			b.trace.WriteString(" first")
		}
		if a.Quiet {
			b.trace.WriteString(" quiet")
		}
		if a.Weight != (Weight{}) {
			fmt.Fprintf(&b.trace, " weight %d", a.Weight.Value)
		}
		fmt.Fprintf(&b.trace, " after %d\n", a.Attempts)
	}
}

// play finishes the next checks with these results: "+" is a success, "-" a failure and "?" a
// skipped check.
func (b *bench) play(results string) {
	b.t.Helper()
	for _, r := range results {
		due, ok := b.m.Deadline()
		if !ok {
			b.t.Fatalf("no deadline before result %c; trace:\n%s", r, b.trace.String())
		}
		b.now = max(b.now, due)
		starts := b.step(&Tick{})
		if len(starts) != 1 {
			b.t.Fatalf("%d checks started at %v", len(starts), b.now)
		}
		b.now += second / 10
		s := starts[0]
		switch r {
		case '+':
			b.step(&Finished{s.Checker, s.Run, Result{OK: true}})
		case '-':
			b.step(&Finished{s.Checker, s.Run, Result{Reason: "refused"}})
		case '?':
			b.step(&Skipped{Checker: s.Checker, Run: s.Run, Reason: "no such source"})
		}
	}
}

func (b *bench) want(trace string) {
	b.t.Helper()
	got := strings.TrimSpace(dedent(b.trace.String()))
	if diff := cmp.Diff(strings.TrimSpace(dedent(trace)), got); diff != "" {
		b.t.Errorf("trace (-want +got):\n%s", diff)
	}
}

func dedent(s string) string {
	var out []string
	for line := range strings.Lines(s) {
		out = append(out, strings.TrimSpace(line))
	}
	return strings.Join(out, "\n")
}

func tcp() Config {
	return Config{
		ID: "a", Kind: TCP, DelayLoop: 10 * time.Second, DelayBeforeRetry: 2 * time.Second, Retry: 2,
	}
}

func TestFirstFailureIsEnough(t *testing.T) {
	b := newBench(t, tcp())
	b.play("--+")
	b.want(`
		1.0 start 0
		1.1 failed 1/1 refused
		1.1 up->down first after 1
		11.1 start 0
		21.2 start 0
		21.3 down->up after 0`)
}

func TestFirstSuccessIsReported(t *testing.T) {
	b := newBench(t, tcp())
	b.play("++")
	b.want(`
		1.0 start 0
		1.1 up->up first after 0
		11.1 start 0`)
}

func TestRetriesAreSpacedByDelayBeforeRetry(t *testing.T) {
	b := newBench(t, tcp())
	b.play("+---")
	b.want(`
		1.0 start 0
		1.1 up->up first after 0
		11.1 start 0
		11.2 failed 1/3 refused
		13.2 start 0
		13.3 failed 2/3 refused
		15.3 start 0
		15.4 failed 3/3 refused
		15.4 up->down after 3`)
}

func TestSuccessResetsTheRetryCount(t *testing.T) {
	b := newBench(t, tcp())
	b.play("+-+-+")
	if s, _ := b.m.State(0); !s.Up || s.Attempt != 0 {
		t.Errorf("state after single failures: %+v", s)
	}
	if strings.Contains(b.trace.String(), "down") {
		t.Errorf("single failures brought it down:\n%s", b.trace.String())
	}
}

func TestAlphaIsDownUntilTheFirstSuccess(t *testing.T) {
	c := tcp()
	c.Alpha = true
	b := newBench(t, c)
	if s, _ := b.m.State(0); s.Up || s.HasRun {
		t.Errorf("before the first check: %+v", s)
	}
	b.play("-+")
	b.want(`
		1.0 start 0
		1.1 failed 1/1 refused
		1.1 down->down first after 1
		11.1 start 0
		11.2 down->up after 0`)
}

func TestWarmupSpreadsTheFirstChecks(t *testing.T) {
	cfgs := make([]Config, 2000)
	for i := range cfgs {
		cfgs[i] = tcp()
		cfgs[i].ID = fmt.Sprint(i)
		cfgs[i].Warmup = 10 * time.Second
	}
	b := newBench(t, cfgs...)
	buckets := map[int]int{}
	for {
		due, ok := b.m.Deadline()
		if !ok {
			break
		}
		buckets[int((due-second)/second)] += len(b.m.Step(due, &Tick{}))
	}
	for i := range 10 {
		if buckets[i] < 120 || buckets[i] > 280 {
			t.Errorf("%d first checks in second %d after the bootstrap delay, want about 200", buckets[i], i)
		}
	}
	if len(buckets) != 10 {
		t.Errorf("first checks in seconds %v, want 0 to 9", buckets)
	}
}

func TestMiscDelaysCountFromTheStart(t *testing.T) {
	c := tcp()
	c.Kind, c.Retry = Misc, 1
	b := newBench(t, c)
	b.play("+--+")
	b.want(`
		1.0 start 0
		1.1 up->up first after 0
		11.0 start 0
		11.1 failed 1/2 refused
		13.0 start 0
		13.1 failed 2/2 refused
		13.1 up->down after 2
		23.0 start 0
		23.1 down->up after 0`)
}

func TestTimeOfAShortScriptIsNotTakenOffTheDelay(t *testing.T) {
	c := tcp()
	c.Kind = Misc
	b := newBench(t, c)
	b.now = 1 * second
	s := b.step(&Tick{})[0]
	b.now += second / 100
	b.step(&Finished{s.Checker, s.Run, Result{OK: true}})
	if due, _ := b.m.Deadline(); due != 11*second {
		t.Errorf("next check at %v, want %v", due, 11*second)
	}
}

func TestNextCheckStartsAtOnceAfterALongScript(t *testing.T) {
	c := tcp()
	c.Kind = Misc
	b := newBench(t, c)
	b.now = 1 * second
	s := b.step(&Tick{})[0]
	b.now = 30 * second
	b.step(&Finished{s.Checker, s.Run, Result{OK: true}})
	if due, _ := b.m.Deadline(); due != b.now {
		t.Errorf("next check at %v, want now (%v)", due, b.now)
	}
}

func TestSMTPIsRetriedWhileDown(t *testing.T) {
	c := tcp()
	c.Kind, c.Retry = SMTP, 1
	b := newBench(t, c)
	b.play("----+")
	b.want(`
		1.0 start 0
		1.1 failed 1/2 refused
		3.1 start 0
		3.2 failed 2/2 refused
		3.2 up->down first after 2
		13.2 start 0
		15.3 start 0
		25.4 start 0
		25.5 down->up after 0`)
}

func TestWeightFollowsTheScript(t *testing.T) {
	c := tcp()
	c.Kind, c.Retry = Misc, 0
	b := newBench(t, c)
	for _, r := range []Result{
		{OK: true},
		{OK: true, Weight: Weight{WeightSet, 8}},
		{OK: true, Weight: Weight{WeightSet, 8}},
		{Reason: "exit 1", Weight: Weight{WeightSet, 9}},
		{OK: true, Weight: Weight{WeightSet, 8}},
		{OK: true},
	} {
		b.now, _ = b.m.Deadline()
		s := b.step(&Tick{})[0]
		b.step(&Finished{s.Checker, s.Run, r})
	}
	b.want(`
		1.0 start 0
		1.0 up->up first after 0
		11.0 start 0
		11.0 up->up weight 8 after 0
		21.0 start 0
		31.0 start 0
		31.0 failed 1/1 exit 1
		31.0 up->down after 1
		41.0 start 0
		41.0 down->up weight 8 after 0
		51.0 start 0
		51.0 up->up after 0`)
}

func TestSkippedCheckDoesNotCountForTheTarget(t *testing.T) {
	b := newBench(t, tcp())
	b.play("+-??-")
	b.want(`
		1.0 start 0
		1.1 up->up first after 0
		11.1 start 0
		11.2 failed 1/3 refused
		13.2 start 0
		13.3 blind true no such source
		23.3 start 0
		33.4 start 0
		33.5 blind false
		33.5 failed 2/3 refused`)
	if s, _ := b.m.State(0); s.Running {
		t.Error("a skipped check is still running")
	}
}

func TestSuspendedCheckerKeepsItsState(t *testing.T) {
	b := newBench(t, tcp())
	b.play("+")
	b.step(&Suspend{0, true})
	for range 3 {
		b.now, _ = b.m.Deadline()
		if starts := b.step(&Tick{}); len(starts) != 0 {
			t.Fatalf("suspended, yet started at %v", b.now)
		}
	}
	if s, _ := b.m.State(0); !s.Up || !s.Suspended {
		t.Errorf("state while suspended: %+v", s)
	}
	b.step(&Suspend{0, false})
	b.play("+")
	b.want(`
		1.0 start 0
		1.1 up->up first after 0
		41.1 start 0`)
}

func TestResultOfAnotherRunIsIgnored(t *testing.T) {
	b := newBench(t, tcp())
	b.play("+")
	b.trace.Reset()
	b.step(&Finished{0, 1, Result{Reason: "late"}})
	b.step(&Finished{0, 7, Result{Reason: "never asked"}})
	b.step(&Finished{99, 1, Result{Reason: "nobody"}})
	b.step(&Finished{-1, 1, Result{Reason: "nobody"}})
	b.step(&Skipped{Run: 1, Reason: "late"})
	b.step(&External{0, Result{Reason: "not mine"}})
	b.want("")
	if s, _ := b.m.State(0); s.Reason != "" {
		t.Errorf("a stray result changed the reason: %+v", s)
	}
}

func TestFileAndBFDAreFedFromOutside(t *testing.T) {
	b := newBench(t,
		Config{ID: "file", Kind: File, Alpha: true},
		Config{ID: "bfd", Kind: BFD, Alpha: true})
	if _, any := b.m.Deadline(); any {
		t.Error("an externally fed checker has a deadline")
	}
	weighs := func(n int32) Result { return Result{OK: true, Weight: Weight{Mode: WeightAdd, Value: n}} }
	b.step(&External{0, weighs(-6)})
	b.step(&External{0, weighs(-6)})
	b.step(&External{0, Result{Reason: "file"}})
	b.step(&External{0, weighs(2)})
	b.step(&External{1, Result{Reason: "session down"}})
	b.step(&External{1, Result{OK: true, Reason: "session up"}})
	b.want(`
		0.0 up->up first weight -6 after 0
		0.0 up->down after 1
		0.0 down->up weight 2 after 0
		0.0 down->down first after 1
		0.0 down->up after 0`)
}

// After a process stall, or a start without warm-up, thousands of checks are due at once, and
// starting them takes a while. Each check must be due again one delay_loop after its own start, not
// after the end of the burst.
func TestBurstOfChecksSpreadsOut(t *testing.T) {
	cfgs := make([]Config, 3000)
	for i := range cfgs {
		cfgs[i] = tcp()
		cfgs[i].ID, cfgs[i].DelayLoop = fmt.Sprint(i), time.Second
	}
	b := newBench(t, cfgs...)
	const effort = 50 * time.Microsecond // the time to start one check
	last := map[Number]Instant{}
	var latest time.Duration
	for b.now < 5*second {
		due, _ := b.m.Deadline()
		b.now = max(b.now, due)
		starts := b.step(&Tick{})
		for _, s := range starts {
			b.now = b.now.Add(effort)
			if at, ok := last[s.Checker]; ok {
				latest = max(latest, time.Duration(b.now-at)-time.Second)
			}
			last[s.Checker] = b.now
		}
		for _, s := range starts {
			b.step(&Finished{s.Checker, s.Run, Result{OK: true}})
		}
	}
	if all := time.Duration(len(cfgs)) * effort; len(last) != len(cfgs) || latest > all/10 {
		t.Errorf("%d checks ran, and the worst was %s late; the whole burst takes %s", len(last), latest, all)
	}
}
