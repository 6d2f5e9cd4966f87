package track

import (
	"time"

	"github.com/keepmesh/keepmesh/internal/restart"
)

// Save returns the state of the scripts that have a result, for a successor.
func (t *Tracker) Save() (saved []restart.Script) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, s := range t.scripts {
		if !s.machine.known {
			continue
		}
		x := restart.Script{ID: id, Counter: s.machine.r, Result: s.last, Output: s.output, Since: s.since}
		if !s.isRunning() {
			x.NextIn = max(time.Until(s.due), 0)
		}
		if s.url != nil {
			x.Addresses = s.url.addresses
		}
		saved = append(saved, x)
	}
	return saved
}

// Inherit continues the scripts of a predecessor with their states, counts and schedules. Call it
// before the first Apply, with the same scripts.
func (t *Tracker) Inherit(cfgs []ScriptConfig, saved []restart.Script) {
	t.mu.Lock()
	defer t.mu.Unlock()
	byID := make(map[string]*restart.Script, len(saved))
	for n := range saved {
		byID[saved[n].ID] = &saved[n]
	}
	for _, cfg := range cfgs {
		x := byID[cfg.ID]
		if x == nil || t.scripts[cfg.ID] != nil {
			continue
		}
		s := &tracked{
			cfg: cfg, machine: NewScript(cfg.Rise, cfg.Fall, false), due: time.Now().Add(min(x.NextIn, cfg.interval())),
			last: x.Result, output: x.Output, since: x.Since, reported: report{text: x.Result},
			runs: Runs{Passed: true, Failed: true}, // the predecessor may have seen either
		}
		s.machine.r, s.machine.known = min(max(x.Counter, 0), s.machine.rise+s.machine.fall-1), true
		if cfg.URL != nil {
			s.url = newURLCheck(*cfg.URL)
			s.url.inherit(x.Addresses)
		}
		t.scripts[cfg.ID] = s
		up, _ := s.machine.State()
		t.put(cfg.ID, func() { t.emit(cfg.ID, up, x.Result) }, false) // for Announce
		t.scheduleLocked(s)
	}
}

// Save returns the state of the processes that have been counted, for a successor.
func (p *Processes) Save() (saved []restart.Process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, proc := range p.sorted() {
		if !proc.known {
			continue
		}
		x := restart.Process{ID: proc.ID, Up: proc.up}
		if proc.changing {
			x.ChangeIn = max(time.Until(proc.due), time.Nanosecond)
		}
		saved = append(saved, x)
	}
	return saved
}

// Inherit makes the first Apply continue with the states and running delays of a predecessor.
func (p *Processes) Inherit(saved []restart.Process) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inherited = saved
}

// inheritLocked gives the processes their inherited states.
func (p *Processes) inheritLocked() {
	for _, x := range p.inherited {
		if proc := p.procs[x.ID]; proc != nil {
			proc.known, proc.up = true, x.Up
			proc.changing, proc.due = x.ChangeIn > 0, time.Now().Add(x.ChangeIn)
		}
	}
	p.inherited = nil
}

// Save returns the values of the files, for a successor.
func (f *Files) Save() (saved []restart.TrackedFile) {
	for _, s := range f.States() {
		saved = append(saved, restart.TrackedFile{ID: s.ID, Value: s.Value, Cause: s.Cause})
	}
	return saved
}

// Inherit makes the files of the first Apply keep a predecessor's values until they have been read.
func (f *Files) Inherit(saved []restart.TrackedFile) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.inherited = saved
}

// inheritLocked gives the files their inherited values.
func (f *Files) inheritLocked() {
	for _, x := range f.inherited {
		if w := f.files[x.ID]; w != nil && x.Cause != "" {
			w.value, w.cause = x.Value, x.Cause
			f.takeLocked(w, x.Value, x.Cause) // for Announce
		}
	}
	f.inherited = nil
}
