package incident

import "time"

// FastPoll is the shortest time between two polls.
const FastPoll = 2 * time.Second

// Bounds of the other intervals, which grow with the size of the cluster.
const (
	maxBusyPoll = 15 * time.Second
	followUp    = 15 * time.Second // after an interval this long, the cluster counts as idle
	minIdlePoll = 40 * time.Second
	maxOpenPoll = 2 * time.Minute
	maxIdlePoll = 30 * time.Minute
)

// Pacer decides when the reporter polls the status. A poll queries every node about every instance,
// so it follows activity, and backs off to an interval at which its cost does not matter. The zero
// value polls at once.
type Pacer struct {
	last     time.Time
	interval time.Duration // from last until the next poll
	busy     time.Duration // the shortest interval for a cluster of this size
}

// Poll describes a finished poll.
type Poll struct {
	Nodes, Instances int
	IsWatching       bool // see Tracker.IsWatching
	HasOpen          bool // see Ledger.HasOpen
}

// Stir brings the next two polls forward, because a node has reported activity.
func (p *Pacer) Stir() { p.interval = 0 }

// IsDue reports whether to poll now.
func (p *Pacer) IsDue(now time.Time) bool { return !now.Before(p.last.Add(max(p.interval, p.busy))) }

// IsBusy reports whether polls follow each other as quickly as the cluster's size allows.
func (p *Pacer) IsBusy() bool { return p.interval <= p.busy }

// Polled schedules the next poll.
func (p *Pacer) Polled(now time.Time, poll Poll) {
	const instancesPerReport = 10 // so many instances cost as much as the rest of a node's report
	reports := time.Duration(max(poll.Nodes, 1) * (1 + poll.Instances/instancesPerReport))
	p.last = now
	p.busy = min(max(reports*100*time.Millisecond, FastPoll), maxBusyPoll)
	limit := min(max(reports*10*time.Second, minIdlePoll), maxIdlePoll)
	switch {
	case poll.IsWatching:
		limit = p.busy
	case poll.HasOpen:
		limit = min(limit/2, maxOpenPoll)
	}
	if p.interval >= followUp {
		p.interval = limit
	}
	const growth = 4 // the first few polls find the alarms that follow an event with a delay
	p.interval = min(max(growth*p.interval, p.busy), limit)
}
