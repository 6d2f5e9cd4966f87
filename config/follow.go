package config

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Kept is a part of the running configuration that a reload leaves unchanged, because an error in
// the new file would remove a working address, server, check or fencing policy.
type Kept struct {
	Part string `json:"part"` // the block: "vrrp_instance VI_1"
	Why  string `json:"why"`  // the error, with its position

	Cause *Problem `json:"-"` // the problem that Why describes
}

// String names the part and the error, for logs and alarms.
func (k Kept) String() string { return k.Part + " keeps its previous configuration: " + k.Why }

// Followed is the result of Config.Follow.
type Followed struct {
	Kept    []Kept
	Refused *Problem // the error that rejects the whole reload; nil if there is none
	Altered bool     // the resulting configuration differs from the file
}

// Follow turns c, which was read for a reload, into the configuration to apply. That is the new
// file, except that parts damaged by an error keep their running settings. If the damaged parts
// cannot be isolated, the reload is refused.
//
// fresh are the errors that the running configuration did not have. Older errors are known to be
// harmless, and anything that is missing without an error was removed deliberately. exists reports
// whether an interface exists. fresh may also have Lossy warnings, which explain only the loss of a
// tracker or a fencing policy.
func (c *Config) Follow(running *Config, fresh []Problem, exists func(string) bool) Followed {
	ignored := slices.DeleteFunc(slices.Clone(fresh), func(p Problem) bool { return !p.Lossy || p.Keyword == "virtual_server_group" })
	fresh = slices.DeleteFunc(slices.Clone(fresh), func(p Problem) bool {
		// Removing the last real server of a virtual server is deliberate.
		return p.Severity != Error || p.Follows || p.Kind == KindNoRealServer
	})
	if len(fresh)+len(ignored) == 0 {
		return Followed{}
	}
	f := newFollower(c, running, fresh, exists)
	f.ignored = ignored
	if len(fresh) > 0 && f.idle(c) && !f.idle(running) {
		return Followed{Refused: &fresh[0]} // nothing in it is usable
	}
	f.followStatic()
	f.followInstances()
	f.followGroups()
	f.followGroupGuards()
	f.followTrackers()
	f.followServers()
	if f.lost {
		// A missing brace or an unread file may have removed or moved any part of the
		// configuration.
		if at := slices.IndexFunc(fresh, func(p Problem) bool {
			return p.Keyword == "{" || p.Keyword == "}" || p.Keyword == "" || p.Kind == KindMissingBrace || strings.HasPrefix(p.Keyword, "include")
		}); at >= 0 {
			return Followed{Refused: &fresh[at]}
		}
	}
	return Followed{Kept: f.kept, Altered: f.altered || len(f.kept) > 0}
}

// idle reports whether a configuration serves no address and no real server.
func (f *follower) idle(c *Config) bool {
	return !slices.ContainsFunc(c.Instances, f.works) && len(c.StaticAddresses) == 0 &&
		!slices.ContainsFunc(c.VirtualServers, func(v *VirtualServer) bool { return len(v.RealServers) > 0 })
}

type follower struct {
	now, was            *Config
	exists              func(string) bool
	errors              map[string][]*Problem   // by the outermost block
	lines               map[Pos]*Problem        // by file and line
	ignored             []Problem               // the new warnings about ignored lines and files
	misplaced           map[string]*Problem     // see misplacedGuards
	successors          map[*Instance]*Instance // the instance in now for one in was, also if it was renamed
	over                map[string]skippedIn
	instances, previous map[string]*Instance // by name, in now and in was
	kept                []Kept
	lost                bool // something that worked is missing from the new file
	altered             bool
	blame               map[*Instance]*Problem // for instances that were put into FAULT to make room
}

// skippedIn describes the skipped blocks inside one block, or at the top level.
type skippedIn struct {
	words map[string]*Problem     // the words in them, each with the error
	hosts map[netip.Addr]*Problem // the addresses in them
	first *Problem                // the first error of a block with an address
}

