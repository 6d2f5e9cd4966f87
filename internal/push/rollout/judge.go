package rollout

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

// Seen is one node's state as the leader sees it during a push.
type Seen struct {
	Node string
	// At is the time of the report. It does not advance while a node is slow to reply, so missing
	// information never counts against the version.
	At        time.Duration
	Runs      bool // it runs the version on trial
	Instances []Instance
	Failing   []string // the checks that fail there
	Pending   []string // those that have not run yet, or count as failed although no run has failed
	// HandingOver means that the node keeps a lease until its demotion scripts have started, or has just
	// done so. The time without a holder does not count against the version then.
	HandingOver bool
}

// Instance is the state of one VRRP instance on one node.
type Instance versions.Instance

func (i *Instance) fails(check string) bool {
	return slices.Contains(i.Failing, check) || slices.Contains(i.ReversedUp, check)
}

func (i *Instance) state() ipc.RouterState { return ipc.RouterState(i.State) }

// maxKnownPending limits a node's pending checks in a Baseline, because all checks are pending at startup.
const maxKnownPending = 100

// Before returns the baseline of a push, so that problems that already exist do not roll it back.
func Before(nodes []Seen, answered Answered) versions.Baseline {
	holders, configured, _ := holding(nodes)
	b := versions.Baseline{Known: configured}
	for _, vip := range configured {
		if len(holders[vip]) > 0 {
			b.Held = append(b.Held, vip)
		}
		if len(holders[vip]) > 1 {
			b.Wrong = append(b.Wrong, "two "+vip)
		}
	}
	for _, n := range nodes {
		for _, w := range n.problems() {
			b.Wrong = append(b.Wrong, w.key+" "+n.Node)
		}
		for _, check := range n.Pending[:min(len(n.Pending), maxKnownPending)] {
			b.Wrong = append(b.Wrong, "pending "+check+" "+n.Node)
		}
		for i := range n.Instances {
			b.Instances = append(b.Instances, n.Instances[i].Name)
		}
	}
	slices.Sort(b.Instances)
	b.Instances = slices.Compact(b.Instances)
	for _, vip := range slices.Concat(answered.None, answered.Unprobed) {
		b.Wrong = append(b.Wrong, "unreachable "+plain(vip))
	}
	for _, vip := range slices.Concat(answered.Several, answered.Unprobed) {
		b.Wrong = append(b.Wrong, "beside "+plain(vip))
	}
	slices.Sort(b.Wrong)
	return b
}

type problem struct {
	key, text string
	fault     *Instance // the instance that is in FAULT, or nil
	check     string    // otherwise the check that fails
}

// advice says how to push a version in which a check or a virtual server is meant to fail on n.
func (w *problem) advice(n *Seen) string {
	if w.fault != nil && len(w.fault.FaultChecks) == 0 {
		return ""
	}
	const now = adviceNow + ", which skips the canary, so an error reaches all nodes at once"
	tracks := func(i Instance) bool {
		return slices.Contains(i.Failing, w.check) || slices.Contains(i.ReversedUp, w.check)
	}
	if w.fault != nil || slices.ContainsFunc(n.Instances, tracks) {
		return now + ". Add --force if the check is meant to fail on every node"
	}
	return now
}

// problems returns the faults and failing checks that a node reports itself.
func (n *Seen) problems() []problem {
	var out, reversed []problem
	for i := range n.Instances {
		if x := &n.Instances[i]; x.state() == ipc.Fault {
			out = append(out, problem{key: "fault " + x.Name, fault: x, text: fmt.Sprintf("%s is in FAULT on %s (%s)", x.Name, n.Node, x.Reason)})
		}
		for _, c := range n.Instances[i].ReversedUp {
			reversed = append(reversed, problem{key: "check " + c, check: c, text: fmt.Sprintf("%s is up on %s, but is tracked with reverse", c, n.Node)})
		}
	}
	for _, c := range n.Failing {
		out = append(out, problem{key: "check " + c, check: c, text: n.failureText(c)})
	}
	return append(out, reversed...)
}

