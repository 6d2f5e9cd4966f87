package effects

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/config"
)

// Router is a router that shares addresses with others: a member of the cluster or a foreign
// router.
type Router struct {
	Name string
	// Now is the configuration that it runs, or nil. Next is the one that it gets, immediately or
	// later as Keeps says; nil if it keeps Now.
	Now, Next *config.Config
	Due       *config.Config // Member.Due; only ByPush sets it
	Keeps     Keeping
	Sources   []netip.Addr // the source addresses of its adverts, if known
	// Lists means that it rejects adverts whose address list differs from its own, as keepalived
	// does before 2.3.3.
	Lists bool
}

// Clash is a pair of routers that would both hold an address, because One with its old
// configuration and Other with the new one ignore each other's adverts.
type Clash struct {
	One, Other string
	Address    netip.Addr
	Instance   string // of Other
	Why        string
	// Stays means that One does not get the change, so the clash is permanent. Otherwise it lasts
	// only until both have switched.
	Stays bool
}

// Clashes finds the pairs of routers that a change would turn into simultaneous holders, whoever
// holds now. Pairs that clash before and after the change are ignored. For each pair and cause it
// reports only the lowest address.
func Clashes(routers []Router) []Clash {
	var out []Clash
	known := map[Clash]bool{}
	shared := sharers(routers)
	for _, a := range slices.SortedFunc(maps.Keys(shared), netip.Addr.Compare) {
		all := shared[a]
		if allCompatible(all) {
			continue
		}
		for _, one := range all {
			for _, other := range all {
				stays := one.of.Keeps != Reached
				later := other.of.Keeps != Reached
				if one.of.Name == other.of.Name || one.now == nil || other.next == nil {
					continue
				}
				bothSkipped := one.of.Keeps == LeftOut && other.of.Keeps == LeftOut // they get the next version together
				if later && (!stays || bothSkipped) {
					continue
				}
				reason := one.refuses(other)
				if reason == "" || one.clashesAnyway(other) {
					continue
				}
				c := Clash{One: one.of.Name, Other: other.of.Name, Instance: other.next.Name, Why: reason, Stays: stays}
				if !known[c] {
					known[c] = true
					c.Address = a
					out = append(out, c)
				}
			}
		}
	}
	return out
}

// Verdict says whether and how a change may be rolled out.
type Verdict struct {
	Refusal  string // why the change is unsafe; empty if it is safe
	Together bool   // all nodes must switch at the same moment
	// Unsettles means that an unknown, silent backup might reject the new adverts and take over.
	Unsettles bool
}

// Judge evaluates a change for all routers.
func Judge(routers []Router) Verdict {
	clashes := Clashes(routers)
	v := Verdict{Refusal: Refusal(routers, clashes)}
	v.Together = slices.ContainsFunc(clashes, func(c Clash) bool { return !c.Stays }) || slices.ContainsFunc(routers, splitsSyncGroup)
	for _, all := range sharers(routers) {
		v.Unsettles = v.Unsettles || slices.ContainsFunc(all, func(s *sharer) bool {
			return s.of.Keeps == Reached && s.now != nil && s.next != nil && (s.now.Interface != s.next.Interface || refusal(s.now, s.next, true) != "")
		})
	}
	return v
}

// splitsSyncGroup reports whether the change breaks up a sync group. A node that takes one instance
// from a holder with the old group makes it release all, and the other instances have no holder for
// a while.
func splitsSyncGroup(r Router) bool {
	if r.Now == nil || r.Next == nil || r.Keeps != Reached {
		return false
	}
	next := map[string]string{}
	for _, i := range r.Next.Instances {
		next[i.Name] = i.SyncGroup
	}
	becomes := map[string]string{}
	for _, i := range r.Now.Instances {
		to, stays := next[i.Name]
		if i.SyncGroup == "" || !stays {
			continue
		}
		if first, known := becomes[i.SyncGroup]; known && (to == "" || to != first) {
			return true
		}
		becomes[i.SyncGroup] = to
	}
	return false
}

// sharer is a router that has an address, with the instances that contain it now and next.
type sharer struct {
	of        *Router
	now, next *config.Instance
}

func sharers(routers []Router) map[netip.Addr][]*sharer {
	out := map[netip.Addr][]*sharer{}
	for n := range routers {
		of := &routers[n]
		note := func(c *config.Config, put func(*sharer, *config.Instance)) {
			if c == nil {
				return
			}
			for _, i := range c.Instances {
				for _, x := range i.Addresses() {
					a := x.Prefix.Addr()
					all := out[a]
					if len(all) == 0 || all[len(all)-1].of != of {
						all = append(all, &sharer{of: of})
						out[a] = all
					}
					put(all[len(all)-1], i)
				}
			}
		}
		note(of.Now, func(s *sharer, i *config.Instance) { s.now = i })
		note(of.Next, func(s *sharer, i *config.Instance) { s.next = i })
	}
	return out
}

// allCompatible reports whether all routers have the address in the same virtual router, now and
// next. This fast path covers nearly all addresses of a large cluster.
func allCompatible(all []*sharer) bool {
	var first *config.Instance
	for _, s := range all {
		if s.of.Lists || s.now != nil && s.next != nil && s.now.Interface != s.next.Interface {
			return false
		}
		for _, i := range []*config.Instance{s.now, s.next} {
			switch {
			case i == nil:
			case first == nil:
				first = i
			case i.Unicast || refusal(first, i, false) != "":
				return false
			}
		}
	}
	return true
}

