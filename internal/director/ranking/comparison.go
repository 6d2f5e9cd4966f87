package ranking

import (
	"slices"
	"time"
)

// Result is what one node has found about a real server. Of several checks, the highest value counts.
type Result uint8

// The results.
const (
	Reached   Result = iota
	Unchecked        // the node has no result, for example because another node runs the check
	Pending          // this node's first result is due
	Missed           // a check fails, or the node does not have the server
)

func (r Result) isKnown() bool { return r == Reached || r == Missed }

// Server is a real server that could take new clients.
type Server struct {
	ID      uint64        // unique in its Service, and the same after a reload
	Confirm time.Duration // how long two nodes may take to reach the same result
	Results []Result      // this node's first, and then one for each peer
}

// Service is a virtual server.
type Service struct {
	ID        string
	Instances []string // those that have its addresses; empty if none has
	Servers   []Server
}

// Lead is how much better a peer could serve than this node. The bounds differ while a change is
// unconfirmed. A real server counts 1, and a whole virtual server more than all real servers.
type Lead struct{ Min, Max int64 }

// serviceWeight is the part of a Lead for a virtual server that only one of two nodes can serve.
const serviceWeight = 1 << 32

// Unknown is the lead of a peer that has not been compared yet.
var Unknown = Lead{Min: -1, Max: 1}

// IsAhead reports whether the peer certainly serves better.
func (l Lead) IsAhead() bool { return l.Min > 0 }

func (l Lead) mayBeAhead() bool { return l.Max > 0 }

func (l Lead) isBehind() bool { return l.Max < 0 }

func (l *Lead) add(other Lead, weight int64) {
	l.Min += other.Min * weight
	l.Max += other.Max * weight
}

// Comparison confirms the differences between this node and its peers. The zero value is ready.
type Comparison struct {
	differences map[subject]difference // only those that are not 0, or lack a result
}

// subject is a real server or a whole virtual server, as compared with one peer.
type subject struct {
	peer, service string
	server        uint64
	isWhole       bool
}

// difference is 1 if only the peer reaches a subject, -1 if only this node does, and otherwise 0.
type difference struct {
	confirmed, current int64
	since              time.Duration // when current last changed
	// lacksResult is set if this node has a result and the peer has none, as after its restart.
	// Gossip does not say whether one will follow.
	lacksResult bool
	lacksSince  time.Duration
}

// Step takes the current results, and returns the leads of the peers.
func (c *Comparison) Step(now time.Duration, peers []string, services []Service) *Leads {
	previous := c.differences
	c.differences = map[subject]difference{}
	compare := func(of subject, own, theirs Result, confirm time.Duration) Lead {
		d := previous[of].next(now, sign(own, theirs), confirm)
		d = d.noteMissingResult(now, own, theirs)
		if d.confirmed != 0 || d.current != 0 || d.lacksResult {
			c.differences[of] = d
		}
		lead := Lead{Min: min(d.confirmed, d.current), Max: max(d.confirmed, d.current)}
		awaitsOwn := own == Pending && theirs != Missed
		awaitsTheirs := d.lacksResult && now-d.lacksSince < confirm
		switch {
		case awaitsOwn, awaitsTheirs && own == Missed:
			lead.Max = 1
		case awaitsTheirs:
			lead.Min = -1
		}
		return lead
	}
	out := newLeads(peers)
	for _, service := range services {
		leads := make([]Lead, len(peers))
		for n, peer := range peers {
			var slowest time.Duration
			for _, s := range service.Servers {
				server := subject{peer: peer, service: service.ID, server: s.ID}
				leads[n].add(compare(server, s.Results[0], s.Results[n+1], s.Confirm), 1)
				slowest = max(slowest, s.Confirm)
			}
			whole := subject{peer: peer, service: service.ID, isWhole: true}
			leads[n].add(compare(whole, service.best(0), service.best(n+1), slowest), serviceWeight)
		}
		out.record(service.Instances, leads)
	}
	return out
}

func sign(own, theirs Result) int64 {
	switch {
	case own == Missed && theirs == Reached:
		return 1
	case own == Reached && theirs == Missed:
		return -1
	}
	return 0
}

func (d difference) next(now time.Duration, current int64, confirm time.Duration) difference {
	if current != d.current {
		d.current, d.since = current, now
	}
	if now-d.since >= confirm {
		d.confirmed = current
	}
	return d
}

func (d difference) noteMissingResult(now time.Duration, own, theirs Result) difference {
	if !d.lacksResult {
		d.lacksSince = now
	}
	d.lacksResult = own.isKnown() && !theirs.isKnown()
	return d
}

// best returns a node's best result for any of the servers.
func (s *Service) best(node int) Result {
	best := Missed
	for _, server := range s.Servers {
		best = min(best, server.Results[node])
	}
	return best
}

// Leads is the outcome of one Step. It does not change afterwards.
type Leads struct {
	peers      []string
	byService  [][]Lead         // each is parallel to peers
	byInstance map[string][]int // indexes into byService
	// total is the sum of all services, and common that of the services without an instance.
	total, common []Lead
}

func newLeads(peers []string) *Leads {
	return &Leads{peers: peers, byInstance: map[string][]int{}, total: make([]Lead, len(peers)), common: make([]Lead, len(peers))}
}

func (l *Leads) record(instances []string, leads []Lead) {
	for _, name := range instances {
		l.byInstance[name] = append(l.byInstance[name], len(l.byService))
	}
	l.byService = append(l.byService, leads)
	for n, lead := range leads {
		l.total[n].add(lead, 1)
		if len(instances) == 0 {
			l.common[n].add(lead, 1)
		}
	}
}

// Balances reports whether an instance has an address of a virtual server.
func (l *Leads) Balances(instance string) bool { return len(l.byInstance[instance]) > 0 }

// Of returns a peer's lead in the virtual servers of some instances, and in those of no instance. If the
// instances have none, as the inner gateway under NAT, all virtual servers count.
func (l *Leads) Of(peer string, instances []string) Lead {
	n := slices.Index(l.peers, peer)
	if n < 0 {
		return Unknown
	}
	var services []int
	for _, name := range instances {
		services = append(services, l.byInstance[name]...)
	}
	if len(services) == 0 {
		return l.total[n]
	}
	slices.Sort(services)
	sum := l.common[n]
	for _, at := range slices.Compact(services) {
		sum.add(l.byService[at][n], 1)
	}
	return sum
}
