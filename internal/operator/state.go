package operator

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// state is this node's maintenance and holds, as stored on disk. Releases before capability 3 read
// and write the same file, and use only its wall-clock times.
type state struct {
	Maintenance *maintenance    `json:"maintenance,omitempty"`
	Holds       map[string]hold `json:"holds,omitempty"` // by instance
	// Undrain lists the addresses whose real servers are still drained after a maintenance has
	// ended.
	Undrain []string `json:"undrain,omitempty"`
	// Deferred is never modified, only replaced.
	Deferred *deferredOrder `json:"deferred,omitempty"`
	// Baseline outlasts the maintenance.
	Baseline baseline `json:"baseline,omitzero"`
}

type maintenance struct {
	status.Maintenance
	span
	// Accepted has the failures of other nodes in spite of which the maintenance was forced.
	Accepted override.Failures `json:"accepted,omitempty"`
}

type hold struct {
	status.Hold
	span
	// Moving marks a move in progress. The hold expires soon unless the arrival is confirmed.
	Moving bool `json:"moving,omitempty"`
	// the hold is suspended until then, while the instance moves elsewhere
	Paused *clock.Deadline `json:"paused,omitempty"`
	// Accepted has the failures of this node in spite of which the move was forced.
	Accepted override.Failures `json:"accepted,omitempty"`
	// FileBonus is what tracked files added to the priority at the move.
	FileBonus int `json:"file_bonus,omitempty"`
}

// span is the start and expiry of an override, unaffected by changes of the wall clock.
type span struct {
	Began *clock.Deadline `json:"began,omitempty"`
	Ends  *clock.Deadline `json:"ends,omitempty"` // nil if it never expires
}

func spanOf(now clock.Time, limit time.Duration) span {
	began := now.In(0)
	s := span{Began: &began}
	if limit > 0 {
		s.Ends = new(now.In(limit))
	}
	return s
}

// legacySpan converts the times that a release before capability 3 stored.
func legacySpan(since, until time.Time) span {
	s := span{Began: &clock.Deadline{Wall: since, Written: since}}
	if !until.IsZero() {
		s.Ends = &clock.Deadline{Wall: until, Written: since}
	}
	return s
}

func (s *span) over(now clock.Time) bool { return s.Ends != nil && s.Ends.LeftAnew(now) <= 0 }

// since and until return the start and expiry by the current wall clock.
func (s *span) since(now clock.Time) time.Time { return s.Began.At(now) }

func (s *span) until(now clock.Time) time.Time {
	if s.Ends == nil {
		return time.Time{}
	}
	return s.Ends.At(now)
}

func (s *state) read() {
	if m := s.Maintenance; m != nil && m.Began == nil {
		m.span = legacySpan(m.Since, m.Until)
	}
	for name, h := range s.Holds {
		if h.Began == nil {
			h.span = legacySpan(h.Since, h.Until)
			s.Holds[name] = h
		}
	}
}

func (s *state) clone() state {
	out := *s
	if out.Holds = maps.Clone(s.Holds); out.Holds == nil {
		out.Holds = map[string]hold{}
	}
	out.Undrain = slices.Clone(s.Undrain)
	return out
}

func (s *state) now(now clock.Time) (*status.Maintenance, []status.Hold) {
	var m *status.Maintenance
	if x := s.Maintenance; x != nil && !x.over(now) {
		y := x.Maintenance
		y.Since, y.Until = x.since(now), x.until(now)
		m = &y
	}
	var holds []status.Hold
	for _, name := range slices.Sorted(maps.Keys(s.Holds)) {
		if h := s.Holds[name]; !h.over(now) && !h.isPaused(now) {
			h.Since, h.Until = h.since(now), h.until(now)
			holds = append(holds, h.Hold)
		}
	}
	return m, holds
}

func (h *hold) isPaused(now clock.Time) bool { return h.Paused != nil && !h.Paused.Passed(now) }

// expire deletes what has expired, and reports whether that includes the maintenance.
func (s *state) expire(now clock.Time) (maintained bool) {
	if s.Maintenance != nil && s.Maintenance.over(now) {
		s.Maintenance, maintained = nil, true
	}
	maps.DeleteFunc(s.Holds, func(_ string, h hold) bool { return h.over(now) })
	return maintained
}

// next returns the time until the next expiry or end of a pause, and false if there is none.
func (s *state) next(now clock.Time) (wait time.Duration, ok bool) {
	sooner := func(d *clock.Deadline) {
		if d == nil {
			return
		}
		if left := d.LeftAnew(now); !ok || left < wait {
			wait, ok = left, true
		}
	}
	if s.Maintenance != nil {
		sooner(s.Maintenance.Ends)
	}
	for _, h := range s.Holds {
		sooner(h.Ends)
		if h.isPaused(now) {
			sooner(h.Paused)
		}
	}
	return wait, ok
}

