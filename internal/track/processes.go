package track

import (
	"bytes"
	"cmp"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
)

func newProcess(cfg settings.Process) *process {
	p := &process{Process: cfg}
	p.want = p.pattern()
	return p
}

// byName reports whether to match the process's name, of which the kernel keeps 15 bytes, instead
// of its command line.
func (p *process) byName() bool {
	return len(p.Args) == 1 && !p.Full && p.Match == config.ParamNone
}

// good reports whether n processes are a quorum. With quorum_max 0, only none is.
func (p *process) good(n int) bool {
	if p.Max == 0 {
		return n == 0
	}
	return n >= max(p.Quorum, 1) && n <= p.Max
}

// pattern returns the bytes to match against a process's name or its NUL-terminated arguments.
func (p *process) pattern() []byte {
	if p.byName() {
		return []byte(p.Args[0][:min(len(p.Args[0]), 15)])
	}
	var b []byte
	for _, a := range p.Args {
		b = append(append(b, a...), 0)
	}
	if p.Match == config.ParamInitial {
		b = b[:len(b)-1]
	}
	return b
}

// ProcessState is a tracked process as status shows it.
type ProcessState struct {
	ID        string
	Up, Known bool
	Count     int
	Changing  bool // a change is waiting for its delay
}

// process is one tracked process with its pure machine.
type process struct {
	settings.Process
	want      []byte
	up, known bool
	count     int
	changing  bool
	due       time.Time // when the change counts
	deferred  bool      // the change is due, but the Deferrer holds it back
}

func (p *process) matches(name, cmdline []byte) bool {
	switch {
	case p.byName():
		return bytes.Equal(name, p.want)
	case p.Match == config.ParamPartial, p.Match == config.ParamInitial:
		return bytes.HasPrefix(cmdline, p.want)
	}
	return bytes.Equal(cmdline, p.want)
}

// step takes the current number of processes, and reports whether the state has changed. While
// changing is set, call it again at due.
func (p *process) step(now time.Time, count int) (changed bool) {
	p.count = count
	good := p.good(count)
	switch {
	case !p.known:
		p.known, p.up = true, good
		return true
	case good == p.up:
		p.changing = false
		return false
	case !p.changing:
		p.changing = true
		p.due = now.Add(p.TerminateDelay)
		if good {
			p.due = now.Add(p.ForkDelay)
		}
	}
	if now.Before(p.due) {
		return false
	}
	p.changing, p.up = false, good
	return true
}

func (p *process) cause() string {
	switch {
	case p.Max == 0:
		return fmt.Sprintf("%d running, want none", p.count)
	case p.Max < math.MaxInt:
		return fmt.Sprintf("%d running, want %d to %d", p.count, max(p.Quorum, 1), p.Max)
	}
	return fmt.Sprintf("%d running, want %d", p.count, max(p.Quorum, 1))
}

// pollEvery is the interval without the proc connector.
const pollEvery = 500 * time.Millisecond

// restEvery is the polling interval with the proc connector, which makes up for lost events. minGap
// limits the scans of /proc during a storm of forks.
const (
	restEvery = 10 * time.Second
	minGap    = 10 * time.Millisecond
)

// Processes counts tracked processes by scanning /proc. It scans at once when the kernel's proc
// connector reports a start, exit or new name. The connector exists only in the initial network,
// PID and user namespaces. Elsewhere Processes polls, and may miss a process that lives for less
// than one interval.
type Processes struct {
	log  *slog.Logger
	emit func(id string, up bool, cause string)
	wake wakeup.Bell
	quit chan struct{}
	*outbox

	mu     sync.Mutex
	every  time.Duration
	closed bool
	procs  map[string]*process
	census census
	defers Deferrer
	conn   *connector // nil while polling
	buffer int        // the connector's receive buffer, in bytes

	inherited []restart.Process // until the first Apply
}

// NewProcesses returns a Processes that is idle until Apply. With every above 0 it only polls, at
// that interval. With 0 it uses the proc connector, or else polls every 500 ms. emit receives each
// first state and every change.
func NewProcesses(every time.Duration, log *slog.Logger, emit func(id string, up bool, cause string)) *Processes {
	log = cmp.Or(log, slog.New(slog.DiscardHandler))
	connect := every <= 0
	if connect {
		every = pollEvery
	}
	p := &Processes{
		log: log, every: every, census: newCensus("/proc"), procs: map[string]*process{},
		emit: emit, wake: wakeup.New(), quit: make(chan struct{}), outbox: newOutbox(), defers: neverDefer,
	}
	if connect {
		go p.listen()
	}
	go p.poll()
	return p
}