// failureText says that a check fails on the node, with the cause if that is known.
func (n *Seen) failureText(check string) string {
	text := fmt.Sprintf("%s fails on %s", strings.TrimPrefix(check, "script:"), n.Node)
	for i := range n.Instances {
		if cause := n.Instances[i].Causes[check]; cause != "" {
			return text + " (" + cause + ")"
		}
	}
	return text
}

// isRising reports whether only pending checks keep an instance, which may be nil, in FAULT.
func (n *Seen) isRising(i *Instance) bool {
	return i != nil && len(i.FaultChecks) > 0 && !slices.ContainsFunc(i.FaultChecks, func(c string) bool { return !slices.Contains(n.Pending, c) })
}

// plain strips an address's prefix length, which may differ between versions.
func plain(vip string) string {
	address, _, _ := strings.Cut(vip, "/")
	return address
}

// holding returns the holders of each address, all configured addresses in order, and how each is
// written in the configuration.
func holding(nodes []Seen) (holders map[string][]string, configured []string, written map[string]string) {
	holders, written = map[string][]string{}, map[string]string{}
	for _, n := range nodes {
		for i := range n.Instances {
			for _, text := range n.Instances[i].VIPs {
				vip := plain(text)
				have, known := holders[vip]
				if !known {
					configured, written[vip] = append(configured, vip), text
				}
				if n.Instances[i].state() == ipc.Master && !slices.Contains(have, n.Node) {
					have = append(have, n.Node)
				}
				holders[vip] = have
			}
		}
	}
	slices.Sort(configured)
	return holders, configured, written
}

// A problem counts only after a grace period, since every handover has a moment without a holder.
// The period is measured between the timestamps of reports, not their arrival.
const (
	graceNone        = 1200 * time.Millisecond
	graceStart       = 6 * time.Second
	graceTwo         = 4 * time.Second
	graceWrong       = time.Second
	graceUnreachable = 400 * time.Millisecond // two probes
	// how long a holder that is unreachable on the LAN may also fail to report
	graceMute   = 2 * time.Second
	graceBeside = time.Second
)

// graceNone returns how long an address may have no holder, given the longest down interval of its
// routers. After a resignation a backup takes over within Skew_Time, which is less than one advert
// interval (RFC 9568, 6.1). After a restart it needs the whole down interval.
func (j *Judge) graceNone(down time.Duration) time.Duration {
	if j.Together {
		return max(graceStart, down+time.Second)
	}
	return max(graceNone, down/3+200*time.Millisecond)
}

// Patience returns how long it takes for a silent router that rejects the new adverts to take over,
// plus the grace period for noticing that.
func Patience(nodes []Seen) time.Duration {
	var down time.Duration
	for _, d := range downIntervals(nodes) {
		down = max(down, d)
	}
	// Skew_Time varies, but is less than one interval, and less than a second in version 2.
	return down + max(down/3, time.Second) + noticeTime
}

// noticeTime is how long the probes usually need to confirm a second holder.
const noticeTime = graceBeside + time.Second

// downIntervals returns the longest Active_Down_Interval of each address.
func downIntervals(nodes []Seen) map[string]time.Duration {
	out := map[string]time.Duration{}
	for _, n := range nodes {
		for i := range n.Instances {
			x := &n.Instances[i]
			for _, vip := range x.VIPs {
				out[plain(vip)] = max(out[plain(vip)], time.Duration(x.DownMS)*time.Millisecond)
			}
		}
	}
	return out
}

// Answered is the result of the LAN probes for held addresses that were sent at At.
type Answered struct {
	At time.Duration
	// None are addresses without a reply, and Several those with replies from more than one host.
	None, Several []string
	// Pending are suspect, but need more probes. Unprobed have no result before the push,
	// so whatever is wrong with them later may have been wrong before.
	Pending, Unprobed []string
	Who               string // the routers outside the cluster that were heard in these groups
}

