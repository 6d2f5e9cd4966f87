package config

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// ifaceRef is a reference to an interface. Whether it must exist is known only after parsing.
type ifaceRef struct {
	name          string
	pos           Pos
	path, keyword string
	code          Code // the code to report if it is missing
}

// iface records a reference to an interface. It returns false if the name is invalid.
func (d *decoder) iface(l *stmt, t Token) bool {
	if len(t.Text) > 15 || t.Text == "" || strings.Contains(t.Text, "/") {
		return d.failAt(l, t, fmt.Sprintf("%q is not an interface name", printable(t.Text)), "1 to 15 characters without /")
	}
	if d.ifaces != nil && !d.ifaces[t.Text] {
		leave := 0
		if f := d.top(); f != nil && f.kw.lines != nil {
			leave = 1
		}
		d.ifaceRefs = append(d.ifaceRefs, ifaceRef{t.Text, t.Pos, d.path(leave), l.kw.Name, NoInterface})
	}
	return true
}

// checkInterfaces reports missing interfaces, unless they may appear later.
func (d *decoder) checkInterfaces() {
	if d.ifaces == nil || d.cfg.Global.DynamicInterfaces != DynamicOff {
		return
	}
	made := MadeBy(d.cfg.Instances)
	for _, i := range d.cfg.Instances {
		hasName := i.Interface != "" && !i.AwaitsSubnet()
		if hasName && !d.ifaces[i.Interface] && !made[i.Interface] {
			i.Fault = noSuchInterface(i.Interface)
		}
	}
	for _, r := range d.ifaceRefs {
		if !d.ifaces[r.name] && !made[r.name] {
			d.noInterface = d.noInterface || r.code == NoInterface
			d.missingInterface(r.pos, r.code, r.path, r.keyword, r.name)
		}
	}
}

func (d *decoder) missingInterface(pos Pos, code Code, path, keyword, name string) {
	d.out(Problem{
		Pos: pos, Severity: Error, Code: code, Path: path, Keyword: keyword,
		Message: noSuchInterface(name), Hint: d.ifaceHint(name), Interface: name,
	})
}

// MadeBy returns the names of the virtual interfaces that the instances create.
func MadeBy(instances []*Instance) map[string]bool {
	made := map[string]bool{}
	for _, i := range instances {
		for _, v := range []*VMAC{i.VMAC, i.IPVlan} {
			if v != nil {
				made[v.Name] = true
			}
		}
	}
	return made
}

func (d *decoder) ifaceHint(name string) string {
	if hint := nearest(name, maps.Keys(d.ifaces)); hint != "" {
		return hint
	}
	have := slices.Sorted(maps.Keys(d.ifaces))
	if len(have) > 8 {
		have = append(have[:8], "...")
	}
	return "this host has " + strings.Join(have, ", ") + "; dynamic_interfaces accepts interfaces that appear later"
}

// check validates the whole configuration after parsing. It also resets the settings that
// keepalived resets, so that the model is what will run.
func (d *decoder) check() {
	d.resolveSubnets()
	d.checkInterfaces()
	d.checkEarly()
	d.checkScriptUsers()
	d.defined = definedIn(d.cfg)
	d.vrrp = len(d.cfg.Instances) > 0
	d.cfg.Instances = slices.DeleteFunc(d.cfg.Instances, func(i *Instance) bool { return !d.checkInstance(i) })
	d.instances = instances(d.cfg)
	d.checkVRIDs()
	d.checkAddresses()
	d.checkGroups()
	d.checkPools()
	d.checkCloudClaims()
	d.checkTrackGroups()
	d.checkServerGroups()
	d.checkScripts()
}

// defined indexes the blocks that others refer to, since there may be many of both.
type defined struct {
	scripts   map[string]*Script
	files     map[string]*TrackFile
	processes map[string]*TrackProcess
	bfds      map[string]*BFD
	servers   map[string]*VirtualServerGroup
}

func definedIn(c *Config) defined {
	return defined{
		scripts:   byName(c.Scripts, func(s *Script) string { return s.Name }),
		files:     byName(c.TrackFiles, func(f *TrackFile) string { return f.Name }),
		processes: byName(c.TrackProcesses, func(p *TrackProcess) string { return p.Name }),
		bfds:      byName(c.BFDs, func(b *BFD) string { return b.Name }),
		servers:   byName(c.VirtualServerGroups, func(g *VirtualServerGroup) string { return g.Name }),
	}
}

