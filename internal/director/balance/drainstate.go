package balance

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
)

// drain is an operator's request to send a real server no new connections. It is stored as typed,
// so that it also applies to servers that a reload adds.
type drain struct {
	Real string `json:"Real"` // ADDRESS, for all ports, or ADDRESS:PORT
	// Virtual is empty for all virtual servers. Otherwise it is an address, ADDRESS:PORT, a group,
	// "fwmark N" or keepalived's name.
	Virtual string `json:"Virtual,omitempty"`
	// Since and Until use the clock of the node that got the request. Releases before capability 3
	// expire the drain at Until.
	Since time.Time `json:"Since"`
	Until time.Time `json:"Until,omitzero"` // zero if it never expires
	// the remaining time when the cluster's list was written
	Left time.Duration   `json:"Left,omitempty"`
	Ends *clock.Deadline `json:"Ends,omitempty"` // by this node's clocks; nil if it never expires
}

func newDrain(real, virtual string, limit time.Duration, now clock.Time) drain {
	d := drain{Real: real, Virtual: virtual, Since: now.Wall}
	if limit > 0 {
		ends := now.In(limit)
		d.Until, d.Ends = ends.Wall, &ends
	}
	return d
}

// same reports whether both come from the same request.
func (d *drain) same(x *drain) bool {
	return d.Real == x.Real && d.Virtual == x.Virtual && d.Since.Equal(x.Since)
}

// change is a local request that is not in the cluster's list yet. Without a Drain it undrains.
type change struct {
	Real    string `json:"Real"`
	Virtual string `json:"Virtual,omitempty"`
	Drain   *drain `json:"Drain,omitempty"`
	// KeepsAServer is set if the Drain took no virtual server's last real server on this node.
	KeepsAServer bool `json:"KeepsAServer,omitempty"`
}

// drains holds the active drains.
type drains struct {
	list    []drain
	agreed  int64 // version of the cluster's list that list is based on
	changes []change
	ended   bool                 // the cluster's list has expired entries
	planned map[lvs.Drain]*drain // the pairs that the planner knows
	// undrained has when the last drain of a pair ended, for undrainMemory.
	undrained map[lvs.Drain]time.Time
}

// nextEnd returns the time until the first drain expires, and false if none does.
func (d *drains) nextEnd(now clock.Time) (wait time.Duration, ok bool) {
	for i := range d.list {
		if e := d.list[i].Ends; e != nil && (!ok || e.Left(now) < wait) {
			wait, ok = e.Left(now), true
		}
	}
	return wait, ok
}

func (d *drains) expire(now clock.Time) bool {
	n := len(d.list)
	d.list = slices.DeleteFunc(d.list, func(x drain) bool { return x.Ends != nil && x.Ends.Passed(now) })
	over := len(d.list) != n
	d.ended = d.ended || over
	return over
}

// agreedDrains is the cluster's list. Version is the time in microseconds, and at least one more
// than the previous version. It therefore also grows when the cluster is formed again and its log
// restarts.
type agreedDrains struct {
	Version int64   `json:"Version"`
	List    []drain `json:"List"`
}

// here converts the cluster's list to this node's clocks. Other clocks may be wrong, so a new drain
// lasts for the time that it had left when it was written.
func (a *agreedDrains) here(own []drain, now clock.Time) []drain {
	var out []drain
	for _, x := range a.List {
		if at := slices.IndexFunc(own, func(y drain) bool { return y.same(&x) }); at >= 0 {
			out = append(out, own[at])
			continue
		}
		left := x.Left
		if left == 0 && !x.Until.IsZero() { // written by a release before capability 3, with a single clock
			left = min(x.Until.Sub(time.UnixMicro(a.Version)), x.Until.Sub(x.Since))
		}
		if x.Left, x.Ends = 0, nil; !x.Until.IsZero() {
			x.Ends = new(now.In(left))
		}
		out = append(out, x)
	}
	return slices.DeleteFunc(out, func(x drain) bool { return x.Ends != nil && x.Ends.Passed(now) })
}

// forOthers encodes a list for the other nodes.
func forOthers(list []drain, version int64, now clock.Time) []byte {
	out := agreedDrains{Version: version, List: slices.Clone(list)}
	for n := range out.List {
		if x := &out.List[n]; x.Ends != nil {
			x.Left, x.Until, x.Ends = x.Ends.Left(now), x.Ends.At(now), nil
		}
	}
	text, _ := json.Marshal(&out) // strings and times cannot fail
	return text
}

// Drains applies the local changes to the cluster's list, before, which may be empty. The result is
// for TakeDrains on all nodes. Call Shared once it is stored.
func (b *Balancer) Drains(before []byte) (next []byte, changes int) {
	b.do(func() {
		now := b.opt.Clock()
		list, version := b.mergedWith(before, now)
		next = forOthers(list, version, now)
		changes = len(b.drains.changes)
	})
	return next, changes
}

// mergedWith returns the cluster's list with the local changes, and the version for its successor.
func (b *Balancer) mergedWith(before []byte, now clock.Time) (list []drain, version int64) {
	var old agreedDrains
	list = b.drains.list
	isReadable := json.Unmarshal(before, &old) == nil // an unreadable list is replaced
	// Applying a list a second time would begin its expired drains again.
	if isReadable && old.Version != b.drains.agreed {
		list = b.withLocalChanges(old.here(b.drains.list, now))
	}
	return list, max(now.Wall.UnixMicro(), old.Version+1, b.drains.agreed+1)
}

