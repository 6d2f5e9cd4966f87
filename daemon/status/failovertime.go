package status

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/vrrp/timing"
)

// Pace is the failover time that a node's stall history allows under failover_speed auto.
type Pace struct {
	Node    string `json:"node,omitempty"`
	AfterMS int64  `json:"after_ms"`          // the failover time; 0 if VRRP's timers apply
	YoungS  int64  `json:"young_s,omitempty"` // seconds of monitoring left before the history counts
	// the longest stall that VRRP's timers would have tolerated
	Cause *Standstill `json:"cause,omitempty"`
}

// Term returns the lease duration that gives this failover time. It is shorter, because voters keep
// their promise beyond a lease's end (see lease.Promise).
func (p *Pace) Term() time.Duration { return TermOf(time.Duration(p.AfterMS) * time.Millisecond) }

// TermOf returns the lease duration that gives a failover time.
func TermOf(after time.Duration) time.Duration { return after * 5 / 6 }

// Replaced is the failover time of an instance that uses a lease: how soon a silent holder is
// replaced.
type Replaced struct {
	WithinMS int64 `json:"within_ms"`
	// Why is a code for what prevents a faster failover, and Text explains it to people. Both are
	// empty if nothing does.
	Why  string `json:"why,omitempty"`
	Text string `json:"text,omitempty"`
}

// Stays reports whether the limit is a property of the machine, which will not pass by itself.
func (x *Replaced) Stays() bool {
	return x.Why == string(timing.BrakeUnscheduled) || x.Why == string(timing.BrakeUngated)
}

const scriptsBrakeText = "With a MASTER script or a notify FIFO, failover_speed auto uses VRRP's timing"

// brakeTexts explains the limits on the failover time that need no details. HOLDER stands for the
// holder's name.
var brakeTexts = map[timing.Brake]string{
	timing.BrakeScripts:    scriptsBrakeText,
	timing.BrakeShared:     "HOLDER uses at most two failover times, so this instance shares the slower one",
	timing.BrakeUngated:    "The kernel of HOLDER cannot silence a stalled daemon",
	timing.BrakeKept:       "With on_mesh_loss hold, HOLDER would keep the address alongside its successor",
	timing.BrakeEarlier:    "A voter runs an earlier release",
	timing.BrakeKeepalived: "A router of this instance is not a member of the mesh",
	timing.BrakeVoters:     "HOLDER reaches too few of the other voters",
	timing.BrakeFar:        "A voter that is needed for a majority has high latency",
}

// replaced returns the failover time of an instance with a lease, and what limits it.
func (r *router) replaced(next *Failover, now time.Time) *Replaced {
	f := r.first
	if f == nil || !f.holds() || f.inst.TermMS == 0 || next == nil || next.Successor == "" {
		return nil
	}
	if next.delay.reason != "" {
		return &Replaced{WithinMS: next.WithinMS, Why: next.delay.reason, Text: next.delay.text}
	}
	out := &Replaced{WithinMS: next.WithinMS, Why: f.inst.Brake}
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
		out.Text = f.node.stallHistoryText(now) + ". To shorten it now, set failover_speed quick"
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
func (n *Node) stallHistoryText(now time.Time) string {
	switch p := n.Pace; {
	case p == nil:
		return "The stall history of " + n.Name + " is unknown"
	case p.YoungS > 0:
		return "It can drop to 0.4 s after 8 days of monitoring (" + age(time.Duration(p.YoungS)*time.Second) + " left)"
	case p.Cause != nil:
		x := Standstill{At: n.localTime(p.Cause.At, now), MS: p.Cause.MS}
		return n.Name + " stalled for " + x.when(now)
	}
	return "The stall history of " + n.Name + " has not been read yet"
}

// describe returns the failover time and what limits it: "2.4 s. lb1 stalled for 1.2 s on ...".
func (x *Replaced) describe() string {
	text := fmt.Sprintf("%.1f s", float64(x.WithinMS)/1000)
	if x.Text != "" {
		text += ". " + x.Text
	}
	return text
}

// writeFailoverTimes prints the failover times that leases decide, and the holders that no node
// would replace. A time that applies to all instances is printed once, without names.
func (s *Status) writeFailoverTimes(w io.Writer) {
	type entry struct {
		holder, text string
		blocked      bool
	}
	var entries []entry
	instances := map[entry][]string{}
	perHolder := map[string]int{}
	uniform := true
	for _, i := range s.Instances {
		e := entry{holder: i.Owner}
		switch {
		case i.Replaced != nil:
			e.text = i.Replaced.describe() + either(i.Replaced.Text == "", "", ".")
		case i.Owner != "" && i.Failover != nil && i.Failover.Blocked != "":
			e.text, e.blocked = i.Failover.Blocked, true
		default:
			uniform = false
			continue
		}
		if instances[e] == nil {
			entries = append(entries, e)
			perHolder[e.holder]++
		}
		instances[e] = append(instances[e], i.Name)
		uniform = uniform && !e.blocked && e.text == entries[0].text
	}
	if uniform && len(entries) > 0 {
		section(w, "Failover time: "+entries[0].text)
		return
	}
	// Holders with one and the same forecast for all their instances share a line.
	alike := map[entry][]string{}
	for _, e := range entries {
		if perHolder[e.holder] == 1 {
			forecast := entry{text: e.text, blocked: e.blocked}
			alike[forecast] = append(alike[forecast], e.holder)
		}
	}
	var lines []string
	for _, e := range entries {
		subject := "for " + abridged(instances[e]) + " if " + e.holder + " fails"
		if perHolder[e.holder] == 1 {
			holders := alike[entry{text: e.text, blocked: e.blocked}]
			if e.holder != holders[0] {
				continue
			}
			subject = "if " + joined(holders, "or") + " fails"
		}
		lines = append(lines, either(e.blocked, "No failover possible ", "Failover time ")+subject+": "+e.text)
	}
	section(w, lines...)
}
