package diagnose

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/majority"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// ballot is the result of asking the voters for a lease on behalf of one node.
type ballot struct {
	voters, needed int
	waits          []time.Duration // for each voter that would grant it, ascending: until it votes
	obstacles      []string        // why each of the others would not
	starting       []string        // the voters with a wait
	unproven       int             // how many of waits have not been seen to be able to vote
	lossy          []string        // the voters whose answers the node often misses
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
	if b.voters == 0 {
		return strings.Join(b.obstacles, ", ")
	}
	return strings.Join(append(slices.Clone(b.obstacles), fmt.Sprintf("%s%d of %d voters are needed",
		phrase.Either(len(b.obstacles) > 0, "and ", ""), b.needed, b.voters)), ", ")
}

// isOutsideTheCluster reports whether the queried node has a mesh.conf, but knows no voters, as after
// its removal or without its key.
func (in *Input) isOutsideTheCluster() bool { return in.Cluster != "" && in.Quorum.Voters == 0 }

// node returns the report of the named node, or nil.
func (in *Input) node(name string) *status.Node {
	if name == in.Self.Name {
		return &in.Self
	}
	if at := slices.IndexFunc(in.Others, func(n status.Node) bool { return n.Name == name }); at >= 0 {
		return &in.Others[at]
	}
	return nil
}

// isRunning reports whether the node can vote. One that is only late with its report still does.
func isRunning(n *status.Node) bool { return n != nil && (n.Live || n.Late) }

// votesWithoutReporting reports whether packet loss or the failure of the cluster's network has kept a voter
// from reporting, but not from voting.
func (in *Input) votesWithoutReporting(candidate, voter *status.Node) bool {
	isExplained := voter != nil && (voter.Signs.Lossy || in.hasVotesWithoutRaft())
	return isExplained && isTrusted(candidate) && voterContact(candidate, voter.Name).State == ipc.VoterVoting
}

// voterContact returns the state of a voter as n sees it.
func voterContact(n *status.Node, voter string) ipc.VoterState {
	if at := slices.IndexFunc(n.Voters, func(v ipc.VoterState) bool { return v.Node == voter }); at >= 0 {
		return n.Voters[at]
	}
	return ipc.VoterState{}
}