// refuses names the change that makes s, with its old configuration, and other, with the new one,
// ignore each other. It is empty if they are compatible.
func (s *sharer) refuses(other *sharer) string {
	if s.isOnOtherLAN(other) {
		return fmt.Sprintf("interface %s -> %s", s.now.Interface, other.next.Interface)
	}
	if was := other.now; was != nil {
		for _, a := range s.of.Sources {
			if was.Unicast && other.next.Unicast && hasPeer(was, a) && !hasPeer(other.next, a) {
				return fmt.Sprintf("%s is no longer a unicast_peer", a)
			}
		}
	}
	return refusal(s.now, other.next, s.of.Lists)
}

// isOnOtherLAN reports whether s, with its old configuration, seems to be on another LAN than other with the
// new one. Interface names may differ between nodes. So a difference counts only if the name changes on
// the other node, or if this node has both interfaces.
func (s *sharer) isOnOtherLAN(other *sharer) bool {
	to := other.next.Interface
	isSame := s.now.Interface == to
	if s.now.Subnet.IsValid() && other.next.Subnet.IsValid() {
		isSame = s.now.Subnet.Overlaps(other.next.Subnet)
	}
	if other.now != nil {
		return !isSame && other.now.Interface != to
	}
	return !isSame && s.now.Interface != to && uses(s.of.Now, to)
}

// clashesAnyway reports whether two routers clash before the change and would still do so after it.
func (s *sharer) clashesAnyway(other *sharer) bool {
	if other.now == nil || refusal(s.now, other.now, s.of.Lists) == "" {
		return false
	}
	return s.of.Keeps != Reached || s.next == nil || refusal(s.next, other.next, s.of.Lists) != ""
}

func uses(c *config.Config, dev string) bool {
	return slices.ContainsFunc(c.Instances, func(i *config.Instance) bool { return i.Interface == dev })
}

func hasPeer(i *config.Instance, a netip.Addr) bool {
	return slices.ContainsFunc(i.UnicastPeers, func(p config.UnicastPeer) bool { return p.Addr == a })
}

// refusal names the difference that makes an old instance a and a new instance b reject each
// other's adverts, by the rules of packet.Expect.Check and keepalived. It is empty if they are
// compatible.
func refusal(a, b *config.Instance, lists bool) string {
	udp := func(i *config.Instance) bool { return i.AdvertTransport == config.TransportUDP }
	switch {
	case a.VRID != b.VRID && a.Name != b.Name:
		return fmt.Sprintf("it moves from %s to %s", a.Name, b.Name)
	case a.VRID != b.VRID:
		return fmt.Sprintf("virtual_router_id %d -> %d", a.VRID, b.VRID)
	case a.Family != b.Family:
		return "address family"
	case udp(a) != udp(b):
		return "advert_transport"
	case udp(a):
		return ""
	case a.Unicast != b.Unicast:
		return "multicast and unicast"
	case a.Version != b.Version:
		return fmt.Sprintf("version %d -> %d", a.Version, b.Version)
	case a.Version == 2 && a.Auth != b.Auth:
		return "authentication"
	case !acceptsHMAC(a.HMAC, b.HMAC) || !acceptsHMAC(b.HMAC, a.HMAC):
		return "auth_hmac"
	case b.Version == 2 && a.AdvertInterval != b.AdvertInterval:
		return fmt.Sprintf("advert_int %s -> %s", a.AdvertInterval, b.AdvertInterval)
	case !a.Unicast && a.McastDstIP != b.McastDstIP:
		return "the multicast group"
	case lists && len(a.VIPs) != len(b.VIPs):
		return fmt.Sprintf("virtual_ipaddress %d -> %d addresses, which keepalived refuses before 2.3.3", len(a.VIPs), len(b.VIPs))
	case lists && !sameList(a.VIPs, b.VIPs):
		return "virtual_ipaddress has other addresses, which keepalived refuses before 2.3.3"
	}
	return ""
}

func sameList(a, b []config.Address) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(x config.Address) bool {
		return !slices.ContainsFunc(b, func(y config.Address) bool { return x.Prefix.Addr() == y.Prefix.Addr() })
	})
}

// acceptsHMAC reports whether a receiver accepts a sender's adverts. auth_hmac is off if the active
// key is missing.
func acceptsHMAC(receiver, sender *config.HMAC) bool {
	takes, sends := keyOf(receiver, receiver) != "", keyOf(sender, sender) != ""
	switch sealed := sends && sender.Mode != "receive-only"; {
	case !takes:
		return !sealed
	case !sealed:
		return receiver.Mode == "permissive" || receiver.Mode == "receive-only"
	}
	return keyOf(receiver, sender) == keyOf(sender, sender)
}

// keyOf returns h's key with the ID that signs uses, or "".
func keyOf(h, signs *config.HMAC) string {
	if h == nil {
		return ""
	}
	at := slices.IndexFunc(h.Keys, func(k config.HMACKey) bool { return k.ID == signs.ActiveKey })
	if at < 0 {
		return ""
	}
	return h.Keys[at].Spec
}