// listen subscribes to the connector, if there is one, and reads it until Close.
func (p *Processes) listen() {
	conn, err := dialConnector()
	if err != nil {
		p.log.Info("polling /proc for tracked processes", "interval", pollEvery, "reason", err)
		return
	}
	p.mu.Lock()
	if p.closed {
		conn.close()
	}
	p.conn, p.every = conn, restEvery
	conn.enlarge(p.buffer)
	p.mu.Unlock()
	p.poke() // catch up on changes before the subscription
	err = conn.read(func(ev procEvent) {
		p.mu.Lock()
		relevant := p.census.note(ev, p.procs)
		p.mu.Unlock()
		if relevant {
			p.poke()
		}
	})
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.log.Warn("the proc connector failed, polling /proc", "err", err)
		p.every = pollEvery
		p.poke()
	}
}

// Enlarge grows the connector's receive buffer to size bytes.
func (p *Processes) Enlarge(size int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.buffer = size
	if p.conn != nil && !p.closed {
		p.conn.enlarge(size)
	}
}

func (p *Processes) poke() { p.wake.Ring() }

// Apply sets the tracked processes. Unchanged ones keep their state. Those without Args, and the
// second of two with one ID, are skipped.
func (p *Processes) Apply(cfgs []settings.Process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := make(map[string]*process, len(cfgs))
	for _, cfg := range cfgs {
		if next[cfg.ID] != nil || len(cfg.Args) == 0 {
			continue
		}
		if old := p.procs[cfg.ID]; old != nil && reflect.DeepEqual(old.Process, cfg) {
			next[cfg.ID] = old
			continue
		}
		next[cfg.ID] = newProcess(cfg)
	}
	for id := range p.procs {
		if next[id] != p.procs[id] {
			p.drop(id)
		}
	}
	p.procs = next
	p.inheritLocked()
	p.poke()
}

// poll is the goroutine that reads /proc.
func (p *Processes) poll() {
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-p.quit:
			return
		case <-p.wake:
			time.Sleep(minGap)
		case <-timer.C:
		}
		if wait, any := p.scan(); any {
			timer.Reset(wait)
		}
	}
}

// scan counts the processes, and returns the time until the next scan.
func (p *Processes) scan() (wait time.Duration, any bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed || len(p.procs) == 0 {
		return 0, false
	}
	all := p.sorted()
	counts := p.census.count(all)
	now := time.Now()
	wait = p.every
	for i, proc := range all {
		changed := p.stepLocked(proc, now, counts[i])
		if changed {
			word := "lost"
			if proc.up {
				word = "gained"
			}
			p.log.Info(fmt.Sprintf("Quorum %s for tracked process %s", word, plainName(proc.ID)), "reason", proc.cause())
		}
		up, cause := proc.up, proc.cause()
		p.put(proc.ID, func() { p.emit(proc.ID, up, cause) }, changed)
		switch {
		case proc.deferred:
			wait = min(wait, recountEvery)
		case proc.changing:
			wait = min(wait, max(proc.due.Sub(now), time.Millisecond))
		}
	}
	return wait, true
}

// States returns a snapshot of every tracked process.
func (p *Processes) States() []ProcessState {
	p.mu.Lock()
	defer p.mu.Unlock()
	states := make([]ProcessState, 0, len(p.procs))
	for _, proc := range p.sorted() {
		states = append(states, ProcessState{ID: proc.ID, Up: proc.up, Known: proc.known, Count: proc.count, Changing: proc.changing})
	}
	return states
}

func (p *Processes) sorted() []*process {
	return slices.SortedFunc(maps.Values(p.procs), func(a, b *process) int { return cmp.Compare(a.ID, b.ID) })
}

// Close stops counting. Nothing is emitted afterwards.
func (p *Processes) Close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return
	}
	p.closed = true
	close(p.quit)
	if p.conn != nil {
		p.conn.close() // ends listen
	}
	p.outbox.close()
}
