// Package majority says whether a node still reaches a majority of the voters after one failure.
// It is pure: the members report their paths.
package majority

import (
	"net/netip"
	"slices"
)

// Paths describes how one node reaches the others. The zero value has two direct paths to each.
type Paths struct {
	// OnlyPath is the interface of its bind address. It is empty if bind uses two physical ports.
	OnlyPath string `json:"only_path,omitempty"`
	// Gateways has the first hop of each path, for the members to which no path is direct.
	Gateways map[string][]netip.Addr `json:"gateways,omitempty"`
	// OnLAN lists the members whose lease messages also arrive on another physical port than that of OnlyPath.
	OnLAN []string `json:"on_lan,omitempty"`
}

// Failure is the loss of one node or one network. The zero value is no failure.
type Failure struct {
	// Node has died, and Has reports whether an address has gone with it.
	Node string
	Has  func(netip.Addr) bool
	// OfNetwork means that the network of the candidate's OnlyPath has failed.
	OfNetwork bool
}

// Tally is what a failure leaves of one candidate's votes.
type Tally struct {
	HasMajority bool
	// CutOff has the voters that still run but are out of reach, each with the gateway that has died, if any.
	CutOff map[string]netip.Addr
}

// After counts the voters that exchange messages with a candidate after a failure.
func After(f Failure, candidate string, voters []string, pathsOf func(node string) Paths) (t Tally) {
	own, reached := pathsOf(candidate), 0
	for _, voter := range voters {
		if voter == f.Node {
			continue
		}
		other := pathsOf(voter)
		gateway := f.deadGateway(own.Gateways[voter], other.Gateways[candidate])
		sharesLAN := slices.Contains(own.OnLAN, voter) && slices.Contains(other.OnLAN, candidate)
		hasLostNetwork := f.OfNetwork && own.OnlyPath != "" && !sharesLAN
		if voter == candidate || (!gateway.IsValid() && !hasLostNetwork) {
			reached++
			continue
		}
		if t.CutOff == nil {
			t.CutOff = map[string]netip.Addr{}
		}
		t.CutOff[voter] = gateway
	}
	t.HasMajority = 2*reached > len(voters)
	return t
}

// deadGateway returns a first hop if all those of one direction have died.
func (f Failure) deadGateway(directions ...[]netip.Addr) netip.Addr {
	survives := func(hop netip.Addr) bool { return f.Has == nil || !f.Has(hop) }
	for _, hops := range directions {
		if len(hops) > 0 && !slices.ContainsFunc(hops, survives) {
			return hops[0]
		}
	}
	return netip.Addr{}
}