func newFollower(now, was *Config, fresh []Problem, exists func(string) bool) *follower {
	f := &follower{
		now: now, was: was, errors: map[string][]*Problem{}, over: map[string]skippedIn{},
		instances: instances(now), previous: instances(was), blame: map[*Instance]*Problem{},
		lines: map[Pos]*Problem{}, successors: map[*Instance]*Instance{},
	}
	made := MadeBy(slices.Concat(now.Instances, was.Instances))
	f.exists = func(dev string) bool { return made[dev] || exists(dev) }
	for n := range fresh {
		p := &fresh[n]
		f.errors[head(p.Path)] = append(f.errors[head(p.Path)], p)
		f.lines[Pos{File: p.Pos.File, Line: p.Pos.Line}] = p
	}
	f.misplaced = misplacedGuards(f.errors)
	for _, o := range now.PassedOver {
		reason := f.lines[Pos{File: o.Pos.File, Line: o.Pos.Line}]
		if reason == nil {
			continue
		}
		in, known := f.over[head(o.Path)]
		if !known {
			in = skippedIn{words: map[string]*Problem{}, hosts: map[netip.Addr]*Problem{}}
		}
		for _, w := range o.Words {
			in.words[w] = reason
			host, _, _ := strings.Cut(w, "/")
			if a, err := netip.ParseAddr(host); err == nil {
				in.hosts[a], in.first = reason, cmp.Or(in.first, reason)
			}
		}
		f.over[head(o.Path)] = in
	}
	return f
}

func byName[T any](list []*T, name func(*T) string) map[string]*T {
	out := make(map[string]*T, len(list))
	for _, x := range list {
		out[name(x)] = x
	}
	return out
}

func instances(c *Config) map[string]*Instance {
	return byName(c.Instances, func(i *Instance) string { return i.Name })
}

func (f *follower) keep(part string, reason *Problem) {
	f.kept = append(f.kept, Kept{Part: part, Why: reason.String(), Cause: reason})
}

// errorIn returns an error in a block, or at the top level. If keywords are given it must concern
// one of them, since an unrelated ignored line explains no loss.
func (f *follower) errorIn(path string, keywords ...string) *Problem {
	for _, p := range f.errors[path] {
		if len(keywords) == 0 || slices.Contains(keywords, p.Keyword) {
			return p
		}
	}
	return nil
}

// skipped returns the error of a skipped top-level block that contains the word or one of the
// addresses.
func (f *follower) skipped(word string, hosts ...netip.Addr) *Problem {
	in := f.over[""]
	reason := in.words[word]
	for _, a := range hosts {
		reason = cmp.Or(reason, in.hosts[a])
	}
	return reason
}

// followStatic keeps each list of static objects as a whole.
func (f *follower) followStatic() {
	have := map[netip.Addr]bool{}
	for _, a := range f.now.StaticAddresses {
		have[a.Prefix.Addr()] = true
	}
	for _, a := range f.was.StaticAddresses {
		if have[a.Prefix.Addr()] || a.Dev != "" && !f.exists(a.Dev) {
			continue
		}
		f.lost = true
		reason := cmp.Or(f.errorIn("", "static_ipaddress"), f.skipped("static_ipaddress", a.Prefix.Addr()))
		if reason != nil {
			f.now.StaticAddresses = f.was.StaticAddresses
			f.keep("static_ipaddress", reason)
			return
		}
	}
}

// followInstances keeps the instances that an error would cost an address, their interface, their
// peers or a guard.
func (f *follower) followInstances() {
	held := map[netip.Addr]*Instance{}
	places := map[Router]*Instance{}
	for _, i := range f.now.Instances {
		if r, ok := i.Router(); ok && places[r] == nil {
			places[r] = i
		}
		if i.Fault != "" {
			continue
		}
		for _, a := range i.Addresses() {
			held[a.Prefix.Addr()] = i
		}
	}
	back := map[*Instance]*Problem{}
	for _, was := range f.was.Instances {
		now := f.instances[was.Name]
		r, _ := was.Router()
		isRenamed := now == nil && places[r] != nil && f.previous[places[r].Name] == nil
		if isRenamed {
			now = places[r]
		}
		f.successors[was] = now
		if isRenamed || !f.works(was) {
			if now != nil {
				f.keepGuards(was, now)
			}
			continue
		}
		reason := f.damagedBy(was, now, held)
		if reason == nil {
			if now != nil && len(was.Unread) == 0 && len(f.errors) > 0 {
				f.altered = f.altered || len(now.Unread) > 0
				now.Unread = nil // the unreadable addresses were not held before
			}
			continue
		}
		if now == nil {
			now = &Instance{}
			f.now.Instances = append(f.now.Instances, now)
			f.instances[was.Name], f.successors[was] = now, now
		}
		group := now.SyncGroup
		*now = *was
		free := func(a Address) bool { o := held[a.Prefix.Addr()]; return o != nil && o != now }
		now.VIPs = slices.DeleteFunc(slices.Clone(was.VIPs), free)
		now.VIPsExcluded = slices.DeleteFunc(slices.Clone(was.VIPsExcluded), free)
		now.SyncGroup, back[now] = group, reason
		f.keep(was.path(), reason)
	}
	f.makeRoom(back)
}

