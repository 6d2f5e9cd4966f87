// Package waiver decides when standalone mode resumes and ends. In that mode a node holds addresses
// without a lease. The package is pure; the control process and the simulator run it.
//
//	command ──▶ Active ──▶ the daemon starts ──▶ Suspended ──▶ a search finds no holder ──▶ Active
//
// Either phase ends with a majority, another holder, or the node's removal.
package waiver

import (
	"slices"
	"time"
)

const (
	// PollInterval is the time between two calls of Step.
	PollInterval = 500 * time.Millisecond
	// SteadyTime is how long a majority must vote without a gap before a holder relies on it.
	SteadyTime = 25 * time.Second
	// NetworkTimeout is how long a node waits after a reboot for its network to be seen to work.
	NetworkTimeout = time.Minute
	// rivalTime is how long another router must keep advertising. One that yields to this node stops sooner.
	rivalTime = 900 * time.Millisecond
)

// Phase is the state of the mode.
type Phase int

// The phases.
const (
	Active    Phase = iota // the node needs no lease
	Suspended              // the daemon has started, and needs leases until it has searched for a holder
	Rebooted               // the same, but it first waits for its network
)

// Decision is what the caller has to do.
type Decision int

// The decisions. After an end, the Machine must not be used again.
const (
	Continue Decision = iota
	Search            // search for other holders, and call Searched
	Resume            // lift the fencing policy
	EndByMajority
	EndByHolder
	EndByRemoval
)

// Rival is another member that advertises or answers for an address that needs a lease.
type Rival struct {
	ID          string        // the source of its adverts, or its MAC address
	SeenAt      time.Duration // the last advert or reply, by the clock of Step
	IsConfirmed bool          // repeated probes have shown that it keeps the address
}

// Observation is what the node sees at one moment.
type Observation struct {
	HasMajority     bool // a majority would vote on a claim now
	ExpectsMajority bool // it would if the voters that are starting did
	Serves          bool // the node holds an address that needs a lease, or is about to
	IsRemoved       bool
	NetworkWorks    bool          // other hosts have replied; only read in the phase Rebooted
	AdvertTimeout   time.Duration // within which a holder's advert arrives
	Rivals          []Rival
}

// Machine follows one waiver. Its clock starts at 0.
type Machine struct {
	Phase Phase
	// Overridden has the IDs of the holders that --force found. It is cleared when one of them has let go.
	Overridden []string

	listensSince time.Duration            // when the phase Suspended began
	unsteadyAt   time.Duration            // the last step without a majority
	firstSeen    map[string]time.Duration // of the last step's rivals, by ID
}

// Step takes an observation.
func (m *Machine) Step(now time.Duration, o *Observation) Decision {
	if !o.HasMajority {
		m.unsteadyAt = now
	}
	if m.Phase == Rebooted && o.NetworkWorks {
		m.Phase, m.listensSince = Suspended, now
	}
	hasRival := m.noteRivals(o.Rivals)
	risksService := m.Phase == Active && o.Serves && now-m.unsteadyAt < SteadyTime
	hasListened := m.Phase == Suspended && now-m.listensSince >= o.AdvertTimeout
	hasTimedOut := m.Phase != Active && now >= NetworkTimeout
	switch {
	case o.IsRemoved:
		return EndByRemoval
	case hasRival:
		return EndByHolder
	case o.HasMajority && !risksService:
		return EndByMajority
	case hasTimedOut, hasListened && !o.ExpectsMajority:
		return Search
	}
	return Continue
}

// Searched takes the IDs of the holders that a search has found.
func (m *Machine) Searched(holders []string) Decision {
	for _, id := range holders {
		if !slices.Contains(m.Overridden, id) {
			return EndByHolder
		}
	}
	m.Phase = Active
	return Resume
}

// noteRivals reports whether a member keeps serving that --force has not overridden.
func (m *Machine) noteRivals(rivals []Rival) (isFound bool) {
	seen := map[string]time.Duration{}
	for _, r := range rivals {
		first, isKnown := m.firstSeen[r.ID]
		if !isKnown {
			first = r.SeenAt
		}
		seen[r.ID] = max(first, seen[r.ID])
		persists := r.SeenAt > 0 && (r.IsConfirmed || r.SeenAt-first >= rivalTime)
		isFound = isFound || (persists && !slices.Contains(m.Overridden, r.ID))
	}
	for id := range m.firstSeen {
		if _, stays := seen[id]; !stays && slices.Contains(m.Overridden, id) {
			m.Overridden = nil
		}
	}
	m.firstSeen = seen
	return isFound
}
