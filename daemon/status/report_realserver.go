package status

import (
	"slices"
	"strings"
)

// AwaitsChecks reports whether a server is down only because its checks have no result yet, as under
// alpha. It works on a node's own servers, and not on those from JSON.
func (r *RealServer) AwaitsChecks() bool {
	return !r.Alive && !slices.ContainsFunc(r.Checks, func(c Check) bool { return c.hasFailed() })
}

// IsDead reports whether a server has failed a check and is not drained. Like AwaitsChecks, it works on a
// node's own servers.
func (r *RealServer) IsDead() bool { return !r.Alive && r.Drain == nil && !r.AwaitsChecks() }

// hasFailed reports whether a check has found its server down, here or in the cluster, or cannot run.
func (c *Check) hasFailed() bool {
	switch {
	case c.Shared != nil && c.Shared.State == HealthDown:
		return true
	case c.State == HealthDown:
		return !c.IsAssumed
	}
	return c.State == HealthOff || c.State == HealthUnchecked
}

// DownReason says why a server is not alive.
func (r *RealServer) DownReason() string {
	isAgreed := func(c Check) bool { return c.Shared != nil && c.Shared.State == HealthDown }
	switch {
	case r.Reason != "":
		return r.Reason
	case slices.ContainsFunc(r.shownChecks(), isAgreed):
		return "its checks fail on other nodes"
	}
	return "its checks have not passed yet"
}

// EachServer calls f for each real server that matches the arguments of `keepmesh lvs drain`.
func (l *LVS) EachServer(real, virtual string, f func(*VirtualServer, *RealServer)) {
	for n := range l.VirtualServers {
		v := &l.VirtualServers[n]
		if virtual != "" && !v.matches(strings.TrimPrefix(virtual, "group ")) {
			continue
		}
		for k := range v.RealServers {
			if r := &v.RealServers[k]; r.matches(real) {
				f(v, r)
			}
		}
	}
}

// DownSubject returns the Subject of a node's own alarm about a virtual server without a quorum.
func DownSubject(virtual string) string { return "lvs " + virtual }