// works reports whether an instance of the running configuration can hold its addresses.
func (f *follower) works(i *Instance) bool { return i.Fault == "" && len(f.absent(i.links())) == 0 }

// links returns the interfaces without which an instance is in FAULT.
func (i *Instance) links() []string {
	out := []string{i.Interface, i.VRF}
	for _, t := range i.TrackInterfaces {
		if t.Weight == 0 {
			out = append(out, t.Name)
		}
	}
	for _, a := range i.Addresses() {
		out = append(out, a.Dev)
	}
	for k := range i.VirtualRoutes {
		out = append(out, i.VirtualRoutes[k].Dev)
	}
	return out
}

// absent returns the names of the interfaces that do not exist.
func (f *follower) absent(links []string) []string {
	return slices.DeleteFunc(links, func(dev string) bool { return dev == "" || f.exists(dev) })
}

// damagedBy returns the error that would break a working instance, or nil if the instance can
// follow the new file.
func (f *follower) damagedBy(was, now *Instance, held map[netip.Addr]*Instance) *Problem {
	path := was.path()
	var lost []netip.Addr
	for _, x := range was.Addresses() {
		if a := x.Prefix.Addr(); held[a] == nil {
			lost = append(lost, a)
		}
	}
	f.lost = f.lost || len(lost) > 0 || now == nil
	if now == nil {
		return cmp.Or(f.errorIn(path), f.skipped(was.Name, lost...))
	}
	var reason *Problem
	if now.Fault != "" {
		reason = f.errorIn(path)
	}
	if at := slices.IndexFunc(f.errors[path], func(p *Problem) bool { return p.Code == NoInterface }); at >= 0 && len(f.absent(now.links())) > 0 {
		reason = cmp.Or(reason, f.errors[path][at])
	}
	if len(lost) > 0 {
		reason = cmp.Or(reason, f.errorIn(path, "virtual_ipaddress", "virtual_ipaddress_excluded"), f.over[path].first, f.skipped(was.Name, lost...))
	}
	return cmp.Or(reason, f.isolatedBy(was, now), f.unguardedBy(was, now))
}

// peerKeywords must match between the nodes of an instance. A node that loses one no longer hears
// its peers and becomes a second master.
var peerKeywords = []string{"interface", "virtual_router_id", "version", "authentication", "auth_hmac", "unicast_peer", "unicast_src_ip", "mcast_dst_ip", "use_vmac"}

// isolatedBy returns the error that would keep an instance's peers from hearing it.
func (f *follower) isolatedBy(was, now *Instance) *Problem {
	path := was.path()
	var reason *Problem
	if slices.ContainsFunc(peerKeywords, func(k string) bool { return was.Has(k) && !now.Has(k) }) {
		reason = f.errorIn(path)
	}
	if was.Version != now.Version && !now.Has("version") {
		reason = cmp.Or(reason, f.errorIn("global_defs"))
	}
	if was.Auth != now.Auth {
		reason = cmp.Or(reason, f.errorIn(path, "auth_type", "auth_pass"))
	}
	for _, p := range was.UnicastPeers {
		if !slices.ContainsFunc(now.UnicastPeers, func(q UnicastPeer) bool { return p.Addr == q.Addr }) {
			return cmp.Or(reason, f.errorIn(path, "unicast_peer"))
		}
	}
	return reason
}

// makeRoom puts instances into FAULT if their adverts would be indistinguishable from those of a
// kept instance.
func (f *follower) makeRoom(stay map[*Instance]*Problem) {
	for s, reason := range stay {
		r, _ := s.Router()
		for _, i := range f.now.Instances {
			if o, ok := i.Router(); ok && i != s && i.Fault == "" && o == r && i.Clashes(s) {
				i.Fault = fmt.Sprintf("virtual_router_id %d is already used by %s", s.VRID, s.Name)
				f.blame[i] = reason
			}
		}
	}
}
