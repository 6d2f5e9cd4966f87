package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/vrrp/timing"
)

const scriptsBrakeText = "With a MASTER script or a notify FIFO, failover_speed auto uses VRRP's timing"

// brakeTexts explains the limits on the failover time that need no details. HOLDER stands for the
// holder's name.
var brakeTexts = map[timing.Brake]string{
	timing.BrakeScripts:    scriptsBrakeText,
	timing.BrakeShared:     "HOLDER uses at most two failover times, so this instance shares the slower one",
	timing.BrakeUngated:    "The kernel of HOLDER cannot silence a stalled daemon",
	timing.BrakeKept:       "With on_mesh_loss hold, HOLDER would keep the address alongside its successor",
	timing.BrakeEarlier:    "A voter runs an earlier release",
	timing.BrakeKeepalived: "A router of this instance is not a member of the cluster",
	timing.BrakeVoters:     "HOLDER reaches too few of the other voters",
	timing.BrakeFar:        "A voter that is needed for a majority has high latency",
}

// replaced returns the failover time of an instance with a lease, and what limits it.
func (r *router) replaced(next *prediction, now time.Time) *status.Replaced {
	f := r.first
	if f == nil || !f.holds() || f.inst.TermMS == 0 || next == nil || next.Successor == "" {
		return nil
	}
	if next.delay.reason != "" {
		return &status.Replaced{WithinMS: next.WithinMS, Why: next.delay.reason, Text: next.delay.text}
	}
	out := &status.Replaced{WithinMS: next.WithinMS, Why: f.inst.Brake}
	switch reason := timing.Brake(out.Why); reason {
	case timing.BrakeSpeed:
		out.Text = "The configuration has failover_speed vrrp"
		if f.inst.SlowedBy != "" {
			out.Why, out.Text = "elsewhere", out.Text+" on "+f.inst.SlowedBy
		}
		if slices.ContainsFunc(r.succession(), func(v *view) bool {
			return v.node.Name == f.inst.SlowedBy && v.inst.Brake == string(timing.BrakeScripts)
		}) {
			out.Why, out.Text = string(timing.BrakeScripts), scriptsBrakeText+" (on "+f.inst.SlowedBy+")"
		}
	case timing.BrakeRecord:
		out.Text = stallHistoryText(f.node, now) + ". To shorten it now, set failover_speed quick"
		if f.inst.SlowedBy != "" {
			out.Text += " on all nodes (" + f.inst.SlowedBy + " has auto)"
		}
	case timing.BrakeUnscheduled:
		out.Text = f.node.Name + " has no real-time scheduling"
		if reason := f.node.Ordinary; reason != "" {
			out.Text += " (" + reason + ")"
		}
	default:
		out.Text = cmp.Or(strings.ReplaceAll(brakeTexts[reason], "HOLDER", f.node.Name), out.Why) // a code from a later release
	}
	return out
}

// stallHistoryText explains how a node's stall history limits its failover time.
func stallHistoryText(n *status.Node, now time.Time) string {
	switch p := n.Pace; {
	case p == nil:
		return "The stall history of " + n.Name + " is unknown"
	case p.YoungS > 0:
		return "It can drop to 0.4 s after 8 days of monitoring (" + phrase.Age(time.Duration(p.YoungS)*time.Second) + " left)"
	case p.Cause != nil:
		return n.Name + " stalled for " + phrase.Stall(p.Cause.MS, localTime(n, p.Cause.At, now), now)
	}
	return "The stall history of " + n.Name + " has not been read yet"
}
