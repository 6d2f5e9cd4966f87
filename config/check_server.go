package config

import (
	"cmp"
	"fmt"
	"slices"
)

// checkServer validates a virtual server after its group, if any, has been resolved.
func (d *decoder) checkServer(v *VirtualServer) {
	say := d.sayOf(&v.Block, v.path())
	d.checkRealServers(v)
	if v.Group == "" {
		v.fixedPorts(func(pos Pos, keyword string, e *Endpoint, method string) {
			message := fmt.Sprintf("port %d is not the service's %d, which is used", e.Port, v.Port)
			switch {
			case e.Port == v.Port:
				return
			case v.FwMark != 0:
				message = fmt.Sprintf("port %d is ignored behind a firewall mark", e.Port)
			}
			d.report(pos, Warning, General, "virtual_server "+v.name, keyword, message, method+" cannot change the port")
		})
	}
	if len(v.RealServers) == 0 {
		ignore := d.sayKind(KindNoRealServer, &v.Block, v.path())
		ignore("real_server", Error, General, "is missing, the virtual_server is ignored", "real_server ADDRESS PORT { ... }")
		return
	}
	settle(say, v.Addr.IsValid() && v.Port == 0 && v.Persistence == 0, &v.Persistence, usualPersistence, "virtual_server", "port 0 needs persistence, which has been enabled", "give a port, or persistence_timeout")
	settle(say, v.Scheduler == "", &v.Scheduler, "wlc", "lvs_sched", "is not given, wlc is used", "lvs_sched SCHEDULER")
	settle(say, v.OnePacket && v.Protocol != "UDP" && d.hasAddress(v), &v.OnePacket, false, "ops", "needs protocol UDP, it is cleared", "")
	total := 0
	for _, r := range v.RealServers {
		total += r.Weight
		inhibit := *cmp.Or(r.InhibitOnFailure, &v.InhibitOnFailure)
		settle(say, v.SorryServer != nil && *v.SorryServer == r.Endpoint && inhibit != v.SorryInhibit, &v.SorryInhibit, inhibit,
			"sorry_server", "is also a real server, whose inhibit_on_failure applies to both", "give sorry_server_inhibit and inhibit_on_failure, or neither")
	}
	if v.Quorum > total {
		say("quorum", Warning, General, fmt.Sprintf("%d is above the total weight %d, which is used", v.Quorum, total), "")
		v.Quorum = max(1, total)
	}
	if v.Hysteresis >= v.Quorum && v.Hysteresis > 0 {
		say("hysteresis", Warning, General, fmt.Sprintf("%d is not below quorum %d", v.Hysteresis, v.Quorum), "it is lowered")
		v.Hysteresis = v.Quorum - 1
	}
}

// hasAddress reports whether the server has an address, and therefore needs a protocol. Firewall
// marks have none.
func (d *decoder) hasAddress(v *VirtualServer) bool {
	if g := d.defined.servers[v.Group]; v.Group != "" && g != nil {
		return slices.ContainsFunc(g.Entries, func(e GroupEntry) bool { return e.FwMark == 0 })
	}
	return v.FwMark == 0
}

// fixedPorts visits the servers that name a port although it cannot differ from the service's,
// since only NAT rewrites ports. Their checks still use that port.
func (v *VirtualServer) fixedPorts(each func(pos Pos, keyword string, e *Endpoint, method string)) {
	for _, r := range v.RealServers {
		if f := cmp.Or(r.Forward, &v.Forward); f.Method != MethodNAT && r.Port != 0 {
			each(r.Pos(), "real_server", &r.Endpoint, f.Method)
		}
	}
	if v.SorryServer != nil {
		if f := cmp.Or(v.SorryForward, &v.Forward); f.Method != MethodNAT && v.SorryServer.Port != 0 {
			pos, _ := v.At("sorry_server")
			each(pos, "sorry_server", v.SorryServer, f.Method)
		}
	}
}

// endpoints returns an empty map for n real servers. Services of similar size reuse one.
func (d *decoder) endpoints(n int) map[Endpoint]*RealServer {
	if n > d.seenRoom || n < d.seenRoom/4 {
		d.seen, d.seenRoom = make(map[Endpoint]*RealServer, n), n
	}
	clear(d.seen)
	return d.seen
}

// checkRealServers drops duplicates and servers of the wrong family, in a single pass.
func (d *decoder) checkRealServers(v *VirtualServer) {
	path := "virtual_server " + v.name
	seen := d.endpoints(len(v.RealServers))
	family := v.Family
	v.RealServers = slices.DeleteFunc(v.RealServers, func(r *RealServer) bool {
		sayAt := func(pos Pos, sev Severity, message, hint string) bool {
			d.report(pos, sev, General, path, "real_server", message, hint)
			return true
		}
		say := func(sev Severity, message, hint string) bool { return sayAt(r.Pos(), sev, message, hint) }
		forward := cmp.Or(r.Forward, &v.Forward)
		if family == FamilyUnset && forward.Method != MethodTUN {
			family = familyOf(r.Addr) // a group or mark takes the family of its first real server
		}
		if family != FamilyUnset && familyOf(r.Addr) != family && forward.Method != MethodTUN {
			return sayAt(r.End(), Error, fmt.Sprintf("%s is not of the virtual server's family, it is ignored", r.Addr), "only tunnels can cross address families")
		}
		if first, dup := seen[r.Endpoint]; dup {
			return say(Error, fmt.Sprintf("%s port %d is given twice, this one is ignored", r.Addr, r.Port), "first at "+first.Pos().String())
		}
		seen[r.Endpoint] = r
		r.Checkers = slices.DeleteFunc(r.Checkers, func(c *Checker) bool {
			// checkers of undefined objects, which were already reported
			bfd := d.defined.bfds[c.Name]
			return c.Kind == CheckBFD && (bfd == nil || !bfd.ForCheckers()) || c.Kind == CheckFile && d.defined.files[c.Name] == nil
		})
		return false
	})
	v.RealServers = append(make([]*RealServer, 0, len(v.RealServers)), v.RealServers...)
}
