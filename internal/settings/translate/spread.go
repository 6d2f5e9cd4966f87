package translate

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/spread"
	"github.com/keepmesh/keepmesh/vrrp"
)

// defaultPoolDelay is the preempt_delay of a unit that has none.
const defaultPoolDelay = 30 * time.Second

func unitName(i *config.Instance) string { return cmp.Or(i.SyncGroup, i.Name) }

// spread configures an instance of a pool. Without a mesh it only gets its hashed priority. In a
// mesh VRRP always preempts, so that an address leaves a holder whose check fails, and the
// preemption keywords govern rebalancing instead.
func (t *translator) spread(i *config.Instance, r *vrrp.InstanceConfig, s *settings.Instance) {
	if i.Pool == "" {
		return
	}
	node := t.c.NodeID
	if t.mesh != nil {
		node = cmp.Or(t.mesh.NodeName, node)
	}
	r.Priority = spread.HashedPriority(node, unitName(i))
	unit := t.unit(i)
	if t.mesh == nil || slices.ContainsFunc(unit, incomplete) { // a last resort is never raised
		return
	}
	r.NoPreempt, r.PreemptDelay = false, 0
	s.Pool = settings.Pool{Name: i.Pool, Unit: unitName(i), Weight: t.c.Global.Weight()}
	written := false
	for _, m := range unit {
		s.Pool.Manual = s.Pool.Manual || m.NoPreempt
		s.Pool.Delay = max(s.Pool.Delay, m.PreemptDelay)
		// vrrp_strict and state MASTER clear the value, which must not mean "at once".
		written = written || m.Has("preempt_delay") && !m.Strict && m.State != config.Master
	}
	if !written {
		s.Pool.Delay = defaultPoolDelay
	}
}

// asPenalties rewrites the trackers that raise a priority in their good state, so that they lower it
// in the bad one. The differences between nodes stay the same, and a healthy node is exactly at its
// level. A tracked file has no good state, and stays as it is.
func asPenalties(trackers []vrrp.Track) {
	for n := range trackers {
		if t := &trackers[n]; !t.Value && (t.Weight > 0) != t.Reverse {
			t.Weight = -t.Weight
		}
	}
}

// spreadApart returns why one probe_listen port cannot stand for both instances, or "" if it can.
func spreadApart(a, b *config.Instance) string {
	if a.Pool == "" || a.Pool != b.Pool || unitName(a) == unitName(b) {
		return ""
	}
	return fmt.Sprintf("pool %s spreads %s and %s over different nodes; give each its own probe_listen", a.Pool, a.Name, b.Name)
}

// PoolAdvice returns a note if there is a pool but no mesh.conf, and an error for a probe_listen that
// needs several units of a pool on one node.
func PoolAdvice(c *config.Config, mesh *config.Mesh) (out []config.Problem) {
	at := slices.IndexFunc(c.Instances, func(i *config.Instance) bool { return i.Pool != "" })
	if at < 0 {
		return nil
	}
	advise := func(i *config.Instance, severity config.Severity, message, hint string) {
		out = append(out, config.Problem{
			Pos: i.Pos, Severity: severity, Path: "vrrp_instance " + i.Name, Keyword: "spread", Code: config.OursOnly, Message: message, Hint: hint,
		})
	}
	if mesh == nil {
		advise(c.Instances[at], config.Note, "without a cluster, a hash spreads the addresses, which is uneven for small pools", "create a cluster with `keepmesh cluster invite`")
	}
	for _, port := range newTranslator(c, mesh, &Machine{}).probes {
		if at := slices.IndexFunc(port.Of, func(n int) bool { return spreadApart(c.Instances[port.Of[0]], c.Instances[n]) != "" }); at >= 0 {
			advise(c.Instances[port.Of[at]], config.Error, fmt.Sprintf("probe_listen %s of mesh.conf needs several units of the pool on one node, so it never opens", port.Listen),
				"give each unit its own probe_listen")
		}
	}
	return out
}
