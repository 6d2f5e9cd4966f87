package fencing

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// waitingHeir returns a backup that waits for the lease of a silent holder to end.
func waitingHeir(t *testing.T) (*Speaker, *leaseGroup) {
	t.Helper()
	s := newCourt(t, 1, vip).nodes[1]
	group, holder := s.instances.lookup(0).leaseGroup, s.link.Routers()[0]
	holder.State.holder.LastRequest = s.loop.Now()
	group.predecessor, group.claimAt = holder, s.loop.Now().Add(time.Millisecond)
	s.Quorum.heirs.waiting = append(s.Quorum.heirs.waiting, group)
	return s, group
}

// A deadline that nothing serves would keep the loop spinning.
func TestHeirStopsWaitingWhenThePeerLinkCloses(t *testing.T) {
	for name, closeLink := range map[string]func(*Speaker){
		"at shutdown": (*Speaker).Close,
		"when it cannot be reopened": func(s *Speaker) {
			cfg := s.link.Config
			cfg.Binds = cfg.Peers[0].Addrs
			if s.SetPeerLink(cfg) == nil {
				t.Fatal("the peer link opened on a port that is in use")
			}
		},
	} {
		s, _ := waitingHeir(t)
		closeLink(s)
		if at := s.Quorum.heirDeadline(); at != vrrp.Instant(0) {
			t.Errorf("%s: the heir still has a deadline", name)
		}
	}
}

func TestHeirNeedsNoReplyOnALinkWithoutARP(t *testing.T) {
	for _, noARP := range []bool{false, true} {
		s, group := waitingHeir(t)
		s.links["lo"] = speaker.Link{Name: "lo", Up: true, NoARP: noARP, Prefixes: []netip.Prefix{netip.PrefixFrom(other, 24)}}
		if got := s.LAN.works(s.loop.Now(), group.instances[0], s.Quorum.silence(group)); got != noARP {
			t.Errorf("NoARP %v: the heir may claim: %v", noARP, got)
		}
	}
}

// A deaf holder sends the request that gives up its lease twice, and the two may arrive in any order.
func TestHeirClaimsAgainWhenADeafHolderGivesUp(t *testing.T) {
	s, group := waitingHeir(t)
	holder, now := group.predecessor, s.loop.Now()
	holder.State.holder.LastRequest = now.Add(-timing.QuickDuration)
	holder.State.holder.Duration = timing.QuickDuration
	holder.State.holder.Suspected = true
	for _, round := range []uint64{8, 7} {
		group.claimAt = now.Add(time.Second)
		s.Quorum.handleRequest(now, holder, &lease.Request{Boot: 1, Round: round, Set: 1, Duration: timing.QuickDuration / 3, Shorten: true})
		if at := s.Quorum.heirDeadline(); at != now {
			t.Errorf("round %d: the heir claims after %v, want at once", round, at.Sub(now))
		}
	}
}
