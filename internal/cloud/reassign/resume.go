package reassign

import "time"

// inheritFor is how long a new Machine may take to hear the members again.
const inheritFor = 10 * time.Second

// inheritedRival is a member whose Steady time began under a previous Machine.
type inheritedRival struct {
	name         string
	since, until time.Duration
}

// Moving reports whether a move is in progress.
func (m *Machine) Moving() bool { return m.handover != nil || m.write != nil }

// Better returns the member that is waiting out Config.Steady, and for how long it has been the
// better holder. The name is empty if there is none.
func (m *Machine) Better(now time.Duration) (name string, lasted time.Duration) {
	return m.better.name, now - m.better.since
}

// InheritBetter continues from a result of Better, if that member is soon found to be better still.
func (m *Machine) InheritBetter(now time.Duration, name string, lasted time.Duration) {
	m.inherited = inheritedRival{name: name, since: now - lasted, until: now + inheritFor}
}

// betterSince returns since when a member that has just become the best one counts as better.
func (m *Machine) betterSince(now time.Duration, name string) time.Duration {
	was := m.inherited
	if was.name != name || now >= was.until {
		return now
	}
	m.inherited = inheritedRival{}
	return was.since
}
