package diagnose

import (
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func (r *router) connections() *status.EndConnections {
	out := &status.EndConnections{Backups: []string{}}
	for _, v := range r.views {
		c := v.inst.Connections
		if c == nil || !v.node.Live {
			continue
		}
		out.Nodes = append(out.Nodes, status.EndedConnections{Node: v.node.Name, Closed: c.Closed, Notified: c.Notified})
		if v == r.first {
			out.Listed, out.AgeMS, out.Backups = c.Listed, c.AgeMS, orEmpty(c.Backups)
		}
	}
	if out.Nodes == nil {
		return nil
	}
	return out
}

// keptConnections returns the holder's report on keep_connections, unless it is out of date.
func (r *router) keptConnections() *ipc.KeptConnections {
	if r.first == nil || !r.first.node.Live {
		return nil
	}
	return r.first.inst.Kept
}
