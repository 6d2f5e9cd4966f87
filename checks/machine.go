package checks

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/keepmesh/keepmesh/checks/internal/due"
)

// bootstrap is keepalived's delay before the first check, without the warm-up.
const bootstrap = time.Second

type flags uint16

const (
	used flags = 1 << iota
	up
	ran
	running
	suspended
	logAll
	fast
	failedPart // HTTP: the URL at part is known to fail
	skipped    // the last check could not be made
	fresh      // a check has ended since it was last suspended or skipped
	blind      // Blind has been reported
)

// checker is kept small: there may be tens of thousands.
type checker struct {
	id      string
	reason  string
	print   uint64
	delay   time.Duration // delay_loop
	again   time.Duration // delay_before_retry
	began   Instant       // start of the running or last check
	checked Instant
	since   Instant
	weight  Weight
	run     uint32
	retry   uint32
	attempt uint32
	parts   uint16
	part    uint16
	exit    uint8 // the last Result.ExitCode
	kind    Kind
	flags   flags
}

func (c *checker) has(f flags) bool { return c.flags&f != 0 }

func (c *checker) set(f flags, on bool) {
	if on {
		c.flags |= f
	} else {
		c.flags &^= f
	}
}

// Machine schedules the checks and decides from their results when a checker is up or down. It does
// no I/O and is not safe for concurrent use.
type Machine struct {
	random   *rand.Rand
	checkers []checker // by Number
	free     []Number
	due      due.Queue[Number, Instant]
	actions  []Action
	slack    time.Duration // how late a check may be, to be served with its neighbours
}

// Waking the process costs more than a check does, so with many checks those due within 10 ms are
// batched.
const (
	latest    = 10 * time.Millisecond
	fewChecks = 200 // up to this many checks a second, none is delayed
	crowd     = 128 // maximum number of checks that one Tick starts
)

// New makes a machine without checkers. Warm-ups are drawn from random.
func New(random *rand.Rand) *Machine { return &Machine{random: random} }

// Plan is a validated configuration that has not been committed yet.
type Plan struct {
	Numbers []Number // of the checkers, in the order of the configs

	configs []Config
	size    int // of the table, with the new numbers
}

// Prepare validates configs and assigns numbers, without changing the machine. The Plan is valid
// for one Commit, and only until another plan is committed. configs must not be modified until
// then. An error names the checker.
func (m *Machine) Prepare(configs []Config) (*Plan, error) {
	have := make(map[string]Number, len(m.checkers))
	for n := range m.checkers {
		if c := &m.checkers[n]; c.has(used) {
			have[c.id] = Number(n)
		}
	}
	p := &Plan{Numbers: make([]Number, len(configs)), configs: configs, size: len(m.checkers)}
	seen := make(map[string]struct{}, len(configs))
	free := len(m.free)
	for i := range configs {
		c := &configs[i]
		if err := c.validate(); err != nil {
			return nil, err
		}
		if _, twice := seen[c.ID]; twice {
			return nil, fmt.Errorf("checker %s is configured twice", c.ID)
		}
		seen[c.ID] = struct{}{}
		n, ok := have[c.ID]
		switch {
		case ok && m.checkers[n].print == c.Print && m.checkers[n].kind == c.Kind:
		case free > 0:
			free--
			n = m.free[free]
		default:
			n = Number(p.size)
			p.size++
		}
		p.Numbers[i] = n
	}
	return p, nil
}