// Shared records that this many changes are in the cluster's list, or that there is no cluster.
func (b *Balancer) Shared(changes int) {
	b.do(func() {
		b.drains.changes, b.drains.ended = slices.Clone(b.drains.changes[min(changes, len(b.drains.changes)):]), false
		b.saver.check(b.saver.save(b))
	})
}

// Unshared reports whether the cluster's list lacks local changes or has expired entries.
func (b *Balancer) Unshared() (unshared bool) {
	b.do(func() { unshared = len(b.drains.changes) > 0 || b.drains.ended })
	return unshared
}

// TakeDrains applies the cluster's list, plus the local changes that it lacks. It ignores a list
// that is not newer than the last one.
func (b *Balancer) TakeDrains(list []byte) {
	b.later(func() {
		var all agreedDrains
		if err := json.Unmarshal(list, &all); err != nil {
			b.log.Warn("cannot read which servers other nodes have drained", "err", err)
			return
		}
		if all.Version <= b.drains.agreed {
			return
		}
		b.drains.list, b.drains.agreed, b.drains.ended = all.here(b.drains.list, b.opt.Clock()), all.Version, false
		b.drains.list = b.withLocalChanges(b.drains.list)
		b.applyDrains()
		b.saver.check(b.saver.save(b))
	})
}

// saved is the state file. Failed is only left by a crash: after an orderly stop the checks start
// afresh, as in keepalived.
type saved struct {
	Drains  []drain  `json:"drains,omitempty"`
	Agreed  int64    `json:"agreed,omitempty"`  // version of the cluster's list of drains
	Changes []change `json:"changes,omitempty"` // not in the cluster's list yet
	Failed  []string `json:"failed,omitempty"`  // IDs of checkers that were down
	// Sysctls has the original values of the sysctls that are on for a drain.
	Sysctls map[ipvs.Sysctl]string `json:"sysctls,omitempty"`
}

// saver writes the state file: drains at once, because operators rely on them, and failed checkers
// after saveDelay.
type saver struct {
	path   string
	log    *slog.Logger
	due    time.Time // when to write the file; zero if nothing has changed
	failed map[string]bool
	disk   drainFile
}

// saveDelay batches changes into one write.
const saveDelay = 500 * time.Millisecond

// load reads the file of the previous run. An unreadable file is logged and ignored.
func (s *saver) load() (out saved) {
	if s.path == "" {
		return out
	}
	out, err := readState(s.path)
	if err != nil {
		s.log.Error("cannot read which servers were drained; drain them again if necessary", "file", s.path, "err", err)
		return saved{}
	}
	if err := s.disk.restore(&out); err != nil {
		s.log.Error("cannot read which servers were drained before the reboot; drain them again if necessary", "file", s.disk.name(), "err", err)
	}
	for n := range out.Drains { // releases before capability 3 stored only the wall clock
		if d := &out.Drains[n]; d.Ends == nil && !d.Until.IsZero() {
			d.Ends = &clock.Deadline{Wall: d.Until, Written: d.Since}
		}
	}
	s.failed = make(map[string]bool, len(out.Failed))
	for _, id := range out.Failed {
		s.failed[id] = true
	}
	return out
}

// recall marks the checkers that were down when the previous run crashed. Their servers stay out
// until a check succeeds.
func (s *saver) recall(made *translate.Balancing) {
	if len(s.failed) == 0 {
		return
	}
	n := 0
	for i := range made.Config.VirtualServers {
		for j := range made.Config.VirtualServers[i].Reals {
			list := made.Config.VirtualServers[i].Reals[j].Checkers
			for k := range list {
				if s.failed[list[k].ID] && !list[k].Known {
					list[k].Known, list[k].Down = true, true
					n++
				}
			}
		}
	}
	if n > 0 {
		s.log.Warn("checks that had failed before the daemon was killed start as failed", "count", n)
	}
}

func (s *saver) touch() {
	if s.path != "" && s.due.IsZero() {
		s.due = time.Now().Add(saveDelay)
	}
}

func (s *saver) poll(now time.Time, b *Balancer) {
	if s.due.IsZero() || now.Before(s.due) {
		return
	}
	s.check(s.save(b))
}

// check logs a failure to save.
func (s *saver) check(err error) {
	if err != nil {
		s.log.Error("cannot save the state for the next start", "err", err)
	}
}

// save writes the state file.
func (s *saver) save(b *Balancer) error {
	out := saved{Drains: b.drains.list, Agreed: b.drains.agreed, Changes: b.drains.changes, Sysctls: b.sysctls.original}
	if b.started && !b.ending {
		for _, n := range b.plan.checks.Numbers {
			if st, ok := b.machine.State(n); ok && st.HasRun && !st.Up {
				out.Failed = append(out.Failed, st.ID)
			}
		}
	}
	s.due = time.Time{}
	if s.path == "" {
		return nil
	}
	if err := writeState(s.path, &out); err != nil {
		return err
	}
	s.check(s.disk.update(&out)) // a full disk must not prevent a drain
	return nil
}

// readState reads the state file. A missing one is empty.
func readState(path string) (state saved, err error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return state, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	return state, err
}

// writeState replaces the state file, or removes it if the state is empty.
func writeState(path string, state *saved) error {
	text, _ := json.Marshal(state) // strings and times cannot fail
	if string(text) == "{}" {
		if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
			return err
		}
		return nil
	}
	temp := path + ".new"
	if err := safepath.WriteFile(temp, text, 0o600); err != nil {
		return fmt.Errorf("saving %s: %w; check the free space in %s", filepath.Base(path), err, filepath.Dir(path))
	}
	return os.Rename(temp, path)
}
