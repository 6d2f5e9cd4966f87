package fencedefault

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// Kind classifies an obstacle.
type Kind int

// The kinds of obstacles. Those up to Unreachable may end by themselves within seconds.
const (
	NotReady Kind = iota + 1
	SeveralHolders
	PortClosed
	SilentLAN
	Unreachable
	StatedPair
	TooManyAddresses
	Owner
	Outsider
	StopScript
	MixedPolicies
	AddressTwice
	Minority
	SeparatePath
	Gateway
)

// MayPass reports whether an obstacle of this kind can be a passing state of a healthy cluster.
func (k Kind) MayPass() bool { return k <= Unreachable }

// Obstacle is a reason why the policy quorum would harm a cluster.
type Obstacle struct {
	Kind    Kind
	Subject string // an address or a node; with Kind, it identifies the obstacle
	Reason  string // a clause that follows "because"
	Remedy  string // a sentence without its full stop; it never names quorum
}

func (o Obstacle) String() string { return o.Reason + ". " + o.Remedy }

// Decision is the result of Decide. It is zero if no address would gain from fencing.
type Decision struct {
	Fences   bool
	Obstacle *Obstacle // the most lasting one
}

// MaxAddresses is lease.MaxAddresses, the number of addresses that the voters can promise.
const MaxAddresses = 8192

// exempt is the remedy that suits every obstacle of one instance.
const exempt = "give the instance `fencing_policy availability`"

// Decide says whether a cluster with three votes begins to fence by default.
func Decide(members []Member) Decision {
	isKnown := !slices.ContainsFunc(members, isUnreachable)
	if isKnown && !hasInstance(members, mayBeFenced) {
		return Decision{}
	}
	if found := slices.Concat(lasting(members, isUnnamed), passing(members), ofSilentLANs(members)); len(found) > 0 {
		return Decision{Obstacle: &found[0]}
	}
	return Decision{Fences: true}
}

// Standing returns the first obstacle of a cluster that is fenced already, or nil. It may miss one that
// depends on an unreachable member.
func Standing(members []Member) *Obstacle {
	found := lasting(WithoutGaps(members), isUnnamed)
	if !slices.ContainsFunc(members, isUnreachable) {
		found = append(found, ofSilentLANs(members)...)
	}
	for _, o := range found {
		if o.Kind != StatedPair { // that only doubts whether the fence should begin
			return &o
		}
	}
	return nil
}

// WithoutGaps returns the members as if each unreachable one had direct paths, and were like the router with
// the most instances.
func WithoutGaps(members []Member) []Member {
	var most []Instance
	for _, m := range members {
		if len(m.Instances) > len(most) {
			most = m.Instances
		}
	}
	members = slices.Clone(members)
	for n := range members {
		m := &members[n]
		if m.IsUnreachable && !m.IsWitness {
			m.Instances = most
		}
		m.IsUnreachable = false
	}
	return members
}

// Added returns the first obstacle that a new configuration or member adds to a fenced cluster, or nil.
func Added(before, after []Member) *Obstacle {
	type identity struct {
		kind    Kind
		subject string
	}
	known := map[identity]bool{}
	for _, o := range lasting(before, mayBeFenced) { // deleting the line `fencing_policy quorum` changes nothing
		known[identity{o.Kind, o.Subject}] = true
	}
	for _, o := range lasting(after, isUnnamed) {
		if !known[identity{o.Kind, o.Subject}] {
			return &o
		}
	}
	return nil
}

// selection chooses the instances whose obstacles count.
type selection func(Instance) bool

func isUnnamed(i Instance) bool   { return i.Policy == Unnamed }
func mayBeFenced(i Instance) bool { return i.Policy != Availability }

func isUnreachable(m Member) bool { return m.IsUnreachable }

func hasInstance(members []Member, counts selection) bool {
	return slices.ContainsFunc(members, func(m Member) bool { return slices.ContainsFunc(m.Instances, counts) })
}

// passing returns the obstacles in the present state of the members, the most lasting first.
func passing(members []Member) (found []Obstacle) {
	holders := map[netip.Addr]int{}
	for _, m := range members {
		switch {
		case m.IsUnreachable: // it would return under the previous policy
			found = append(found, Obstacle{Unreachable, m.Name, m.Name + " is unreachable", "Bring it back, or remove it with `keepmesh cluster remove`"})
		case m.NotReady != "":
			found = append(found, Obstacle{NotReady, m.Name, m.Name + " is not ready for leases (" + m.NotReady + ")", "Check `keepmesh status` on that node"})
		case len(m.Unanswered) > 0:
			found = append(found, ClosedPort(&m))
		}
		for _, i := range m.Instances {
			for _, a := range shared(i) {
				if i.Holds && isUnnamed(i) {
					holders[a]++
				}
			}
		}
	}
	for _, a := range slices.SortedFunc(maps.Keys(holders), netip.Addr.Compare) {
		if holders[a] > 1 { // on two LANs, and a lease names only the address
			found = append(found, Obstacle{SeveralHolders, a.String(), a.String() + " has several holders", "If they serve different LANs, " + exempt})
		}
	}
	slices.SortStableFunc(found, func(a, b Obstacle) int { return int(b.Kind - a.Kind) })
	return found
}