// Judge compares the nodes' reports with the baseline. The zero value with a Baseline is ready for
// use.
type Judge struct {
	Baseline versions.Baseline
	// Together means that all nodes switch at once. Each address then has a new virtual router,
	// which waits as at startup.
	Together bool
	// OnlyOutages means that a problem counts only if it leaves no node for an address that was served.
	OnlyOutages bool
	Awaits      bool              // the last Look found a check of the new version that is undecided
	Doubts      bool              // the last Look found a problem that has not lasted long enough yet
	held        map[string]string // the last holder of each address
	since       map[string]time.Duration
}

// Look returns the first new problem that has outlasted its grace period, and the node to roll back
// first.
func (j *Judge) Look(now time.Duration, nodes []Seen, answered Answered) (Bad, bool) {
	if j.since == nil {
		j.since, j.held = map[string]time.Duration{}, map[string]string{}
	}
	current, lasted := map[string]bool{}, true
	// A problem has lasted once every node that knows of it still reports it after the grace
	// period.
	lasts := func(key string, noticed, grace time.Duration, said ...time.Duration) bool {
		current[key] = true
		since, known := j.since[key]
		if !known {
			j.since[key] = noticed
		}
		enough := known && slices.Min(said)-since >= grace
		lasted = lasted && enough
		return enough
	}
	j.Awaits = slices.ContainsFunc(nodes, j.hasNewPending)
	var found []Bad
	isHandingOver := false
	if j.OnlyOutages {
		found = j.outages(now, nodes, lasts)
	} else {
		found, isHandingOver = j.onAddresses(now, nodes, &answered, lasts)
		found = append(found, j.onNodes(now, nodes, lasts)...)
	}
	maps.DeleteFunc(j.since, func(key string, _ time.Duration) bool { return !current[key] })
	pending := slices.ContainsFunc(answered.Pending, func(vip string) bool { return !j.known("unreachable " + plain(vip)) })
	changed := slices.ContainsFunc(nodes, func(n Seen) bool { return n.Runs })
	j.Doubts = changed && (!lasted || pending || isHandingOver)
	if len(found) == 0 || !changed {
		return Bad{}, false
	}
	return found[0], true
}

// hasNewPending reports whether the new version has made a check of a node pending.
func (j *Judge) hasNewPending(n Seen) bool {
	return n.Runs && slices.ContainsFunc(n.Pending, func(check string) bool { return !j.known("pending " + check + " " + n.Node) })
}

// onAddresses returns the problems with the holders, and whether a handover excuses an address without one.
func (j *Judge) onAddresses(now time.Duration, nodes []Seen, answered *Answered, lasts lasting) (found []Bad, isExcused bool) {
	downs := downIntervals(nodes)
	allRun := !slices.ContainsFunc(nodes, func(n Seen) bool { return !n.Runs })
	handingOver := slices.ContainsFunc(nodes, func(n Seen) bool { return n.HandingOver })
	holders, configured, written := holding(nodes)
	var times []time.Duration
	for _, n := range nodes {
		times = append(times, n.At)
	}
	for _, vip := range configured {
		who := holders[vip]
		_, was := slices.BinarySearch(j.Baseline.Held, vip)
		// Until all nodes have a new address, one that lacks it may take its instance over.
		was = was || allRun && j.held[vip] != ""
		isVacant := len(who) == 0 && was && !givenUp(nodes, vip)
		switch {
		case len(who) == 1:
			j.held[vip] = who[0]
			said := nodes[slices.IndexFunc(nodes, func(n Seen) bool { return n.Node == who[0] })].At
			if why := j.onLAN(vip, written[vip], who[0], said, answered, lasts); why != "" {
				found = append(found, Bad{Node: who[0], Why: why})
			}
		case isVacant && handingOver:
			isExcused = true
		case isVacant && lasts("none "+vip, now, j.graceNone(downs[vip]), times...):
			last := j.held[vip]
			text := "no node holds " + written[vip] + " any more"
			if last != "" {
				text += ", which " + last + " held"
			}
			found = append(found, Bad{Node: last, Why: text})
		case len(who) > 1 && !j.known("two "+vip) && lasts("two "+vip, now, graceTwo, times...):
			found = append(found, Bad{Node: who[0], Why: strings.Join(who, " and ") + " both hold " + written[vip]})
		}
	}
	return found, isExcused
}