type sayFunc func(keyword string, sev Severity, code Code, message, hint string)

// sayOf returns a function that reports problems in a block, at the keyword's position or, if the
// keyword is absent, at the block's.
func (d *decoder) sayOf(b *Block, path string) sayFunc { return d.sayKind("", b, path) }

// sayKind is like sayOf, for problems of the given kind.
func (d *decoder) sayKind(kind ProblemKind, b *Block, path string) sayFunc {
	return func(keyword string, sev Severity, code Code, message, hint string) {
		pos, _ := b.At(keyword)
		d.out(Problem{Pos: pos, Severity: sev, Code: code, Kind: kind, Path: path, Keyword: keyword, Message: message, Hint: hint})
	}
}

// settle reports a setting if wrong is true, and replaces it by the value that is used instead.
func settle[T any](say sayFunc, wrong bool, setting *T, used T, keyword, message, hint string) {
	if wrong {
		say(keyword, Warning, General, message, hint)
		*setting = used
	}
}

// checkAddresses reports an address that two instances would hold.
func (d *decoder) checkAddresses() {
	type owner struct {
		inst *Instance
		pos  Pos
	}
	type key struct {
		addr netip.Addr
		dev  string
	}
	seen := make(map[key]owner, len(d.cfg.Instances))
	for _, i := range d.cfg.Instances {
		for _, a := range i.Addresses() {
			k := key{a.Prefix.Addr(), cmp.Or(a.Dev, i.Interface)}
			if o, dup := seen[k]; dup && o.inst != i {
				d.report(a.Pos, Warning, OursOnly, i.path(), "virtual_ipaddress",
					fmt.Sprintf("%s is also an address of vrrp_instance %s", k.addr, o.inst.Name), "the instances would take it from each other; the other is at "+o.pos.String())
				continue
			}
			seen[k] = owner{i, a.Pos}
		}
	}
}

// checkTrackGroups checks that the instances of track groups exist, and so do the groups that
// static objects name.
func (d *decoder) checkTrackGroups() {
	groups := map[string]Pos{}
	for _, g := range d.cfg.TrackGroups {
		groups[g.Name] = g.Pos
		for _, m := range g.Members {
			if d.instances[m.Name] == nil {
				d.report(m.Pos, Error, General, "track_group "+g.Name, "group", "there is no vrrp_instance "+printable(m.Name), nearest(m.Name, maps.Keys(d.instances)))
			}
		}
	}
	say := func(name, block string, pos Pos) {
		switch at, defined := groups[name]; {
		case defined && at.File == pos.File && at.Line > pos.Line:
			d.report(pos, divergent, General, "", block, "track_group "+name+" is defined later, keepalived does not find it", "put the block at "+at.String()+" before this one")
		case name != "" && !defined:
			d.report(pos, Error, General, "", block, "there is no track_group "+printable(name), nearest(name, maps.Keys(groups)))
		}
	}
	for _, a := range d.cfg.StaticAddresses {
		say(a.TrackGroup, "static_ipaddress", a.Pos)
	}
	for _, r := range d.cfg.StaticRoutes {
		say(r.TrackGroup, "static_routes", r.Pos)
	}
	for _, r := range d.cfg.StaticRules {
		say(r.TrackGroup, "static_rules", r.Pos)
	}
}

// checkServerOfGroup reports settings that conflict with the entries of the server's group.
func (d *decoder) checkServerOfGroup(v *VirtualServer) {
	say := d.sayOf(&v.Block, v.path())
	entries := d.defined.servers[v.Group].Entries
	marks, bare := 0, false
	for _, e := range entries {
		if e.FwMark != 0 {
			marks++
		} else if e.Port == 0 {
			bare = true
		}
	}
	settle(say, marks < len(entries) && v.Protocol == "", &v.Protocol, "UDP", "protocol", "is not given, UDP is used", "protocol TCP, UDP or SCTP")
	settle(say, marks > 0 && marks == len(entries) && v.Protocol != "", &v.Protocol, "", "protocol", "is ignored, the group has firewall marks only", "")
	v.fixedPorts(func(pos Pos, keyword string, e *Endpoint, method string) {
		var message string
		if marks > 0 {
			message = fmt.Sprintf("port %d is ignored behind a firewall mark", e.Port)
		} else if i := slices.IndexFunc(entries, func(t GroupEntry) bool { return t.Port != e.Port }); i >= 0 {
			message = fmt.Sprintf("port %d is not the group's %d", e.Port, entries[i].Port)
		} else {
			return
		}
		d.report(pos, Warning, General, "virtual_server "+v.name, keyword, message, method+" cannot change the port")
	})
	settle(say, bare && v.Persistence == 0, &v.Persistence, usualPersistence, "persistence_timeout", "port 0 needs persistence, which has been enabled", "give the group's addresses a port")
}

