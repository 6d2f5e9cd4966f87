package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

const scriptsBrakeText = "With a MASTER script or a notify FIFO, failover_speed auto uses VRRP's timing"

const cloudAutoText = "With cloud_address, failover_speed auto uses VRRP's timing, because a needless move costs the provider's time " +
	"and all connections. To shorten it, set failover_speed 2"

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
	timing.BrakeLoss:       "High packet loss between HOLDER and its backup",

	timing.BrakeNoPair:      "With several backups, failover_speed needs fencing_policy quorum",
	timing.BrakePeer:        "failover_speed must name a time on both nodes",
	timing.BrakeNoReply:     "HOLDER does not reply to its backup on the peer link",
	timing.BrakeNoProbes:    "Probes on this LAN cannot tell whether HOLDER is alive, so VRRP's timer applies",
	timing.BrakeNoNeighbour: "The gateway does not reply, or the LAN has none and no other host replies, so the backup cannot rule out its own fault",
	timing.BrakePreparing:   "The backup is still testing the LAN, which takes a few seconds",
}

// providerTimeText is added to the failover time of an instance with cloud_address.
const providerTimeText = "Clients also wait for the provider to move the address"

// replaced returns the failover time of an instance with a lease or a timed speed, and what limits it.
func (r *router) replaced(next *prediction, now time.Time) *status.Replaced {
	out := r.takeoverTime(next, now)
	if out == nil {
		return nil
	}
	sentences := []string{out.Text, sharedLeaseText(r.first.inst), phrase.Either(r.first.inst.Routed, providerTimeText, "")}
	out.Text = strings.Join(slices.DeleteFunc(sentences, func(s string) bool { return s == "" }), ". ")
	return out
}

// sharedLeaseText names the tolerance of a holder whose lease is shorter than its own advert_int would make it,
// although its failover is no faster for that. It is empty for any other.
func sharedLeaseText(i *ipc.InstanceStatus) string {
	term := time.Duration(i.TermMS) * time.Millisecond
	if !i.ByTimer || term >= timing.LongDuration(time.Duration(i.AdvertMS)*time.Millisecond) {
		return ""
	}
	tolerance := (term - lease.RenewEvery(term)).Truncate(100 * time.Millisecond)
	return fmt.Sprintf("It shares the lease of a faster instance, and so tolerates a pause of only %.1f s", tolerance.Seconds())
}

// takeoverTime is replaced without the time that a cloud provider needs.
func (r *router) takeoverTime(next *prediction, now time.Time) *status.Replaced {
	f := r.first
	if f == nil || !f.holds() || next == nil || next.Successor == "" {
		return nil
	}
	if len(r.acrossSplit()) > 0 {
		return nil // the holder takes the split for a firewall
	}
	brake := f.inst.Brake
	if f.inst.TermMS == 0 { // without a lease the backup decides
		if speed := timing.Speed(f.inst.CloudSpeed); speed.IsTimed() {
			text := "With cloud_address, failover_speed " + string(speed) + " needs fencing_policy quorum"
			return &status.Replaced{WithinMS: next.WithinMS, Why: string(timing.BrakeSpeed), Text: text}
		}
		backup := next.successor.inst
		if !timing.Speed(f.inst.Speed).IsTimed() && !timing.Speed(backup.Speed).IsTimed() {
			return nil
		}
		brake = backup.Brake
		if backup.PairMS == 0 {
			brake = cmp.Or(brake, f.inst.Brake, string(timing.BrakePeer))
		}
	}
	if next.delay.reason != "" {
		return &status.Replaced{WithinMS: next.WithinMS, Why: next.delay.reason, Text: next.delay.text}
	}
	out := &status.Replaced{WithinMS: next.WithinMS, Why: brake}
	switch reason := timing.Brake(out.Why); reason {
	case "":
		if f.inst.SlowedBy != "" && timing.Speed(f.inst.Speed).Time().Milliseconds() < out.WithinMS {
			out.Why, out.Text = "elsewhere", f.inst.SlowedBy+" has a slower failover_speed"
		}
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
		if text := r.cloudSpeedText(); text != "" {
			out.Text = text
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

// cloudSpeedText explains why cloud_address makes a leased instance use VRRP's timing. It returns ""
// if there is another reason.
func (r *router) cloudSpeedText() string {
	slowedBy := r.first.inst.SlowedBy
	name := cmp.Or(slowedBy, r.first.node.Name)
	at := slices.IndexFunc(r.views, func(v *view) bool { return v.node.Name == name })
	if at < 0 {
		return ""
	}
	slow := r.views[at].inst
	switch {
	case timing.Speed(slow.CloudSpeed) != timing.SpeedAuto:
		return ""
	case slowedBy != "":
		return cloudAutoText + " on all nodes (" + slowedBy + " has auto)"
	}
	return cloudAutoText
}

// stallHistoryText explains how a node's stall history limits its failover time.
func stallHistoryText(n *status.Node, now time.Time) string {
	switch p := n.Pace; {
	case p == nil:
		return "The stall history of " + n.Name + " is unknown"
	case p.YoungS > 0:
		return "It can drop to 0.4 s after 8 days of monitoring (" + phrase.Age(time.Duration(p.YoungS)*time.Second) + " left)"
	case p.Cause != nil:
		return n.Name + " stalled for " + phrase.Stall(p.Cause.MS, localTime(n, p.Cause.At, now))
	}
	return "The stall history of " + n.Name + " has not been read yet"
}
