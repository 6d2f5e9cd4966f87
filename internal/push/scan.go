package push

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

const (
	// maxScanEstimate is the longest that the probes of a push may be expected to take. scanTimeout also
	// allows for the tests of hosts that reply, and for concurrent pushes, which share the budget.
	maxScanEstimate, scanTimeout = 2 * time.Minute, 10 * time.Minute
	// shortList is the number of addresses that a node probes in one request. Every node probes such a
	// list, and a longer one is divided among them.
	shortList = 8
	// maxNamedUnprobed limits the addresses that a refusal names.
	maxNamedUnprobed = 5
)

// scan probes the new addresses of one push in rounds. In each round, every node probes its share for
// about scanTime, and the rest is then divided again, so a node may be slow or fail.
type scan struct {
	requests map[string]*usageRequest // all new addresses of each node, by name
	// send sends requests to the nodes. It leaves out the nodes that do not reply.
	send func(context.Context, map[string]*usageRequest) map[string]*usageReply

	replies map[string]*usageReply // all results of each node
	failed  map[probeTask]bool
}

// probeTask is an address that a node is to probe.
type probeTask struct {
	node    string
	address netip.Addr
}

// round sends requests, and adds the results. It fails if another host has an address.
func (s *scan) round(ctx context.Context, requests map[string]*usageRequest) (map[string]*usageReply, error) {
	replies := s.send(ctx, requests)
	s.add(replies)
	local := s.listed(func(r *usageReply) []netip.Addr { return r.Local })
	for _, name := range slices.Sorted(maps.Keys(replies)) {
		for x := range xslices.Refs(replies[name].Used) {
			if !local[x.Prefix.Addr()] {
				return nil, x.refusal(name)
			}
		}
	}
	return replies, nil
}

func (s *scan) add(replies map[string]*usageReply) {
	for name, reply := range replies {
		s.replies[name] = cmp.Or(s.replies[name], &usageReply{})
		s.replies[name].add(reply)
	}
}

// survey asks the nodes which addresses need no probe. They probe only the address of a gateway.
func (s *scan) survey(ctx context.Context) error {
	requests := map[string]*usageRequest{}
	for name, q := range s.requests {
		requests[name] = &usageRequest{Addresses: slices.Clone(q.Addresses)}
		for a := range xslices.Refs(requests[name].Addresses) {
			a.NoProbe = true
		}
	}
	_, err := s.round(ctx, requests)
	return err
}

// probeAll probes the pending addresses, and reports its progress before each round.
func (s *scan) probeAll(ctx context.Context, report func(client.ProbeProgress)) error {
	ctx, cancel := context.WithTimeout(ctx, scanTimeout)
	defer cancel()
	total := len(s.pending())
	shares, estimate := s.divide(total <= shortList)
	if total <= shortList && estimate > maxScanEstimate { // a long vrrp_garp_interval
		shares, estimate = s.divide(false)
	}
	if estimate > maxScanEstimate {
		return fmt.Errorf("probing the %d new addresses would take about %.0f s, and the limit is %.0f s. "+
			"Add them in several pushes, or check that no other host uses them and add --skip-probes", total, estimate.Seconds(), maxScanEstimate.Seconds())
	}
	for len(shares) > 0 && ctx.Err() == nil {
		report(client.ProbeProgress{Done: total - len(s.pending()), Total: total, LeftMS: estimate.Milliseconds()})
		replies, err := s.round(ctx, shares)
		if err != nil {
			return err
		}
		s.noteFailures(shares, replies)
		shares, estimate = s.divide(false)
	}
	var left []string
	for _, address := range slices.SortedFunc(maps.Keys(s.unprobed()), netip.Addr.Compare) {
		left = append(left, address.String())
	}
	if len(left) > 0 {
		return fmt.Errorf("no node could probe %s, so another host may use %s. Check the nodes with `keepmesh status`, or add --skip-probes",
			phrase.FirstOf(left, maxNamedUnprobed), phrase.Either(len(left) == 1, "it", "them"))
	}
	return nil
}

// unprobed returns the pending addresses that a node would take now. It leaves out those whose interface is
// down on all nodes, as before a VLAN is created.
func (s *scan) unprobed() map[netip.Addr]bool {
	pending, left := s.pending(), map[netip.Addr]bool{}
	for name, q := range s.requests {
		isDown := setOf(cmp.Or(s.replies[name], &usageReply{}).Down)
		for a := range xslices.Refs(q.Addresses) {
			address := a.Prefix.Addr()
			if _, isPending := pending[address]; isPending && !isDown[address] {
				left[address] = true
			}
		}
	}
	return left
}

