package lanmon

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// addDuplicate records or refreshes a duplicate IP. A new one may also be an event. That of a member waits
// until a late push no longer explains it.
func (s *Scanner) addDuplicate(g *segment, a netip.Addr, who lan.Duplicate, h *holderState, first time.Time) {
	now, view := time.Now(), s.gossip.View()
	s.mu.Lock()
	defer s.mu.Unlock()
	k, member := findingKey{g.dev, a.String(), who.MAC.String()}, s.memberByMAC[who.MAC]
	x, isKnown := s.duplicates[k]
	if !isKnown {
		x = &status.Stranger{Address: k.address, Instance: g.instanceOf[a], First: first, MAC: k.mac}
		s.duplicates[k] = x
	}
	x.Last, x.Node, x.Twice = now, member, who.Twice
	if isKnown && !s.unreported[k] {
		return
	}
	delete(s.unreported, k)
	mayBeMember := member != "" || who.MAC == h.virtual || len(s.memberByMAC) == 0
	if mayBeMember && !h.here && !h.holder.IsValid() {
		return // it is the only holder, and its adverts do not arrive
	}
	isLost := func(n mesh.Node) bool { return n.Name == member && (n.Status == mesh.Suspect || n.Status == mesh.Dead) }
	code, host := reasoncode.DuplicateIP, "duplicate IP: "+k.mac
	switch {
	case who.Twice:
	case slices.ContainsFunc(view.Nodes, isLost):
		code, host = reasoncode.TwoHolders, "two holders: "+member
	case member != "" && now.Sub(x.First) < status.LateMoveTime:
		s.unreported[k] = true
		return
	}
	s.proc.Event(code, g.instanceOf[a], fmt.Sprintf("%s also answers for %s on %s", host, k.address, g.dev))
}

// sharedWithMembers returns the addresses for which a member is recorded as a duplicate.
func (s *Scanner) sharedWithMembers() map[lan.Target]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := map[lan.Target]bool{}
	for k, x := range s.duplicates {
		if x.Node != "" {
			out[lan.Target{Dev: k.dev, Addr: netip.MustParseAddr(k.address)}] = true
		}
	}
	return out
}

// forgetExpected drops the findings about hosts that have replied and are no longer unexpected, such as a
// holder whose adverts arrive again.
func (s *Scanner) forgetExpected(g *segment, a netip.Addr, r *lan.Record, unexpected []lan.Duplicate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for mac := range r.MACs {
		k := findingKey{g.dev, a.String(), mac.String()}
		isExpected := !slices.ContainsFunc(unexpected, func(x lan.Duplicate) bool { return x.MAC == mac })
		if x := s.duplicates[k]; x != nil && !x.Twice && isExpected {
			delete(s.duplicates, k)
		}
	}
}

// isKnownDuplicate reports whether a host is already recorded as a duplicate of an address.
func (s *Scanner) isKnownDuplicate(g *segment, a netip.Addr, who lan.Duplicate) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	x := s.duplicates[findingKey{g.dev, a.String(), who.MAC.String()}]
	return x != nil && x.Twice == who.Twice
}

// markUnreachable records that an address does not reply although its holder is heard, and reports
// whether that is new.
func (s *Scanner) markUnreachable(g *segment, a, holder netip.Addr, since time.Time) (changed bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	k := findingKey{dev: g.dev, address: a.String()}
	changed = s.unreachable[k] == nil || s.unreachable[k].Holder != holder
	if changed {
		s.unreachable[k] = &status.Stranger{Address: k.address, Instance: g.instanceOf[a], First: since, Holder: holder}
	}
	s.unreachable[k].Last = time.Now()
	return changed
}

// markReachable withdraws the finding of markUnreachable, and reports whether there was one.
func (s *Scanner) markReachable(g *segment, a netip.Addr) (changed bool) {
	changed = s.isUnreachable(g, a)
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.unreachable, findingKey{dev: g.dev, address: a.String()})
	return changed
}

func (s *Scanner) isUnreachable(g *segment, a netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.unreachable[findingKey{dev: g.dev, address: a.String()}] != nil
}