// lasting reports whether a problem has outlasted its grace period.
type lasting func(key string, noticed, grace time.Duration, said ...time.Duration) bool

// onNodes returns the faults and failing checks that the version has caused.
func (j *Judge) onNodes(now time.Duration, nodes []Seen, lasts lasting) (found []Bad) {
	for _, n := range nodes {
		if !n.Runs {
			continue
		}
		problems := n.problems()
		for _, w := range problems {
			caused := !j.known(w.key+" "+n.Node) && !elsewhere(nodes, w.key) && !j.expected(nodes, &n, w)
			if caused && !n.isRising(w.fault) && lasts(w.key+" "+n.Node, now, graceWrong, n.At) {
				shown := j.consequence(n.Node, w, problems)
				found = append(found, Bad{Node: n.Node, Why: shown.text + shown.advice(&n)})
			}
		}
	}
	return found
}

// consequence returns the new FAULT that a failing check has caused on a node, or else w. That FAULT may
// first appear one report after the check.
func (j *Judge) consequence(node string, w problem, all []problem) problem {
	for _, x := range all {
		if x.fault != nil && slices.Contains(x.fault.FaultChecks, w.check) && !j.known(x.key+" "+node) {
			return x
		}
	}
	return w
}

// onLAN returns the problem that the probes show for an address with one holder, given the time of
// that holder's last report.
func (j *Judge) onLAN(vip, written, holder string, said time.Duration, answered *Answered, lasts lasting) string {
	among := func(list []string) bool {
		return slices.ContainsFunc(list, func(x string) bool { return plain(x) == vip })
	}
	// A router with proxy ARP may answer for a new address that is not listed as unused.
	_, old := slices.BinarySearch(j.Baseline.Known, vip)
	_, unused := slices.BinarySearch(j.Baseline.Unused, vip)
	switch none := "unreachable " + vip; {
	case among(answered.None) && !j.known(none):
		switch lasted := lasts(none, answered.At, graceUnreachable, answered.At); {
		case lasted && said >= j.since[none]:
			return "no neighbour reaches " + written + ", which " + holder + " holds"
		case lasted && answered.At-said >= graceMute:
			return holder + " is unreachable, and no neighbour reaches " + written + ", which it held"
		}
	case (old || unused) && among(answered.Several) && !j.known("beside "+vip) && lasts("beside "+vip, answered.At, graceBeside, answered.At):
		if answered.Who == "" {
			return "another host answers for " + written + " beside " + holder
		}
		return answered.Who + ", which is not a member, answers for " + written + " beside " + holder +
			"; keepalived before 2.3.3, for example, rejects adverts whose addresses differ from its own"
	}
	return ""
}

// givenUp reports whether the version removes an address, so that the nodes that run it lack the
// address.
func givenUp(nodes []Seen, vip string) bool {
	runs := false
	for _, n := range nodes {
		if !n.Runs {
			continue
		}
		runs = true
		if slices.ContainsFunc(n.Instances, func(i Instance) bool {
			return slices.ContainsFunc(i.VIPs, func(x string) bool { return plain(x) == vip })
		}) {
			return false
		}
	}
	return runs
}

func (j *Judge) known(key string) bool {
	_, ok := slices.BinarySearch(j.Baseline.Wrong, key)
	return ok
}

// elsewhere reports whether a node with the previous version has the same problem, which then has
// another cause.
func elsewhere(nodes []Seen, key string) bool {
	return slices.ContainsFunc(nodes, func(n Seen) bool {
		return !n.Runs && slices.ContainsFunc(n.problems(), func(w problem) bool { return w.key == key })
	})
}
