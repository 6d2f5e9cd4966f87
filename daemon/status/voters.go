package status

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp/lease"
)

// Voter is a node that votes on leases, and whether it does so now.
type Voter struct {
	Node    string `json:"node"`
	Running bool   `json:"running"`
	Voting  bool   `json:"voting"`            // for every node that may need a lease
	WaitMS  int64  `json:"wait_ms,omitempty"` // until it votes, if it has just started
	// UnreachableFrom lists the running nodes that get no answer from it on the peer link.
	UnreachableFrom []string `json:"unreachable_from,omitempty"`
	// Through lists the nodes that reach it only through a third node.
	Through []Detour `json:"through,omitempty"`
}

// Detour says that node From reaches a voter only while node Via runs.
type Detour struct {
	From string `json:"from"`
	Via  string `json:"via"`
}

// ballot is the result of asking the voters for a lease on behalf of one node.
type ballot struct {
	voters, needed int
	waits          []time.Duration // for each voter that would grant it, ascending: until it votes
	obstacles      []string        // why each of the others would not
	starting       []string        // the voters with a wait
	hidden         bool            // a running voter is out of reach, which no other alarm explains
}

// passes reports whether a majority would grant the lease. Without known voters nothing is predicted.
func (b *ballot) passes() bool { return len(b.waits) >= b.needed }

// wait returns how long it takes until a majority votes.
func (b *ballot) wait() time.Duration {
	if b.needed == 0 || !b.passes() {
		return 0
	}
	return b.waits[b.needed-1]
}

// failure is "lb3 is down, and 2 of 3 voters are needed".
func (b *ballot) failure() string {
	return strings.Join(append(slices.Clone(b.obstacles), fmt.Sprintf("%s%d of %d voters are needed",
		either(len(b.obstacles) > 0, "and ", ""), b.needed, b.voters)), ", ")
}

// node returns the report of the named node, or nil.
func (in *Input) node(name string) *Node {
	if name == in.Self.Name {
		return &in.Self
	}
	if at := slices.IndexFunc(in.Others, func(n Node) bool { return n.Name == name }); at >= 0 {
		return &in.Others[at]
	}
	return nil
}

// running reports whether the node can vote. One that is only late with its report still does.
func (n *Node) running() bool { return n != nil && (n.Live || n.Late) }

// contact returns the state of a voter as n sees it. It is empty for an earlier release.
func (n *Node) contact(voter string) ipc.VoterState {
	if at := slices.IndexFunc(n.Voters, func(v ipc.VoterState) bool { return v.Node == voter }); at >= 0 {
		return n.Voters[at]
	}
	return ipc.VoterState{}
}

// votersOf returns the voters that n asks for leases.
func (in *Input) votersOf(n *Node) []string {
	if len(n.Voters) == 0 {
		return in.Voters
	}
	names := make([]string, len(n.Voters))
	for k, v := range n.Voters {
		names[k] = v.Node
	}
	return names
}

// startupWait returns how long a voter that has just started does not vote, as seen by an observer.
func startupWait(observer, voter *Node) (wait time.Duration) {
	for _, c := range []ipc.VoterState{voter.contact(voter.Name), observer.contact(voter.Name)} {
		if c.State == lease.Starting || c.State == lease.Restarting {
			wait = max(wait, cmp.Or(time.Duration(c.WaitMS)*time.Millisecond, lease.Promise(lease.MaxDuration)))
		}
	}
	return wait
}

// poll predicts the votes that a candidate gets after the node lost has died. lost may be nil.
func (in *Input) poll(candidate, lost *Node) *ballot {
	key := [2]*Node{candidate, lost}
	if b := in.ballots[key]; b != nil {
		return b
	}
	names := in.votersOf(candidate)
	b := &ballot{voters: len(names)}
	if len(names) > 0 {
		b.needed = len(names)/2 + 1
	}
	for _, name := range names {
		voter := in.node(name)
		gateway := lost.gatewayBetween(candidate, voter)
		switch {
		case voter != nil && voter == lost:
		case !voter.running():
			b.obstacles = append(b.obstacles, name+" is down")
		case candidate.contact(name).State == lease.Unreachable:
			b.obstacles = append(b.obstacles, fmt.Sprintf("%s gets no reply from %s on %s", candidate.Name, name, in.peerLink()))
			b.hidden = b.hidden || voter.contact(name).State != lease.Starting // else the peer link may not be up yet
		case gateway.IsValid():
			b.obstacles = append(b.obstacles, fmt.Sprintf("%s reaches %s only through %s on %s", candidate.Name, name, gateway, lost.Name))
			b.hidden = true
		default:
			wait := startupWait(candidate, voter)
			b.waits = append(b.waits, wait)
			if wait > 0 {
				b.starting = append(b.starting, name)
			}
		}
	}
	slices.Sort(b.waits)
	in.ballots[key] = b
	return b
}

// gatewayBetween returns the address of n that is the gateway between a and b, if all their paths
// in one direction lead through n. n and b may be nil.
func (n *Node) gatewayBetween(a, b *Node) netip.Addr {
	if n == nil || b == nil {
		return netip.Addr{}
	}
	for _, gateways := range [][]netip.Addr{a.Gateways[b.Name], b.Gateways[a.Name]} {
		if len(gateways) > 0 && !slices.ContainsFunc(gateways, func(g netip.Addr) bool { return !n.has(g) }) {
			return gateways[0]
		}
	}
	return netip.Addr{}
}