// noteFailures leaves a share to the other nodes if its own has made no progress with it.
func (s *scan) noteFailures(shares map[string]*usageRequest, replies map[string]*usageReply) {
	for name, share := range shares {
		if r := replies[name]; r != nil && len(r.Silent)+len(r.Replied)+len(r.Local) > 0 {
			continue
		}
		for a := range xslices.Refs(share.Addresses) {
			s.failed[probeTask{name, a.Prefix.Addr()}] = true
		}
	}
}

// listed returns the addresses that any node has in a list of its replies.
func (s *scan) listed(list func(*usageReply) []netip.Addr) map[netip.Addr]bool {
	found := map[netip.Addr]bool{}
	for _, reply := range s.replies {
		for _, address := range list(reply) {
			found[address] = true
		}
	}
	return found
}

// pending returns the addresses that need a probe and have no result, each with the nodes that can probe it.
func (s *scan) pending() map[netip.Addr][]string {
	settled := s.listed(func(r *usageReply) []netip.Addr { return slices.Concat(r.Local, r.Silent, r.Replied) })
	pending := map[netip.Addr][]string{}
	for _, name := range slices.Sorted(maps.Keys(s.requests)) {
		reply := s.replies[name]
		var hasNoARP, isDown map[netip.Addr]bool
		if reply != nil {
			hasNoARP, isDown = setOf(reply.NoARP), setOf(reply.Down)
		}
		for a := range xslices.Refs(s.requests[name].Addresses) {
			address := a.Prefix.Addr()
			if a.NoProbe || settled[address] || hasNoARP[address] {
				continue
			}
			nodes := pending[address]
			if reply != nil && !isDown[address] && !s.failed[probeTask{name, address}] {
				nodes = append(nodes, name)
			}
			pending[address] = nodes
		}
	}
	for address := range s.listed(func(r *usageReply) []netip.Addr { return r.NoARP }) {
		if len(pending[address]) == 0 {
			delete(pending, address)
		}
	}
	return pending
}

func setOf(addresses []netip.Addr) map[netip.Addr]bool {
	set := map[netip.Addr]bool{}
	for _, address := range addresses {
		set[address] = true
	}
	return set
}

// divide gives each pending address to the node that would finish it first, or to all that can probe it. It
// returns the requests, and how long the slowest would take.
func (s *scan) divide(toAll bool) (shares map[string]*usageRequest, estimate time.Duration) {
	pending := s.pending()
	order := slices.SortedFunc(maps.Keys(pending), func(a, b netip.Addr) int {
		return cmp.Or(cmp.Compare(len(pending[a]), len(pending[b])), a.Compare(b))
	})
	busy := map[string]time.Duration{}
	finish := func(node string) time.Duration {
		return busy[node] + max(lan.Gap, time.Duration(s.replies[node].GapMS)*time.Millisecond)
	}
	isAssigned := map[probeTask]bool{}
	for _, address := range order {
		nodes := pending[address]
		if !toAll && len(nodes) > 1 {
			nodes = []string{slices.MinFunc(nodes, func(a, b string) int { return cmp.Compare(finish(a), finish(b)) })}
		}
		for _, node := range nodes {
			isAssigned[probeTask{node, address}] = true
			busy[node] = finish(node)
			estimate = max(estimate, busy[node])
		}
	}
	shares = map[string]*usageRequest{}
	for name := range busy {
		isOthers := func(a newAddress) bool { return a.NoProbe || !isAssigned[probeTask{name, a.Prefix.Addr()}] }
		shares[name] = &usageRequest{Addresses: slices.DeleteFunc(slices.Clone(s.requests[name].Addresses), isOthers)}
	}
	return shares, estimate
}

// unused returns the addresses for which any later reply from another host is a duplicate IP, sorted.
func (s *scan) unused() (addresses []string) {
	local := s.listed(func(r *usageReply) []netip.Addr { return r.Local })
	replies := slices.Collect(maps.Values(s.replies))
	for name := range s.replies {
		for a := range xslices.Refs(cmp.Or(s.requests[name], &usageRequest{}).Addresses) {
			address := a.Prefix.Addr()
			if a.NoProbe || local[address] {
				continue
			}
			if !slices.ContainsFunc(replies, func(r *usageReply) bool { return r.mayBeShared(address) }) {
				addresses = append(addresses, address.String())
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}
