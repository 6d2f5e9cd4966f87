package track

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/internal/script"
	"github.com/keepmesh/keepmesh/internal/util/timerfd"
)

// ScriptConfig is one tracked vrrp_script.
type ScriptConfig struct {
	ID       string                // its name, unique among the scripts
	Command  script.Command        // resolved
	URL      *probe.EndpointConfig // a built-in check, which replaces Command
	Interval time.Duration         // between two starts; below 1 ms it is 1 s
	Timeout  time.Duration         // of a run; 0 means Interval
	// Rise and Fall are the successes and failures in a row that change the
	// state; below 1 they are 1.
	Rise, Fall  int
	InitFail    bool // the keyword init_fail, see NewScript
	PrimaryOnly bool // the keyword primary_only, which only Details reports
	StopsDaemon bool // likewise; see config.Script
}

// ScriptDetails is what status shows of a script besides its state.
type ScriptDetails struct {
	PrimaryOnly bool
	StopsDaemon bool
	Output      string    // the last line of the last failed run; empty while the script is up
	Since       time.Time // of the last transition; zero before the first result
	Runs        Runs
	Result      string // of the last run, such as "exit 1"
}

// Runs says which results a script has had since it was added or changed.
type Runs struct{ Passed, Failed bool }

// Tracker runs vrrp_scripts. See the package comment.
type Tracker struct {
	exec *script.Executor
	log  *slog.Logger
	emit func(id string, up bool, cause string)
	*outbox

	mu      sync.Mutex
	closed  bool
	scripts map[string]*tracked
	defers  Deferrer
	failing func(id string, on bool) // see OnFailing; may be nil
}

// tracked is one script. The Tracker's mutex guards it. Once it is removed or replaced, gone is
// set, and its timer and results are ignored.
type tracked struct {
	cfg     ScriptConfig
	machine Script
	due     time.Time
	began   time.Time // of the last run
	timer   *time.Timer
	run     *script.Run // nil while none runs
	gone    bool
	last    string    // the last result
	output  string    // the last line of the last failed run
	since   time.Time // of the last transition
	runs    Runs
	skipped int
	failing bool // it is up, and its last run has failed
	overran bool // the current run's overrun has been logged

	url      *urlCheck // nil for a script
	reported report
}

// report is the result that was last emitted.
type report struct {
	text string
	at   time.Time
	gap  time.Duration // until another reason for the same state may be emitted
}

// outcome is the result of one run of a script or a built-in check.
type outcome struct {
	ok, timedOut bool
	text         string // such as "exit 1"
	status       string // the same for keepalived's log line, which has a bare exit code
}

// NewTracker returns a Tracker without scripts. emit receives each transition
// with its cause, such as "exit 1, 2 of 2" or "timed out, first run"; a nil
// log discards.
func NewTracker(exec *script.Executor, log *slog.Logger, emit func(id string, up bool, cause string)) *Tracker {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	return &Tracker{exec: exec, log: log, emit: emit, outbox: newOutbox(), scripts: map[string]*tracked{}, defers: neverDefer}
}

// Apply sets the scripts to run. New and changed ones start at once, and the runs of removed or
// changed ones get SIGTERM. Unchanged ones continue without a new event (see Announce). A changed
// one keeps its state, so that a single failure counts no more after a reload than before. Of two
// with one ID, the first counts.
func (t *Tracker) Apply(cfgs []ScriptConfig) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	next := make(map[string]*tracked, len(cfgs))
	var fresh []*tracked
	for _, cfg := range cfgs {
		if _, twice := next[cfg.ID]; twice {
			continue
		}
		if s := t.scripts[cfg.ID]; s != nil && reflect.DeepEqual(s.cfg, cfg) {
			next[cfg.ID] = s
			continue
		}
		s := &tracked{cfg: cfg, machine: NewScript(cfg.Rise, cfg.Fall, cfg.InitFail), due: time.Now()}
		if cfg.URL != nil {
			s.url = newURLCheck(*cfg.URL)
		}
		if old := t.scripts[cfg.ID]; old != nil && old.machine.known {
			s.machine, s.last = old.machine.Under(cfg.Rise, cfg.Fall), old.last
			s.since, s.failing = old.since, old.failing
			s.reported.text = old.reported.text
			if cfg.URL == nil {
				s.output = old.output
			}
		}
		next[cfg.ID] = s
		fresh = append(fresh, s)
	}
	for id, s := range t.scripts {
		if next[id] != s {
			t.retire(s)
			if next[id] == nil {
				t.drop(id)
				t.drop(failingKey(id))
			}
		}
	}
	t.scripts = next
	for _, s := range fresh {
		t.startLocked(s)
	}
}

// retire stops a script for good; the mutex is held.
func (t *Tracker) retire(s *tracked) {
	s.gone = true
	if s.timer != nil {
		s.timer.Stop()
	}
	if s.run != nil {
		s.run.Terminate()
	}
	if s.url != nil {
		s.url.stop()
	}
}

func (cfg ScriptConfig) timeout() time.Duration { return cmp.Or(cfg.Timeout, cfg.interval()) }

func (cfg ScriptConfig) interval() time.Duration {
	if cfg.Interval < time.Millisecond {
		return time.Second
	}
	return cfg.Interval
}

