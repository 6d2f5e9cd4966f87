package cloud

import (
	"context"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/internal/cloud/reassign"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// This file gathers the evidence for a reassign.Newcomer, and carries out its verdict.

const (
	probeInterval = time.Second
	// rereadTime is how often a waiting newcomer asks the provider again.
	rereadTime = 10 * time.Second
	// maxProbed is how many addresses of a unit are probed.
	maxProbed = 4
)

// Company is what this node knows about the other nodes of its cluster. The zero value has none.
type Company struct {
	Expected   bool     // it is configured to have some
	Quorum     bool     // it belongs to a majority of the voters
	KeyRefused bool     // a seed has lately refused it
	Left       []string // the members that have shut down in order
	Port       uint16   // the mesh's, which firewalls allow between the nodes
}

func (c Company) standing() reassign.Standing {
	switch {
	case c.Quorum:
		return reassign.InQuorum
	case c.Expected:
		return reassign.Apart
	}
	return reassign.Standalone
}

// newcomer is the state of a unit that may not have found its cluster.
type newcomer struct {
	reassign.Newcomer
	verdict     reassign.Verdict
	isInquiring bool
}

// inherit takes over what the unit that a reload replaces has learnt.
func (u *unit) inherit(previous []*unit) {
	if at := slices.IndexFunc(previous, func(o *unit) bool { return o.name == u.name }); at >= 0 {
		u.newcomer.Newcomer = previous[at].newcomer.Newcomer
		u.nomination = previous[at].nomination
	}
	isShared := func(p provider.Place) bool { return u.partOf(p.Address) >= 0 }
	for _, o := range previous {
		if slices.ContainsFunc(o.machine.View().Places, isShared) {
			u.machine.Confirm(o.machine.Confirmed())
		}
	}
}

// admit updates a unit's verdict. The caller holds the mutex.
func (s *Service) admit(u *unit, now time.Duration, i *ipc.InstanceStatus, holds bool, company Company) {
	n := &u.newcomer
	knowsHolder := len(i.Heard) > 0 || !u.seen && holds
	for _, m := range u.members {
		knowsHolder = knowsHolder || m.Holds
	}
	was := n.verdict
	n.verdict = n.Judge(now, reassign.Arrival{
		Alone: company.Expected && !s.hasMet, KeyRefused: company.KeyRefused, KnowsHolder: knowsHolder, Holds: holds,
	})
	if (was == reassign.Wait) != (n.verdict == reassign.Wait) {
		s.busy.Go(s.publish)
	}
	if n.verdict != reassign.Proceed && !n.isInquiring {
		n.isInquiring = true
		s.busy.Go(func() { s.inquire(u, company.Port) })
	}
}

// inquire reads and probes a unit's addresses until it may proceed.
func (s *Service) inquire(u *unit, port uint16) {
	ctx, cancel := context.WithCancel(s.life)
	defer cancel()
	s.busy.Go(func() { s.locate(ctx, u) })
	for {
		round, endRound := context.WithTimeout(ctx, probeInterval)
		answered := s.probeAddresses(round, u, port)
		s.publish() // the snapshot shows whether adverts arrive, and whether this node has answered itself
		s.turn()
		s.mu.Lock()
		u.newcomer.Probed(answered)
		u.newcomer.isInquiring = u.newcomer.verdict != reassign.Proceed && slices.Contains(s.units, u) && ctx.Err() == nil
		continues := u.newcomer.isInquiring
		s.mu.Unlock()
		s.wakeUp()
		<-round.Done()
		endRound()
		if !continues {
			return
		}
	}
}

func (s *Service) probeAddresses(ctx context.Context, u *unit, port uint16) (answered bool) {
	addresses := u.hostAddresses()
	return slices.Contains(host.Parallel(addresses[:min(len(addresses), maxProbed)], func(a netip.Addr) bool {
		return s.set.Answers(ctx, netip.AddrPortFrom(a, port), u.parts[u.partOf(a)].Interface)
	}), true)
}

// locate asks the provider whether a machine that is not a member has one of the addresses.
func (s *Service) locate(ctx context.Context, u *unit) {
	for pause := time.Duration(0); clock.Wait(ctx, pause); {
		s.mu.Lock()
		isReady := u.isReady()
		pace := u.pace()
		s.mu.Unlock()
		if !isReady {
			pause = probeInterval / 20
			continue
		}
		places, err := s.readHere(u)
		pause = max(rereadTime, pace*rereadTime/pollInterval)
		isForeign := func(p provider.Place) bool { return !p.Known || strings.HasPrefix(string(p.At), "/") }
		s.mu.Lock()
		u.newcomer.Located(err != nil || len(places) == 0 || slices.ContainsFunc(places, isForeign))
		s.mu.Unlock()
		s.wakeUp()
	}
}

// hostAddresses returns the unit's addresses, without those that stand for a route.
func (u *unit) hostAddresses() (out []netip.Addr) {
	for _, p := range u.parts {
		for _, a := range p.Addresses {
			if !slices.ContainsFunc(p.Prefixes, func(r netip.Prefix) bool { return r.Addr() == a }) {
				out = append(out, a)
			}
		}
	}
	return out
}

// barred is why a newcomer must not hold.
const barred = "another machine serves the addresses, and this node has not joined its cluster; see keepmesh preflight"