// Commit applies a plan and schedules the first check of new checkers. Removed checkers are dropped
// silently, and the results of their running checks are ignored. Commit returns no actions; the
// caller must reread Deadline.
func (m *Machine) Commit(now Instant, p *Plan) {
	keep := make([]bool, p.size)
	for _, n := range p.Numbers {
		keep[n] = true
	}
	for n := range m.checkers {
		if m.checkers[n].has(used) && !keep[n] {
			m.due.Remove(Number(n))
			// Keep the run number, so that a late result of the old checker is not credited to the
			// next one with this number.
			m.checkers[n] = checker{run: m.checkers[n].run}
		}
	}
	m.checkers = append(m.checkers, make([]checker, p.size-len(m.checkers))...)
	for i, n := range p.Numbers {
		if m.checkers[n].has(used) {
			m.update(n, &p.configs[i])
		} else {
			m.add(now, n, &p.configs[i])
		}
	}
	m.free = m.free[:0]
	rate := 0.0
	for n := range m.checkers {
		switch c := &m.checkers[n]; {
		case !c.has(used):
			m.free = append(m.free, Number(n))
		case !c.kind.fed():
			rate += 1 / c.delay.Seconds()
		}
	}
	if m.slack = 0; rate >= fewChecks {
		m.slack = latest
	}
	p.configs = nil
}

func (m *Machine) add(now Instant, n Number, cfg *Config) {
	c := &m.checkers[n]
	c.id, c.print, c.kind, c.since = cfg.ID, cfg.Print, cfg.Kind, now
	c.set(used, true)
	c.set(up, !cfg.Alpha || cfg.Kind == File) // a file can be read at once
	c.set(suspended, cfg.Suspended)
	c.configure(cfg)
	if c.kind.fed() {
		return
	}
	// One failure is enough at first, but for SMTP, which begins a series anew
	// with each round.
	if c.kind != SMTP {
		c.attempt = c.retry
	}
	var warmup time.Duration
	if cfg.Warmup > 0 {
		warmup = time.Duration(m.random.Int64N(int64(cfg.Warmup)))
	}
	m.due.Set(n, now.Add(bootstrap+warmup))
}

// Inherit gives a checker that has not run the last result of a predecessor. Its first check then
// counts like any later one: a failure is retried, and an unchanged result is not reported.
func (m *Machine) Inherit(n Number, isUp bool, weight Weight, reason string) {
	c := m.find(n)
	if c == nil || c.has(ran) {
		return
	}
	c.set(ran, true)
	c.set(up, isUp)
	c.weight, c.reason = weight, reason
	if isUp {
		c.attempt = 0
	}
}

// update gives an existing checker its new schedule, which applies from the next deadline. A
// deadline that is now too far away is moved closer.
func (m *Machine) update(n Number, cfg *Config) {
	c := &m.checkers[n]
	slower := cfg.DelayLoop >= c.delay
	c.configure(cfg)
	if c.kind.fed() {
		return
	}
	c.attempt = min(c.attempt, c.retry) // a series that had enough by the new count needs one more
	if latest := c.checked.Add(c.delay); !slower && c.has(ran) && m.due.Has(n) && m.due.At(n) > latest {
		m.due.Set(n, latest)
	}
}

func (c *checker) configure(cfg *Config) {
	c.delay, c.again = cfg.DelayLoop, cfg.DelayBeforeRetry
	c.retry = uint32(cfg.Retry)
	c.parts = uint16(max(cfg.Parts, 1))
	if c.part >= c.parts {
		c.part = 0
		c.set(failedPart, false)
	}
	c.set(logAll, cfg.LogAll)
	c.set(fast, cfg.FastRecovery)
}

// State returns a snapshot of a checker, or false if it is not configured.
func (m *Machine) State(n Number) (State, bool) {
	c := m.find(n)
	if c == nil {
		return State{}, false
	}
	s := State{
		ID: c.id, Up: c.has(up), HasRun: c.has(ran),
		Suspended: c.has(suspended), Skipped: c.has(skipped), Fresh: c.has(fresh), Running: c.has(running),
		Weight: c.weight, Reason: c.reason, ExitCode: c.exit, Since: c.since, Checked: c.checked,
		Retry: int(c.retry), RetryDelay: c.again, Delay: c.delay,
	}
	if m.due.Has(n) {
		s.Next = m.due.At(n)
	}
	if c.has(failedPart) {
		s.FailedPart = int(c.part) + 1
	}
	if c.has(ran) { // before the first run it only says that one is enough
		s.Attempt = int(c.attempt)
	}
	return s, true
}
