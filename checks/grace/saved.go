package grace

import (
	"slices"
	"time"
)

// Saved is the state of one check for the next process of a restart. Its times are relative to the
// moment of saving.
type Saved struct {
	ID   string     `json:"id"`
	Runs []SavedRun `json:"runs,omitempty"`
	// Held are the instances that track the check and are MASTER. The length of a grace depends on
	// them, and the check may run before the next process has learned the states.
	Held []string `json:"held,omitempty"`

	EarlyFor   time.Duration `json:"early_for,omitempty"`   // how much longer a new failure is early
	FailingFor time.Duration `json:"failing_for,omitempty"` // 0 while the check passes
	Deferred   bool          `json:"deferred,omitempty"`

	Early          int           `json:"early,omitempty"`
	Overruns       int           `json:"overruns,omitempty"`
	BackupOverruns int           `json:"backup_overruns,omitempty"`
	Damped         bool          `json:"damped,omitempty"`
	CalmIn         time.Duration `json:"calm_in,omitempty"` // 0 without a history
}

// SavedRun is a script after which a check has not settled. One that is still running counts as just
// ended, since the next process reports it as a new run.
type SavedRun struct {
	StartedAgo time.Duration `json:"started_ago"`
	EndedAgo   time.Duration `json:"ended_ago,omitempty"`
	Failed     bool          `json:"failed,omitempty"`
}

// Save returns the checks that have a grace or a history.
func (m *Machine) Save(now time.Time) (all []Saved) {
	for _, id := range m.checkIDs() {
		c := m.checks[id]
		if len(c.runs) == 0 && c.calmAt.IsZero() && !now.Before(c.earlyUntil) {
			continue
		}
		s := Saved{
			ID: id, EarlyFor: max(c.earlyUntil.Sub(now), 0), Deferred: c.deferred,
			Early: c.early, Overruns: c.overruns, BackupOverruns: c.backupOverruns, Damped: c.damped,
		}
		s.Held = slices.DeleteFunc(m.Trackers(id), func(instance string) bool { return !m.held[instance] })
		if !c.failingSince.IsZero() {
			s.FailingFor = max(now.Sub(c.failingSince), time.Nanosecond)
		}
		if !c.calmAt.IsZero() {
			s.CalmIn = max(c.calmAt.Sub(now), time.Nanosecond)
		}
		for _, r := range c.runs {
			saved := SavedRun{StartedAgo: now.Sub(r.started), Failed: r.outcome == Failed}
			if !r.ended.IsZero() && r.outcome != Background {
				saved.EndedAgo = now.Sub(r.ended)
			}
			s.Runs = append(s.Runs, saved)
		}
		all = append(all, s)
	}
	return all
}

// Inherit continues with the state of a predecessor. Call it after the first Configure.
func (m *Machine) Inherit(now time.Time, all []Saved) {
	for _, s := range all {
		c := m.checks[s.ID]
		if c == nil {
			continue
		}
		c.earlyUntil, c.deferred = now.Add(s.EarlyFor), s.Deferred
		c.history = history{early: s.Early, overruns: s.Overruns, backupOverruns: s.BackupOverruns, damped: s.Damped}
		if s.FailingFor > 0 {
			c.failingSince = now.Add(-s.FailingFor)
		}
		if s.CalmIn > 0 {
			c.calmAt = now.Add(s.CalmIn)
		}
		for _, saved := range s.Runs {
			r := run{started: now.Add(-saved.StartedAgo), ended: now.Add(-saved.EndedAgo)}
			if saved.Failed {
				r.outcome = Failed
			}
			c.runs = append(c.runs, r)
		}
		for _, instance := range s.Held {
			m.SetHeld(instance, true)
		}
	}
}
