package diagnose

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// nodeReasons are the reasons of which each node can have an incident of its own. The others come
// from a configuration that all nodes share, or concern an address.
var nodeReasons = []reasoncode.Code{
	reasoncode.NodeDown, reasoncode.InMaintenance, reasoncode.CheckFailed, reasoncode.InstanceFault, reasoncode.TakeoverBlocked,
}

// incident returns the value of Alarm.Incident for a cause.
func incident(reason reasoncode.Code, node string) string {
	if node != "" && slices.Contains(nodeReasons, reason) {
		return string(reason) + "/" + node
	}
	return string(reason)
}

// about gives the alarm its reason, and the node that it concerns.
func (a *alarm) about(reason reasoncode.Code, node string) *alarm {
	a.Reason, a.Node = reason, node
	a.Incident = incident(reason, node)
	return a
}

// follows makes the alarm a part of the incident of the latest of its causes. Maintenance is no
// such cause, because it must not hide an outage.
func (a *alarm) follows(causes []obstacle) {
	if len(causes) > 0 && causes[0].reason != reasoncode.InMaintenance {
		a.Reason, a.Incident = cmp.Or(a.Reason, causes[0].reason), incident(causes[0].reason, causes[0].node)
	}
}

// aboutOutage makes the alarm a part of the incident because of which a router is not served.
func (a *alarm) aboutOutage(r *router) {
	if f := &r.finding; f.state == status.NotServed {
		a.about(f.cause.reason, f.cause.node).follows(f.roots)
	}
}

// explain makes sure that each cause of a degraded instance has an alarm, and marks the alarm that
// states the cluster's verdict.
func (c *alarmList) explain(s *status.Status, in *Input, routers []*router) {
	type key struct {
		reason reasoncode.Code
		node   string
	}
	done := map[key]bool{}
	for n, r := range routers {
		o := &r.finding.cause
		if k := (key{o.reason, o.node}); o.reason != "" && o.reason != reasoncode.NoBackup && !done[k] {
			done[k] = true
			c.ensure(o, &s.Instances[n], s.Push != nil)
		}
	}
	if len(routers) == 0 && s.Service.Reason == reasoncode.NoHolder {
		c.add(status.OfService, "", "%s", s.Service.String()).because(status.CauseNoHolder).as(phrase.Either(in.isDiscovering(), status.Warning, status.Critical)).
			about(reasoncode.NoHolder, "").
			follows(in.absentBackups())
	}
	cause, instance := &obstacle{reason: s.Service.Reason}, ""
	if at := worst(routers); at >= 0 {
		cause, instance = &routers[at].finding.cause, s.Instances[at].Name
	}
	if at := c.find(cause, instance); at >= 0 && cause.reason != "" {
		(*c)[at].Service = s.Service.State
	}
}

// find returns the index of the alarm that states a cause, or -1. It prefers that of the instance.
func (c *alarmList) find(cause *obstacle, instance string) int {
	states := func(a *alarm) bool {
		return a.Reason == cause.reason && (cause.node == "" || incident(a.Reason, a.Node) == incident(cause.reason, cause.node))
	}
	if at := slices.IndexFunc(*c, func(a *alarm) bool { return states(a) && a.Instance == instance }); at >= 0 {
		return at
	}
	return slices.IndexFunc(*c, states)
}

// passingReasons are planned, or end by themselves unless another alarm says otherwise.
var passingReasons = []reasoncode.Code{reasoncode.InMaintenance, reasoncode.NodeStarting, reasoncode.TooFewVotes, reasoncode.NodeDown}

// ensure adds an alarm for the cause of an instance's verdict, unless there is one.
func (c *alarmList) ensure(cause *obstacle, i *status.Instance, isPushing bool) {
	if at := c.find(cause, i.Name); at >= 0 {
		if cause.reason == reasoncode.TrafficDropped && i.Service.State == status.NotServed {
			(*c)[at].Severity = status.Critical // the node that raises it does not know that it holds
		}
		return
	}
	severity := status.Warning
	if slices.Contains(passingReasons, cause.reason) || (isPushing && cause.reason == reasoncode.InstanceMismatch) {
		severity = status.Advice
	}
	c.add(status.OfService, "", "%s", i.Service.Text).because(status.CauseDegraded).of(string(cause.reason)).as(severity).
		about(cause.reason, cause.node)
}

// consequence returns what the loss of a node means for the addresses, as in "lb2 is down; there is
// no backup". It is empty if no verdict has that node's loss as its cause.
func consequence(node string, routers []*router) string {
	for _, r := range routers {
		o := &r.finding.cause
		if o.node == node && (o.reason == reasoncode.NodeDown || o.reason == reasoncode.InMaintenance) {
			return r.verdictText
		}
	}
	return ""
}