// ForgetLAN drops the findings that rely on missing replies from a LAN, which has turned out not to
// carry probes.
func (s *Scanner) ForgetLAN(on lan.LAN) {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.unreachable, func(k findingKey, _ *status.Stranger) bool {
		return k.dev == on.Dev && netip.MustParseAddr(k.address).Is6() == on.Six
	})
}

// expire drops the findings and proxy tests that have not been confirmed for too long.
func (s *Scanner) expire(now time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, list := range []map[findingKey]*status.Stranger{s.duplicates, s.unreachable} {
		maps.DeleteFunc(list, func(_ findingKey, x *status.Stranger) bool { return now.Sub(x.Last) > s.retention })
	}
	maps.DeleteFunc(s.unreported, func(k findingKey, _ bool) bool { return s.duplicates[k] == nil })
	maps.DeleteFunc(s.hosts, func(_ netif.MAC, h hostKind) bool { return now.Sub(h.tested) > proxyKnownFor })
}

// Report adds the findings and this host's MAC addresses to a node's status.
func (s *Scanner) Report(n *status.Node, now time.Time) {
	s.expire(now)
	s.mu.Lock()
	defer s.mu.Unlock()
	listed := func(from map[findingKey]*status.Stranger) (out []status.Stranger) {
		for _, x := range from {
			out = append(out, *x)
		}
		slices.SortFunc(out, func(a, b status.Stranger) int { return strings.Compare(a.Address+a.MAC, b.Address+b.MAC) })
		return out
	}
	n.Strangers = listed(s.duplicates)
	n.Mute = listed(s.unreachable)
	n.MACs = s.lanMACs
	n.VirtualMACs = s.sharedMACs
}

// UnreachableMask returns a bitmask of the addresses of an instance that fail ARP although the
// current master's adverts arrive. It is gossiped, so that the master learns of them.
func (s *Scanner) UnreachableMask(i *ipc.InstanceStatus) (bits uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.unreachable {
		at := i.Place(x.Address)
		if at >= 0 && x.Instance == i.Name && x.Holder.String() == i.Master {
			bits |= 1 << at
		}
	}
	return bits
}

// UnreachableFrom returns the members that receive this node's adverts for an instance but get no
// ARP reply for the address. It returns nil unless they are a majority of the members that probe
// it.
func UnreachableFrom(view *mesh.View, i *ipc.InstanceStatus, address netip.Addr) (names []string) {
	listeners := 0
	for n := range xslices.Refs(view.Nodes) {
		for _, x := range n.Digest.Instances {
			followsUs := x.Name == i.Name && x.Family == i.Family && x.Owner.String() == i.Source
			if n.UUID == view.Self || n.Status != mesh.Alive || !followsUs {
				continue
			}
			at := slices.IndexFunc(x.VIPs, func(a string) bool { return strings.HasPrefix(a, address.String()+"/") })
			if at < 0 && len(x.VIPs) == len(i.VIPs) { // gossip does not list excluded addresses
				at = i.Place(address.String())
			}
			listeners++
			if at >= 0 && x.Vain&(1<<at) != 0 {
				names = append(names, n.Name)
			}
		}
	}
	if 2*len(names) <= min(listeners, watchers) {
		return nil
	}
	return names
}

// suspects returns the instances that have a finding here or, in a small cluster, on another node.
func (s *Scanner) suspects() map[string]bool {
	out := map[string]bool{}
	s.mu.Lock()
	for _, list := range []map[findingKey]*status.Stranger{s.duplicates, s.unreachable} {
		for _, x := range list {
			out[x.Instance] = true
		}
	}
	s.mu.Unlock()
	if s.gossip.Size() > host.MaxFanOut {
		return out
	}
	for n := range xslices.Refs(s.gossip.View().Nodes) {
		for i := range xslices.Refs(n.Digest.Instances) {
			if i.Vain != 0 && n.Status == mesh.Alive {
				out[i.Name] = true
			}
		}
	}
	return out
}