// startLocked starts a run, unless one is under way, and arms the next one.
func (t *Tracker) startLocked(s *tracked) {
	s.due = s.due.Add(s.cfg.interval())
	if now := time.Now(); s.due.Before(now) {
		s.due = now.Add(s.cfg.interval())
	}
	t.scheduleLocked(s)
	if s.url != nil {
		t.startURLLocked(s)
		return
	}
	if s.run != nil {
		s.skipped++
		if !s.overran {
			s.overran = true
			t.log.Warn("script still running at its next interval, run skipped; raise its interval or lower its timeout",
				"script", s.cfg.ID, "interval", s.cfg.interval())
		}
		return
	}
	s.overran = false
	s.began = time.Now()
	cmd := s.cfg.Command
	cmd.Capture = true
	s.run = t.exec.Start(cmd, nil, s.cfg.timeout(), func(r script.Result) { t.finished(s, r) })
}

// scheduleLocked arms the run that is due next.
func (t *Tracker) scheduleLocked(s *tracked) {
	start := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if !s.gone {
			t.startLocked(s)
		}
	}
	switch wait := time.Until(s.due); {
	case s.url == nil || s.cfg.interval() >= frequentBelow:
		s.timer = time.AfterFunc(wait, start)
	case s.url.timer == nil:
		s.url.timer = timerfd.AfterFunc(wait, start)
	default:
		s.url.timer.Reset(wait)
	}
}

func (t *Tracker) finished(s *tracked, r script.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	output := s.run.LastLine()
	s.run = nil
	if s.gone || r.Stopped || errors.Is(r.Err, script.ErrClosed) {
		return
	}
	o := outcome{ok: r.OK(), timedOut: r.TimedOut, text: r.String(), status: r.String()}
	if r == (script.Result{Code: r.Code}) { // it exited by itself
		o.status = strconv.Itoa(r.Code)
	}
	if !o.ok {
		s.output = output
	}
	t.recordLocked(s, o)
}

// recordLocked counts a result, and logs and emits the transition that it causes.
func (t *Tracker) recordLocked(s *tracked, o outcome) {
	_, known := s.machine.State()
	s.runs = Runs{Passed: s.runs.Passed || o.ok, Failed: s.runs.Failed || !o.ok}
	if o.text != s.last {
		t.log.Debug(fmt.Sprintf("Script `%s` now returning %s", plainName(s.cfg.ID), o.status), "before", s.last)
		s.last = o.text
	}
	tr := t.countLocked(s, o)
	if tr == None {
		t.noteFailingLocked(s, o)
		return
	}
	s.failing = false
	t.drop(failingKey(s.cfg.ID))
	s.since = time.Now()
	s.reported = report{text: o.text, at: s.since}
	up, reason := tr == Up, cause(s, o, known)
	word := "failed"
	switch {
	case up:
		word = "succeeded"
	case o.timedOut:
		word = "timed_out"
	}
	t.log.Info(fmt.Sprintf("VRRP_Script(%s) %s", plainName(s.cfg.ID), word), "reason", reason)
	t.put(s.cfg.ID, func() { t.emit(s.cfg.ID, up, reason) }, true)
}

// OnFailing has report called when a script that stays up fails a run, and when it passes one again.
func (t *Tracker) OnFailing(report func(id string, on bool)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.failing = report
}

func (t *Tracker) noteFailingLocked(s *tracked, o outcome) {
	up, _ := s.machine.State()
	failing, report := up && !o.ok, t.failing
	if failing == s.failing || report == nil {
		return
	}
	s.failing = failing
	t.put(failingKey(s.cfg.ID), func() { report(s.cfg.ID, failing) }, true)
}

// failingKey keeps those reports in the outbox apart from the script's transitions.
func failingKey(id string) string { return "failing " + id }

// Details returns the details of each script by its ID.
func (t *Tracker) Details() map[string]ScriptDetails {
	t.mu.Lock()
	defer t.mu.Unlock()
	states := make(map[string]ScriptDetails, len(t.scripts))
	for id, s := range t.scripts {
		state := ScriptDetails{PrimaryOnly: s.cfg.PrimaryOnly, StopsDaemon: s.cfg.StopsDaemon, Since: s.since, Runs: s.runs, Result: s.last}
		if up, _ := s.machine.State(); !up {
			state.Output = s.output
		}
		states[id] = state
	}
	return states
}

// plainName is the name in an ID such as "script:chk".
func plainName(id string) string { return id[strings.IndexByte(id, ':')+1:] }

func cause(s *tracked, o outcome, known bool) string {
	switch {
	case known && o.ok:
		return o.text + inARow(s.machine.rise, "successes")
	case known:
		return o.text + inARow(s.machine.fall, "failures")
	case o.ok && s.machine.r < s.machine.rise:
		return fmt.Sprintf("%s, 1 of %d required successes (init_fail)", o.text, s.machine.rise)
	}
	return o.text + ", first run"
}

// inARow returns a clause such as ", 2 failures in a row", or nothing for a single result.
func inARow(count int, results string) string {
	if count <= 1 {
		return ""
	}
	return fmt.Sprintf(", %d %s in a row", count, results)
}

// Close stops all scripts, with SIGTERM for running ones, and emits nothing afterwards. Closing the
// Executor waits for them.
func (t *Tracker) Close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return
	}
	t.closed = true
	for _, s := range t.scripts {
		t.retire(s)
	}
	t.scripts = nil
	t.outbox.close()
}