func (d *decoder) checkServerGroups() {
	for _, v := range d.cfg.VirtualServers {
		if v.Group != "" && d.defined.servers[v.Group] == nil {
			d.report(v.Pos, Error, OursOnly, "virtual_server "+v.name, "group", "there is no virtual_server_group "+printable(v.Group), nearest(v.Group, maps.Keys(d.defined.servers)))
			d.checkRealServers(v)
			continue
		}
		if v.Group != "" {
			d.checkServerOfGroup(v)
		}
		d.checkServer(v)
	}
}

func (g *SyncGroup) path() string { return "vrrp_sync_group " + g.Name }

// checkGroups resolves the members of sync groups, drops empty groups, and removes the weights that
// a group does not allow.
func (d *decoder) checkGroups() {
	d.cfg.SyncGroups = slices.DeleteFunc(d.cfg.SyncGroups, func(g *SyncGroup) bool {
		d.checkMembers(g)
		d.checkTrackers(&g.Tracking, g.path())
		switch len(g.Members) {
		case 0:
			d.sayOf(&g.Block, g.path())("group", Error, General, "has no members, the vrrp_sync_group is removed", "group { INSTANCE ... }")
			return true
		case 1:
			d.sayOf(&g.Block, g.path())("group", Warning, General, "has only one member", "a group moves several instances together")
		}
		if !g.GlobalTracking {
			for _, m := range g.Members {
				d.checkMemberWeights(d.instances[m.Name])
			}
		}
		return false
	})
}

func (d *decoder) checkMembers(g *SyncGroup) {
	g.Members = slices.DeleteFunc(g.Members, func(m Ref) bool {
		say := func(message, hint string) bool {
			d.report(m.Pos, Error, General, g.path(), "group", message, hint)
			return true
		}
		i := d.instances[m.Name]
		switch {
		case i == nil:
			return say(fmt.Sprintf("there is no vrrp_instance %s, the member is ignored", printable(m.Name)), nearest(m.Name, maps.Keys(d.instances)))
		case i.SyncGroup != "":
			return say(fmt.Sprintf("%s is already a member of vrrp_sync_group %s", m.Name, i.SyncGroup), "an instance can be in one group only")
		}
		i.SyncGroup = g.Name
		if g.Has("notify_priority_changes") && !i.Has("notify_priority_changes") {
			i.NotifyPriorityChanges = g.NotifyPriorityChanges
		}
		return false
	})
}

// checkMemberWeights handles weights on a member of a sync group, which would move all members. A
// weighted script is not tracked. For an interface keepalived logs that the weight is ignored, but
// applies it.
func (d *decoder) checkMemberWeights(i *Instance) {
	hint := "use sync_group_tracking_weight in the group, or weight 0"
	for n := range i.TrackInterfaces {
		if t := &i.TrackInterfaces[n]; t.Weight != 0 {
			d.report(t.Pos, Warning, General, i.path(), "track_interface",
				fmt.Sprintf("the weight of %s changes only this member's priority, but moves all of vrrp_sync_group %s", t.Name, i.SyncGroup), "track it in the group, or use weight 0")
		}
	}
	i.TrackScripts = slices.DeleteFunc(i.TrackScripts, func(t Track) bool {
		if t.Weight == 0 {
			return false
		}
		d.report(t.Pos, lossy, General, i.path(), "track_script", fmt.Sprintf("%s has a weight and is ignored in vrrp_sync_group %s", t.Name, i.SyncGroup), hint)
		d.cfg.IneffectiveChecks = append(d.cfg.IneffectiveChecks, IneffectiveCheck{Name: t.Name, Instances: []string{i.Name}, Pos: t.Pos})
		return true
	})
}

func noSuchInterface(name string) string { return "there is no interface " + printable(name) }

// AwaitsInterface reports whether the instance's Fault is its missing interface. Unlike other
// faults, that ends without a reload when the interface appears.
func (i *Instance) AwaitsInterface() bool { return i.Fault == noSuchInterface(i.Interface) }