// has reports whether an address is n's own or one that it holds.
func (n *Node) has(a netip.Addr) bool {
	matches := func(prefix string) bool { return bareAddress(prefix) == a.String() }
	for _, prefixes := range n.Networks {
		if slices.ContainsFunc(prefixes, matches) {
			return true
		}
	}
	return slices.ContainsFunc(n.Instances, func(i ipc.InstanceStatus) bool {
		return i.IsMaster() && (slices.ContainsFunc(i.VIPs, matches) || slices.ContainsFunc(i.Excluded, matches))
	})
}

// voters returns the state of each voter, or nothing if no node uses leases.
func (in *Input) voters() (out []Voter) {
	all := append([]Node{in.Self}, in.Others...)
	at := slices.IndexFunc(all, func(n Node) bool { return n.trusted() && len(n.Voters) > 0 })
	if at < 0 {
		return nil
	}
	for _, name := range in.votersOf(&all[at]) {
		v := Voter{Node: name}
		if voter := in.node(name); voter.running() {
			v.Running = true
			confirmed := true
			for n := range all {
				observer := &all[n]
				if !observer.trusted() {
					continue
				}
				v.WaitMS = max(v.WaitMS, startupWait(observer, voter).Milliseconds())
				v.Through = append(v.Through, detours(all, observer, voter)...)
				switch observer.contact(name).State {
				case lease.Unreachable:
					v.UnreachableFrom = append(v.UnreachableFrom, observer.Name)
				case lease.Unconfirmed:
					confirmed = false
				case lease.Voting, lease.Starting, lease.Restarting:
				}
			}
			v.Voting = confirmed && v.WaitMS == 0 && len(v.UnreachableFrom) == 0
		}
		out = append(out, v)
	}
	return out
}

// detours returns the third nodes that the traffic between a node and a voter depends on.
func detours(all []Node, from, voter *Node) (out []Detour) {
	if len(from.Gateways[voter.Name])+len(voter.Gateways[from.Name]) == 0 {
		return nil
	}
	for n := range all {
		if via := &all[n]; via.Name != from.Name && via.Name != voter.Name && via.gatewayBetween(from, voter).IsValid() {
			out = append(out, Detour{From: from.Name, Via: via.Name})
		}
	}
	return out
}

// Tolerance returns how many voters the leases of the present holders can lose, now and after the
// node named removed has left the cluster. A negative number means that they have no majority. ok
// is false if no lease is in use.
func (s *Status) Tolerance(removed string) (before, after int, ok bool) {
	if len(s.Voters) == 0 {
		return 0, 0, false
	}
	needsLease := func(node string) bool {
		return node != removed && slices.ContainsFunc(s.Instances, func(i Instance) bool {
			return i.Owner == node || i.Failover != nil && i.Failover.Successor == node
		})
	}
	voters, usable := 0, 0
	for _, v := range s.Voters {
		if v.Node != removed {
			voters++
			usable += bit(v.Running && !slices.ContainsFunc(v.UnreachableFrom, needsLease))
		}
	}
	return s.Quorum.FailureTolerance, usable - voters/2 - 1, true
}

// Pending lists what keeps the cluster from being ready for the next step of a rolling upgrade:
// every warning, and every voter that does not vote.
func (s *Status) Pending() (out []string) {
	for n := range s.Alarms {
		// A rolling upgrade must not stop for a file's mode, or for failovers that are over.
		if a := &s.Alarms[n]; exitCodes[a.Severity] > 0 && a.Kind != OfSecurity && a.Kind != OfFlapping {
			out = append(out, a.String())
		}
	}
	if q := &s.Quorum; s.Cluster != "" && (!q.Have || q.Leader == "") && len(out) == 0 {
		out = append(out, "the cluster has no leader yet")
	}
	for _, m := range s.Members {
		if m.Status == "suspect" && len(out) == 0 {
			out = append(out, m.Name+" is unreachable")
		}
	}
	for n := range s.Instances {
		i := &s.Instances[n]
		if i.Fencing.Policy == "quorum" && len(s.Voters) == 0 && len(out) == 0 {
			out = append(out, "the cluster has not agreed on its voters yet")
		}
		for _, p := range i.Places(s) {
			if p.RouterState() == ipc.Init {
				out = append(out, i.Name+" is still starting on "+p.Node)
			}
		}
	}
	return append(out, s.MissingVotes()...)
}

// MissingVotes lists the voters that do not vote on leases yet. A failover may have to wait for them.
func (s *Status) MissingVotes() (out []string) {
	if count := len(s.Voters); count > 0 && count < s.Quorum.Voters {
		out = append(out, fmt.Sprintf("only %d of %d voters grant leases so far, and one is added every 8 s", count, s.Quorum.Voters))
	}
	for _, v := range s.Voters {
		switch {
		case v.Voting:
		case len(v.UnreachableFrom) > 0:
			out = append(out, fmt.Sprintf("voter %s does not reply to %s on the peer link", v.Node, listed(v.UnreachableFrom)))
		case v.WaitMS > 0:
			out = append(out, fmt.Sprintf("%s has just started and votes in %.1f s", v.Node, float64(v.WaitMS)/1000))
		default:
			out = append(out, v.Node+" does not vote")
		}
	}
	return out
}