// override returns an instance's priority override.
func (s *state) override(i *ipc.InstanceStatus, now clock.Time, compare func(*ipc.InstanceStatus) comparison) host.Override {
	if m := s.Maintenance; m != nil && !m.over(now) {
		reason := strings.TrimSuffix("maintenance: "+m.Reason, ": ")
		if m.Strict || i.Priority == 255 { // the priority of an address owner never changes
			return host.Override{Barred: reason, Cause: reason}
		}
		if c := compare(i); !override.MaintenanceApplies(c.own, m.Accepted, c.rivals) {
			return host.Override{}
		}
		return host.Leave(i, reason)
	}
	h, ok := s.Holds[i.Name]
	if !ok || h.over(now) || h.isPaused(now) {
		return host.Override{}
	}
	c := compare(i)
	if !override.HoldApplies(c.own, h.Accepted, c.rivals) || fileBonus(i) < h.FileBonus {
		return host.Override{}
	}
	cause := "kept here until " + phrase.Minute(h.until(now))
	if h.Moving {
		cause = "raised for a manual failover to this node"
	}
	return host.Override{Amount: outbid(i, h.Amount, c.bestPriority), Cause: cause}
}

// outbid returns the priority bonus of a kept instance: the ordered amount, or more if a better
// node has since returned or recovered.
func outbid(i *ipc.InstanceStatus, amount, rival int) int {
	return max(amount, min(rival+1, failover.Highest)-failover.Priority(i.Priority, i.Terms, false))
}

// fileBonus returns what tracked files add to an instance's priority.
func fileBonus(i *ipc.InstanceStatus) (sum int) {
	for _, t := range i.Terms {
		if t.IsFile() {
			sum += max(t.Amount, 0)
		}
	}
	return sum
}

// fileName is the file's name in data_dir, or in the run directory of a daemon without a
// mesh, which a reboot empties.
const fileName = "operator.json"

// Open sets the node's name and the state directory. runDir takes the state while that directory is
// not writable. The first call loads the state of the previous run. A later call, as after joining a
// mesh, moves the state.
func (o *Operator) Open(node, dir, runDir string) error {
	file := filepath.Join(dir, fileName)
	o.mu.Lock()
	o.node = node
	previous := o.file
	if previous == "" {
		o.file, o.spareFile = file, filepath.Join(runDir, spareFileName)
	}
	o.mu.Unlock()
	switch previous {
	case file:
		return nil
	case "":
		o.writing.Lock() // or a retry could save the empty state
		err := o.read(o.newestCopy(file))
		o.writing.Unlock()
		o.waitCtx()
		return err
	}
	go func() { // the disk may be slow
		if err := o.move(previous, file); err != nil {
			o.log.Error("cannot save maintenance and holds for the next start", "err", err)
		}
	}()
	return nil
}

func (o *Operator) read(file string) error {
	if err := safepath.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return fmt.Errorf("maintenance and holds cannot be saved for the next start: %w", err)
	}
	b, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	var s state
	if err == nil {
		err = json.Unmarshal(b, &s)
	}
	if err != nil {
		return fmt.Errorf("reading maintenance and holds from the previous run: %w; remove the file to start without them", err)
	}
	s.read()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.setStateLocked(s)
	return nil
}

// move writes the state to another file and removes the old one. If the state is empty, it loads
// the new file instead.
func (o *Operator) move(previous, file string) error {
	o.writing.Lock()
	defer o.writing.Unlock()
	o.mu.Lock()
	s := o.state.clone()
	o.mu.Unlock()
	if s.Maintenance == nil && len(s.Holds) == 0 && len(s.Undrain) == 0 && s.Deferred == nil {
		if err := o.read(file); err != nil {
			return err
		}
		o.setFile(file)
		ctx, cancel := context.WithTimeout(o.life, applyTime)
		defer cancel()
		return o.apply(ctx, host.Resignation{})
	}
	if err := safepath.MkdirAll(filepath.Dir(file), 0o700); err != nil {
		return err
	}
	b, err := encode(&s)
	if err != nil {
		return err
	}
	if err := atomicfile.Write(file, b); err != nil {
		return err
	}
	o.setFile(file)
	if err := os.Remove(previous); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

func (o *Operator) setFile(file string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.file = file
}

func encode(s *state) ([]byte, error) { return json.MarshalIndent(s, "", "  ") }

// edit changes the state. The change also takes effect if the disk cannot save it, because maintenance and
// failovers are how an operator gets away from a broken disk. Nothing is written if nothing changes.
func (o *Operator) edit(f func(*state)) error {
	o.writing.Lock()
	defer o.writing.Unlock()
	o.mu.Lock()
	next := o.state.clone()
	o.mu.Unlock()
	before, err := encode(&next)
	if err != nil {
		return err
	}
	f(&next)
	after, err := encode(&next)
	if err != nil || bytes.Equal(before, after) {
		return err
	}
	if err := o.save(after); err != nil {
		return err
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.setStateLocked(next)
	o.rivals.byVRID = nil
	return nil
}
