package diagnose

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// isDiscovering reports whether the queried node has just started and has found no other member
// yet. It then knows nothing about them, and must not report them as down.
func (in *Input) isDiscovering() bool {
	return in.JustStarted && len(in.Others) > 0 && !slices.ContainsFunc(in.Others, func(n status.Node) bool { return !n.Unheard })
}

// silence describes a node without a current report, unless the queried node is still looking for it.
func (in *Input) silence(x *status.Node) datedObstacle {
	if in.isDiscovering() {
		return datedObstacle{obstacle: being(reasoncode.NodeStarting, in.Self.Name, "still starting")}
	}
	return silence(x)
}

// discovering adds the alarm that replaces those about missing members and the quorum.
func (c *alarmList) discovering(in *Input) {
	var names []string
	for _, x := range in.Others {
		names = append(names, x.Name)
	}
	c.add(status.OfQuorum, "", "%s has just started and is still looking for %s", in.Self.Name, phrase.Listed(names)).
		because(status.CauseDiscovering).
		about(reasoncode.NodeStarting, in.Self.Name)
}

// isListening reports whether all backups have just started, and still wait for the adverts of a
// holder before they take over.
func (r *router) isListening() bool {
	backups := slices.DeleteFunc(slices.Clone(r.views), func(v *view) bool { return !v.inst.IsBackup() })
	return len(backups) > 0 && !slices.ContainsFunc(backups, func(v *view) bool {
		return v.inst.Cause.Code != reasoncode.Startup || v.age().Milliseconds() > v.inst.DownMS
	})
}

const listeningText = "It has just started, and the backups listen for a holder before they take over"

// startupDelay returns for how much longer a node ignores adverts and takes nothing over.
func startupDelay(n *status.Node) time.Duration {
	if !n.Live || len(n.Instances) == 0 {
		return 0
	}
	return time.Duration(n.StartupDelayMS) * time.Millisecond
}

// delayedBackups names the backups that are in their startup delay, or returns "".
func (r *router) delayedBackups() string {
	var list []obstacle
	for _, v := range r.views {
		if left := startupDelay(v.node); left > 0 && v.inst.IsBackup() {
			list = append(list, being(reasoncode.NodeStarting, v.node.Name, status.InStartupDelay(left.Milliseconds())))
		}
	}
	return describe(list)
}

// startupDelays adds a note for each node that is in its startup delay.
func (c *alarmList) startupDelays(in *Input) {
	for _, n := range append([]status.Node{in.Self}, in.Others...) {
		if left := startupDelay(&n); left > 0 {
			c.add(status.OfService, "", "%s is %s, and cannot take over until then (vrrp_startup_delay or vrrp_delay_after_boot)",
				n.Name, status.InStartupDelay(left.Milliseconds())).
				because(status.CauseStartupDelay).as(status.Advice).
				about(reasoncode.NodeStarting, n.Name)
		}
	}
}
