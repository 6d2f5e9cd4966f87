package lanmon

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// LossSample is how many probes it takes to tell a lossy network from a host that is down. The
// network counts as lossy if at most lossyReplies of them get a reply.
const LossSample = 12

const lossyReplies = 8

// IsLossy reports whether so few replies indicate packet loss. It scales to the probes that were
// actually sent, since a busy machine may run out of time.
func IsLossy(replies, sent int) bool { return replies*LossSample <= lossyReplies*sent }

// silentHosts keeps the results of probing the own addresses of members that gossip has lost.
type silentHosts struct {
	mu    sync.Mutex
	hosts map[string]*silentHost // by UUID
}

type silentHost struct {
	next time.Time // the next probe
	last lan.Record
	// sent and replied count the recent probes since the host last began to reply.
	sent, replied int
}

// ProbeSilentHosts probes the silent members until ctx ends. In a large cluster it probes less often, because the host
// has to reply to every member.
func (s *Scanner) ProbeSilentHosts(ctx context.Context, members func() mesh.View) {
	for pause := time.Second; clock.Wait(ctx, pause); {
		view := members()
		pause = time.Second * time.Duration(1+len(view.Nodes)/host.MaxFanOut)
		for _, n := range s.silent.due(&view) {
			snap := s.proc.LastSnapshot()
			dev, address := HostLAN(&snap, n)
			if !address.IsValid() || slices.ContainsFunc(snap.Instances, func(i ipc.InstanceStatus) bool { return i.Unasked && i.Interface == dev }) {
				continue
			}
			target := lan.Target{Dev: dev, Addr: address}
			r, err := s.lan.Probe(ctx, lan.Request{Target: target, Urgent: s.silent.of(n.UUID).last.Sent.IsZero()})
			if err == nil && s.lan.Support(target.LAN()) != lan.AllDropped {
				s.silent.record(n.UUID, r)
			}
		}
	}
}

// due returns the silent members whose next probe is due, and forgets those that reply again.
func (s *silentHosts) due(view *mesh.View) (list []*mesh.Node) {
	others := ringAfter(view, view.Self)
	// Gossip probes the members in rounds, in an order that changes from round to round.
	longestGap := time.Duration(2*len(others)-1)*host.GossipProbeInterval + host.GossipProbeInterval/5
	period := time.Duration(len(others)+1) * time.Second
	s.mu.Lock()
	defer s.mu.Unlock()
	hosts := map[string]*silentHost{}
	for _, n := range others {
		if n.Status == mesh.Left || n.Status == mesh.Alive && n.Contact <= longestGap {
			continue
		}
		h := s.hosts[n.UUID]
		if h == nil {
			h = &silentHost{next: time.Now().Add(rand.N(period) * time.Duration(boolToInt(len(others) > watchers)))}
		}
		if n.Status == mesh.Alive && n.Contact < time.Since(h.last.Sent) {
			// The member has replied to gossip since the last probe, so this is a new silence.
			h.last, h.sent, h.replied = lan.Record{}, 0, 0
		}
		hosts[n.UUID] = h
		if !time.Now().Before(h.next) {
			h.next = time.Now().Add(period)
			list = append(list, n)
		}
	}
	s.hosts = hosts
	return list
}

func (s *silentHosts) record(uuid string, r lan.Record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	h := s.hosts[uuid]
	if h == nil {
		return
	}
	h.last = r
	switch {
	case r.Replied():
		h.sent, h.replied = h.sent+1, h.replied+1
	case h.replied == 0 || r.Misses >= silentMisses:
		h.sent, h.replied = 0, 0
	default:
		h.sent++
	}
	if h.sent > LossSample {
		h.sent, h.replied = h.sent/2, (h.replied+1)/2
	}
}

func (s *silentHosts) of(uuid string) silentHost {
	s.mu.Lock()
	defer s.mu.Unlock()
	if h := s.hosts[uuid]; h != nil {
		return *h
	}
	return silentHost{}
}

// HostSign returns whether a silent member's host has replied to the background probes, and whether
// many of them were lost. The reply of a proxy says nothing about the host.
func (s *Scanner) HostSign(n *mesh.Node) (sign status.Sign, lossy bool) {
	h := s.silent.of(n.UUID)
	switch {
	case h.last.Sent.IsZero():
		return status.Unasked, false
	case h.replied == 0:
		return status.Silent, false
	case h.replied == 1 && n.Contact > 0 && n.Contact-time.Since(h.last.Sent) < contactLost:
		return status.Unasked, false // gossip has such gaps, so the reply may be from before the failure
	case !h.last.Replied(), !slices.ContainsFunc(slices.Collect(maps.Keys(h.last.MACs)), func(mac netif.MAC) bool { return s.isHost(n, mac) }):
		return status.Unasked, false
	}
	return status.Answers, h.sent-h.replied > 1 && IsLossy(h.replied, h.sent)
}