// ClosedPort returns the obstacle of a member whose pings are unanswered.
func ClosedPort(m *Member) Obstacle {
	reason := fmt.Sprintf("%s gets no reply from %s on UDP port %d", m.Name, strings.Join(m.Unanswered, " and "), m.Port)
	return Obstacle{PortClosed, m.Name, reason, "Open that port between all nodes"}
}

// lasting returns the obstacles in the configuration and the topology.
func lasting(members []Member, counts selection) []Obstacle {
	found := ofSize(members)
	if slices.ContainsFunc(members, isUnreachable) {
		return found // its instances are unknown
	}
	return slices.Concat(found, ofInstances(members, counts), ofAddresses(members, counts), ofFailures(members, counts))
}

func ofSize(members []Member) (found []Obstacle) {
	size, hasWitness := 0, false
	leased := map[netip.Addr]bool{}
	for _, m := range members {
		size, hasWitness = max(size, m.Size), hasWitness || m.IsWitness
		for _, i := range m.Instances {
			for _, a := range i.Addresses {
				if mayBeFenced(i) {
					leased[a] = true
				}
			}
		}
	}
	if size == 2 && !hasWitness {
		found = append(found, Obstacle{
			StatedPair, "", "bootstrap_expect is 2, so the third node may be a replacement", "If it stays, raise bootstrap_expect to 3 in each mesh.conf and reload",
		})
	}
	if len(leased) > MaxAddresses {
		reason := fmt.Sprintf("it has %d addresses, and leases cover at most %d", len(leased), MaxAddresses)
		found = append(found, Obstacle{TooManyAddresses, "", reason, "Give some instances `fencing_policy availability`"})
	}
	return found
}

func ofInstances(members []Member, counts selection) (found []Obstacle) {
	for _, m := range members {
		for _, i := range m.Instances {
			if !counts(i) {
				continue
			}
			add := func(kind Kind, remedy, format string, args ...any) {
				found = append(found, Obstacle{kind, subjectOf(i), fmt.Sprintf(format, args...), remedy + ", or " + exempt})
			}
			if i.IsOwner {
				add(Owner, "Use a lower priority", "%s owns the addresses of %s (priority 255)", m.Name, i.Name)
			}
			if i.Outsider != "" {
				add(Outsider, "Let that router join", "%s is a router of %s, but no member", i.Outsider, i.Name)
			}
			if i.StopScript != "" {
				add(StopScript, "Let the script exit with 1 instead", "vrrp_script %s of %s stops the daemon, which also removes the node's vote", i.StopScript, i.Name)
			}
			if i.Declining != "" {
				add(MixedPolicies, "Remove that line", "%s is in a sync group with %s, which has `fencing_policy availability`", i.Name, i.Declining)
			}
		}
	}
	return found
}

// subjectOf identifies an instance across nodes and renames.
func subjectOf(i Instance) string {
	if len(i.Addresses) == 0 {
		return i.Name
	}
	return slices.MinFunc(i.Addresses, netip.Addr.Compare).String()
}

// shared returns the addresses of an instance, except link-local ones, which may exist on each LAN.
func shared(i Instance) []netip.Addr {
	return slices.DeleteFunc(slices.Clone(i.Addresses), netip.Addr.IsLinkLocalUnicast)
}

// use is how the members have one address.
type use struct {
	instance  string   // of a member on which it counts; empty if there is none
	routers   []string // one entry for each instance that has it
	declining string   // a member that names availability for it
}

func usesOf(members []Member, counts selection) map[netip.Addr]use {
	uses := map[netip.Addr]use{}
	for _, m := range members {
		for _, i := range m.Instances {
			for _, a := range slices.Compact(slices.SortedFunc(slices.Values(shared(i)), netip.Addr.Compare)) {
				u := uses[a]
				u.routers = append(u.routers, m.Name)
				if counts(i) {
					u.instance = i.Name
				}
				if i.Policy == Availability {
					u.declining = m.Name
				}
				uses[a] = u
			}
		}
	}
	maps.DeleteFunc(uses, func(_ netip.Addr, u use) bool { return u.instance == "" })
	return uses
}

func ofAddresses(members []Member, counts selection) (found []Obstacle) {
	hosts := len(slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return m.IsWitness }))
	uses := usesOf(members, counts)
	for _, a := range slices.SortedFunc(maps.Keys(uses), netip.Addr.Compare) {
		u := uses[a]
		add := func(kind Kind, remedy, format string, args ...any) {
			found = append(found, Obstacle{kind, a.String(), fmt.Sprintf(format, args...), remedy})
		}
		routers := len(slices.Compact(slices.Clone(u.routers)))
		switch {
		case routers < len(u.routers):
			add(AddressTwice, "Give both `fencing_policy availability`", "two instances of one node have %s, and a lease names only the address", a)
		case u.declining != "":
			add(MixedPolicies, "Use the same line on all nodes, or none", "%s has `fencing_policy availability` for %s, and other nodes do not", u.declining, u.instance)
		case 2*routers <= hosts: // the votes of unrelated hosts would decide whether it is served
			add(Minority, "Add it to more nodes, split the cluster, or "+exempt, "%s (%s) is on only %d of the cluster's %d routers", a, u.instance, routers, hosts)
		}
	}
	return found
}
