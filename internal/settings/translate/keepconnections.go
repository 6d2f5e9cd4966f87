package translate

import (
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lvs"
)

func wantsKeptConnections(c *config.Config) bool {
	return c.Global.KeepConnections != nil && *c.Global.KeepConnections
}

// KeepsConnections reports whether keep_connections is set and can work. mesh is nil without a
// mesh.conf.
func KeepsConnections(c *config.Config, mesh *config.Mesh) bool {
	return wantsKeptConnections(c) && keepingObstacle(c, mesh) == nil
}

// keepingObstacle returns why keep_connections cannot work, or nil.
func keepingObstacle(c *config.Config, mesh *config.Mesh) *config.Problem {
	p := &config.Problem{Pos: c.Global.KeepConnectionsPos, Severity: config.Warning, Path: "global_defs", Keyword: "keep_connections", Code: config.OursOnly}
	mixed := slices.IndexFunc(c.VirtualServers, mixesFamilies)
	switch {
	case len(c.VirtualServers) == 0:
		p.Severity, p.Message = config.Note, "keep_connections has no effect without a virtual_server"
		p.Hint = "for connections that end on the holder, use end_connections"
	case mixed >= 0:
		p.Message = "keep_connections is off, because virtual_server " + c.VirtualServers[mixed].Name() +
			" has a real server of the other address family, and the kernel then copies no connections"
		p.Hint = "give the real servers addresses of the virtual server's family"
	case c.Global.IPVSNamespace() != "":
		p.Message, p.Hint = "keep_connections is off, because it does not support net_namespace_ipvs", "use lvs_sync_daemon"
	case mesh == nil:
		p.Severity, p.Message = config.Note, "without a cluster, keep_connections has no effect"
		p.Hint = "create a cluster with `keepmesh cluster invite`"
	default:
		return nil
	}
	return p
}

func mixesFamilies(v *config.VirtualServer) bool {
	used := map[lvs.Family]bool{lvs.FamilyOf(v.Addr): true}
	used[families[v.Family]] = true
	for _, r := range v.RealServers {
		used[lvs.FamilyOf(r.Addr)] = true
	}
	if v.SorryServer != nil {
		used[lvs.FamilyOf(v.SorryServer.Addr)] = true
	}
	return used[lvs.IPv4] && used[lvs.IPv6]
}

// KeepConnectionsAdvice says if keep_connections has no effect, or replaces lvs_sync_daemon.
func KeepConnectionsAdvice(c *config.Config, mesh *config.Mesh) []config.Problem {
	if !wantsKeptConnections(c) {
		return nil
	}
	if p := keepingObstacle(c, mesh); p != nil {
		return []config.Problem{*p}
	}
	if WithoutSyncDaemon(c) == c {
		return nil
	}
	return []config.Problem{{
		Pos: c.Global.KeepConnectionsPos, Severity: config.Note, Path: "global_defs", Keyword: "keep_connections", Code: config.OursOnly,
		Message: "keep_connections replaces lvs_sync_daemon, so this node exchanges no connections with a director that runs keepalived",
		Hint:    "turn keep_connections on when all directors run keepmesh, and then remove lvs_sync_daemon",
	}}
}

// KeepConnectionsNotes returns KeepConnectionsAdvice for the daemon's log and status.
func KeepConnectionsNotes(c *config.Config, mesh *config.Mesh) (notes []Note) {
	for _, p := range KeepConnectionsAdvice(c, mesh) {
		notes = append(notes, Note{Pos: p.Pos, Text: p.Pos.String() + ": " + p.Message + "; " + p.Hint, Dropped: p.Severity == config.Warning})
	}
	return notes
}

// WithoutSyncDaemon returns a configuration without lvs_sync_daemon and its older form in a
// vrrp_instance. It returns c itself if that has neither.
func WithoutSyncDaemon(c *config.Config) *config.Config {
	hasDaemon := func(i *config.Instance) bool { return i.LVSSyncInterface != "" }
	if c.Global.LVSSync == nil && !slices.ContainsFunc(c.Instances, hasDaemon) {
		return c
	}
	bare := *c
	bare.Global.LVSSync, bare.Instances = nil, slices.Clone(c.Instances)
	for n, i := range bare.Instances {
		if hasDaemon(i) {
			plain := *i
			plain.LVSSyncInterface = ""
			bare.Instances[n] = &plain
		}
	}
	return &bare
}
