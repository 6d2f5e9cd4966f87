package ranking

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// Unit is an instance with track_checks, or its sync group, on this node.
type Unit struct {
	Name     string
	Holds    bool
	Priority int  // with its trackers, and without overrides
	Preempts bool // it would take the address from a lower priority
	// IsImpaired is set if a weighted check fails, or the host cannot balance.
	IsImpaired bool
	// IsLowered is set if the vrrp process has an override that lowers it, which may predate the Planner.
	IsLowered bool
	Peers     []Peer
}

// Peer is a live node that holds a Unit, or is ready to take it over.
type Peer struct {
	Name       string
	Holds      bool
	Priority   int // the effective one
	IsImpaired bool
	// IsLastResort is set if it leaves the address to others, as in maintenance.
	IsLastResort bool
	Lead         Lead
}

// Demotion is the low priority of a node that leaves a Unit to a better one. The zero value is none.
type Demotion struct {
	Priority int
	Behind   string // the peer that is certainly ahead; empty while that is open
	IsPaused bool   // the node waits until it could hand the unit over again
}

// Move proposes that the holder hands a Unit to the first of some nodes that can take it.
type Move struct {
	Unit string
	To   []string
}

const (
	// ownerPriority cannot be lowered, so the caller bars an address owner instead.
	ownerPriority = 255
	// lowPriority is the lowest that still precedes a node in maintenance.
	lowPriority = 2
	// gossipGap is how long a demotion outlasts the gossip about the holder, which a restart of either
	// node interrupts.
	gossipGap = 10 * time.Second
	// leaveTime is how long a holder stays demoted until it has resigned.
	leaveTime = 2 * time.Second
	// retryTime is the pause between two proposals.
	retryTime = 3 * time.Second
	// The pause after a handover doubles from minPause to maxPause, until there has been none for calmTime.
	// That damps checks that fail on whichever node holds the address.
	minPause = 10 * time.Second
	maxPause = time.Minute
	calmTime = 5 * time.Minute
)

// Planner makes the decisions of one node. The zero value is ready.
type Planner struct{ units map[string]*unitState }

type unitState struct {
	demotion   Demotion
	keepUntil  time.Duration // the demotion lasts this long if no holder is known
	leaveUntil time.Duration // it lasts this long in any case
	pauseUntil time.Duration // the end of the pause after the last handover
	nextMove   time.Duration
	lastMove   time.Duration
	moves      int // handovers since the last calmTime without one
}

// Step updates the demotions for all units, and returns the handovers to try.
func (p *Planner) Step(now time.Duration, units []Unit) (moves []Move) {
	previous := p.units
	p.units = make(map[string]*unitState, len(units))
	for n := range units {
		u := &units[n]
		s := previous[u.Name]
		if s == nil {
			s = resumed(now, u)
		}
		p.units[u.Name] = s
		if now < s.leaveUntil {
			continue
		}
		if !u.Holds {
			s.standBy(now, u)
			continue
		}
		s.demotion = Demotion{}
		if to := u.Successors(); len(to) > 0 && now >= s.nextMove {
			s.nextMove = now + retryTime
			moves = append(moves, Move{Unit: u.Name, To: to})
		}
	}
	return moves
}

// resumed continues the demotion that a previous process may have left.
func resumed(now time.Duration, u *Unit) *unitState {
	if !u.IsLowered {
		return &unitState{}
	}
	return &unitState{demotion: Demotion{Priority: lowPriority}, keepUntil: now + gossipGap}
}

// standBy sets the demotion of a node that does not hold the unit.
func (s *unitState) standBy(now time.Duration, u *Unit) {
	// An address owner would be barred, and could then not replace a holder that dies.
	isPaused := now < s.pauseUntil && u.Priority != ownerPriority
	if d, ok := u.demotion(isPaused); ok {
		s.demotion, s.keepUntil = d, now+gossipGap
		return
	}
	knowsHolder := slices.ContainsFunc(u.Peers, func(p Peer) bool { return p.Holds })
	// A barred owner could not replace a holder that has died.
	if knowsHolder || now >= s.keepUntil || u.Priority == ownerPriority {
		s.demotion = Demotion{}
	}
}

// demotion returns the priority of a backup that has a better peer. It grows with the number of worse
// peers, so that the second best follows the best. A node that pauses between handovers also lets an equal
// holder go first, because it could not leave again if its own path failed once more.
func (u *Unit) demotion(isPaused bool) (d Demotion, ok bool) {
	rank, limit := lowPriority, u.Priority
	for _, p := range u.Peers {
		if p.Lead.isBehind() {
			rank++
		}
		wouldPreempt := p.Holds && u.Preempts && u.Priority > p.Priority
		goesFirst := p.Lead.IsAhead() || (wouldPreempt && p.Lead.mayBeAhead())
		waits := isPaused && p.Holds && u.Preempts && !p.Lead.isBehind()
		if (!goesFirst && !waits) || !u.accepts(p) {
			continue
		}
		d.IsPaused = d.IsPaused || !goesFirst
		ok = true
		limit = min(limit, p.Priority-1)
		if p.Lead.IsAhead() && (d.Behind == "" || p.Holds) {
			d.Behind = p.Name
		}
	}
	d.Priority = max(min(rank, limit), 1)
	return d, ok
}

// accepts reports whether a peer is as fit as this node, apart from the real servers.
func (u *Unit) accepts(p Peer) bool { return !p.IsLastResort && (!p.IsImpaired || u.IsImpaired) }

// Successors returns the backups that serve better than this node, the best first.
func (u *Unit) Successors() (names []string) {
	better := slices.DeleteFunc(slices.Clone(u.Peers), func(p Peer) bool { return p.Holds || !p.Lead.IsAhead() || !u.accepts(p) })
	slices.SortFunc(better, func(a, b Peer) int {
		return cmp.Or(cmp.Compare(b.Lead.Min, a.Lead.Min), b.Priority-a.Priority, cmp.Compare(a.Name, b.Name))
	})
	for _, p := range better {
		names = append(names, p.Name)
	}
	return names
}

// Leave demotes a holder that is about to hand a unit over.
func (p *Planner) Leave(now time.Duration, unit, to string) {
	s := p.units[unit]
	if s == nil {
		return // a reload has removed it
	}
	if now-s.lastMove > calmTime {
		s.moves = 0
	}
	s.demotion = Demotion{Priority: 1, Behind: to}
	s.leaveUntil, s.keepUntil = now+leaveTime, now+gossipGap
	s.lastMove, s.nextMove = now, now+backoff.Delay(minPause, maxPause, s.moves)
	s.pauseUntil = s.nextMove
	s.moves++
}

// Demotion returns the current demotion of a unit, if it has one.
func (p *Planner) Demotion(unit string) (d Demotion, ok bool) {
	if s := p.units[unit]; s != nil {
		d = s.demotion
	}
	return d, d != Demotion{}
}