// votersOf returns the voters that n asks for leases.
func (in *Input) votersOf(n *status.Node) []string {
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
func startupWait(observer, voter *status.Node) (wait time.Duration) {
	for _, c := range []ipc.VoterState{voterContact(voter, voter.Name), voterContact(observer, voter.Name)} {
		if c.State == ipc.VoterStarting || c.State == ipc.VoterRestarting {
			wait = max(wait, cmp.Or(time.Duration(c.WaitMS)*time.Millisecond, lease.Promise(lease.MaxDuration)))
		}
	}
	return wait
}

// confirmationTime is how long after the loss of a node a voter may wait for Raft to confirm the set of
// voters. The lost node may have led Raft. The followers notice that within three heartbeat
// timeouts, and a failed election takes two more. The sixth covers the voter's next poll of
// the store and the successor's next claim.
const confirmationTime = 6 * ipc.RaftHeartbeat

// poll predicts the votes that a candidate gets after the node lost has died. lost may be nil.
func (in *Input) poll(candidate, lost *status.Node) *ballot {
	key := [2]*status.Node{candidate, lost}
	if b := in.ballots[key]; b != nil {
		return b
	}
	names := in.votersOf(candidate)
	b := &ballot{voters: len(names)}
	if len(names) > 0 {
		b.needed = len(names)/2 + 1
	} else if in.isOutsideTheCluster() && candidate == &in.Self {
		b.needed = 1
		b.obstacles = []string{candidate.Name + " is not part of a running cluster, so it gets no lease"}
	}
	cutOff := in.cutOffBy(lost, candidate, names)
	for _, name := range names {
		voter, gateway := in.node(name), cutOff[name]
		switch {
		case voter != nil && voter == lost:
		case !isRunning(voter) && !in.votesWithoutReporting(candidate, voter):
			b.obstacles = append(b.obstacles, name+" is "+downOrUnreachable(voter))
		case voterContact(candidate, name).State == ipc.VoterUnreachable:
			b.obstacles = append(b.obstacles, fmt.Sprintf("%s gets no reply from %s on %s", candidate.Name, name, in.peerLinkOf(name)))
			b.hidden = b.hidden || voterContact(voter, name).State != ipc.VoterStarting // else the peer link may not be up yet
		case voterContact(candidate, name).State == ipc.VoterRefusing:
			b.obstacles = append(b.obstacles, name+" has not agreed on the set of voters")
		case gateway.IsValid():
			b.obstacles = append(b.obstacles, fmt.Sprintf("%s reaches %s only through %s on %s", candidate.Name, name, gateway, lost.Name))
			b.hidden = true
		default:
			wait, c := startupWait(candidate, voter), voterContact(candidate, name)
			if lost != nil && (c.NeedsSet || voterContact(voter, name).NeedsSet) {
				wait = max(wait, confirmationTime)
			}
			b.waits = append(b.waits, wait)
			if c.State == ipc.VoterUnconfirmed || c.State == ipc.VoterStarting && c.WaitMS == 0 {
				b.unproven++
			}
			if c.Lossy || voter.Signs.Lossy {
				b.lossy = append(b.lossy, name)
			}
			if wait > 0 {
				b.starting = append(b.starting, name)
			}
		}
	}
	if joining := slices.DeleteFunc(slices.Clone(in.Voters), func(name string) bool { return slices.Contains(names, name) }); len(joining) > 0 {
		b.obstacles = append(b.obstacles, phrase.Listed(joining)+phrase.Either(len(joining) == 1, " has", " have")+" just joined and will vote in a few seconds")
	}
	slices.Sort(b.waits)
	in.ballots[key] = b
	return b
}

// cutOffBy returns the voters that a candidate reaches only through the node lost, each with the address of
// that gateway. lost may be nil.
func (in *Input) cutOffBy(lost, candidate *status.Node, voters []string) map[string]netip.Addr {
	if lost == nil {
		return nil
	}
	death := majority.Failure{Node: lost.Name, Has: func(a netip.Addr) bool { return hasAddress(lost, a) }}
	return majority.After(death, candidate.Name, voters, func(name string) (paths majority.Paths) {
		if n := in.node(name); n != nil {
			paths.Gateways = n.Gateways
		}
		return paths
	}).CutOff
}

// hasAddress reports whether an address is n's own or one that it holds.
func hasAddress(n *status.Node, a netip.Addr) bool {
	matches := func(prefix string) bool { return phrase.BareAddress(prefix) == a.String() }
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
func (in *Input) voters() (out []status.Voter) {
	all := append([]status.Node{in.Self}, in.Others...)
	at := slices.IndexFunc(all, func(n status.Node) bool { return isTrusted(&n) && len(n.Voters) > 0 })
	if at < 0 {
		return nil
	}
	for _, name := range in.votersOf(&all[at]) {
		v := status.Voter{Node: name}
		if voter := in.node(name); isRunning(voter) {
			v.Running = true
			confirmed := true
			for n := range all {
				observer := &all[n]
				if !isTrusted(observer) {
					continue
				}
				v.WaitMS = max(v.WaitMS, startupWait(observer, voter).Milliseconds())
				v.Through = append(v.Through, in.detours(all, observer, voter)...)
				switch voterContact(observer, name).State {
				case ipc.VoterUnreachable:
					v.UnreachableFrom = append(v.UnreachableFrom, observer.Name)
				case ipc.VoterUnconfirmed, ipc.VoterRefusing:
					confirmed = false
				case ipc.VoterVoting, ipc.VoterStarting, ipc.VoterRestarting:
				}
			}
			v.Voting = confirmed && v.WaitMS == 0 && len(v.UnreachableFrom) == 0
		}
		out = append(out, v)
	}
	return out
}

// detours returns the third nodes that the traffic between a node and a voter depends on.
func (in *Input) detours(all []status.Node, from, voter *status.Node) (out []status.Detour) {
	if len(from.Gateways[voter.Name])+len(voter.Gateways[from.Name]) == 0 {
		return nil
	}
	for n := range all {
		if via := &all[n]; via.Name != from.Name && len(in.cutOffBy(via, from, []string{voter.Name})) > 0 {
			out = append(out, status.Detour{From: from.Name, Via: via.Name})
		}
	}
	return out
}

// unreliableVoters warns of voters that keep refusing, and of lossy links to voters.
func (c *alarmList) unreliableVoters(in *Input) {
	var refusing []string
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		for _, v := range n.Voters {
			switch {
			case !isTrusted(&n) || !isRunning(in.node(v.Node)):
			case v.Lossy:
				c.add(status.OfPort, "", "%s, so a failover may be slow. Check the cables and switch ports.", lossText(n.Name, v.Node)).
					because(status.CausePacketLoss).of(v.Node).on(n.Name)
			case v.State == ipc.VoterRefusing && v.Node != n.Name && !slices.Contains(refusing, v.Node):
				refusing = append(refusing, v.Node)
				c.add(status.OfMesh, "", "%s does not vote for %s until both have the same set of voters. After a start, that can take some seconds. "+
					"If it lasts for minutes, check that both reach the cluster's leader, and reboot a node that came from another cluster.", v.Node, n.Name).
					because(status.CauseVotersDiffer).of(v.Node).on(n.Name)
			}
		}
	}
}

func lossText(node, other string) string { return "High packet loss between " + node + " and " + other }
