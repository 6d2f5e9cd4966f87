package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// Severity says how urgent an alarm is.
type Severity string

// The severities. Critical means that an address has no holder, several, an unreachable one, or one
// whose service has failed. Advice is no reason to wake anybody.
const (
	Critical Severity = "critical"
	Warning  Severity = "warning"
	Advice   Severity = "note"
)

// exitCodes maps severities to the exit codes of status --check.
var exitCodes = map[Severity]int{Critical: 2, Warning: 1}

// Alarm is a problem that an operator should look at. Programs decide by Severity and Kind.
type Alarm struct {
	Severity Severity  `json:"severity"`
	Kind     string    `json:"kind,omitempty"` // one of the Of constants
	Node     string    `json:"node,omitempty"`
	Instance string    `json:"instance,omitempty"`
	Text     string    `json:"text"`
	Try      string    `json:"try,omitempty"`    // a command that fixes the problem or shows more
	TryOn    string    `json:"try_on,omitempty"` // the nodes on which to run Try; empty if it works on any
	At       time.Time `json:"at,omitzero"`      // when the problem was last seen; zero if it is current
}

// Kinds of the alarms that a node raises itself.
const (
	OfCloud       = "cloud"       // the cloud provider does not route an address to its holder
	OfReload      = "reload"      // a reload was refused, in whole or in part
	OfConfig      = "config"      // the node's configuration differs from the cluster's
	OfMesh        = "mesh"        // the mesh is off, or finds no other node
	OfStore       = "store"       // replicated values cannot be stored
	OfCertificate = "certificate" // a certificate expires soon or is unusable
	OfGate        = "gate"        // the gate would not silence a stalled daemon
	OfProbe       = "probe"       // a probe_listen port is closed on the holder
	OfNotify      = "notify"      // a notify script has failed or does not finish
	OfConnections = "connections" // end_connections does not work, in whole or in part
	OfSecurity    = "security"    // a key file or the HTTP listener is open to others
	OfFlapping    = "flapping"    // faults keep moving an address to or from the node
	OfLog         = "error"       // an error was logged recently
)

// Kinds lists the kinds of the alarms that a node raises itself.
var Kinds = []string{OfReload, OfConfig, OfMesh, OfStore, OfCertificate, OfGate, OfProbe, OfLog, OfCloud, OfNotify, OfConnections, OfSecurity, OfFlapping}

// String returns the text, followed by the suggested command if there is one.
func (a *Alarm) String() string {
	if a.Try == "" {
		return a.Text
	}
	return a.Text + ".  Try: " + a.command()
}

// command returns the suggested command, with a shell comment that says where to run it.
func (a *Alarm) command() string {
	if a.TryOn == "" {
		return a.Try
	}
	return a.Try + "   # on " + a.TryOn
}

// Code returns the exit code of status --check: 2 with a critical alarm, 1 with a warning, else 0.
func (s *Status) Code() int {
	code := 0
	for _, a := range s.Alarms {
		code = max(code, exitCodes[a.Severity])
	}
	return code
}

// alarmList collects the alarms of one Assemble.
type alarmList []Alarm

func (c *alarmList) add(kind string, severity Severity, instance, format string, args ...any) {
	*c = append(*c, Alarm{Kind: kind, Severity: severity, Instance: instance, Try: Try(kind, "INSTANCE", instance), Text: fmt.Sprintf(format, args...)})
}

// daemonDown adds an alarm about the daemon of a node, whose service is to be inspected there.
func (c *alarmList) daemonDown(severity Severity, node, format string, args ...any) {
	c.add(OfDaemon, severity, "", format, args...)
	c.runOn(node)
}

// runOn names the node on which to run the command of the last alarm.
func (c *alarmList) runOn(node string) { (*c)[len(*c)-1].TryOn = node }

func alarms(s *Status, in *Input, routers []*router) []Alarm {
	out := alarmList{}
	for n := range s.Instances {
		out.instance(s, &s.Instances[n], in, routers[n])
		out.vridConflict(in, routers[n])
		out.translatedAdverts(routers[n])
	}
	out.push(s.Push, in.Now)
	if s.Push == nil {
		out.differences(in, routers)
	}
	if len(s.Refused) > 0 && in.Now.Sub(s.RefusedAt) < transient {
		out.add(OfRefusal, Warning, "", "%s dropped %s", s.Node, rejections(s.Refused, "packet"))
	}
	out.duplicateMACs(in.nodesByMAC)
	out.nodes(in, routers)
	out.partlyReachable(in, routers)
	out.quorum(in, routers, s.Node)
	out.blockedFailovers(s)
	slices.SortStableFunc(out, func(a, b Alarm) int { return exitCodes[b.Severity] - exitCodes[a.Severity] })
	return out
}

func (c *alarmList) instance(s *Status, i *Instance, in *Input, r *router) {
	severity := either(r.lasts < r.gracePeriod(), Warning, Critical) // a failover may be in progress
	switch i.Held {
	case ByTwo:
		c.multipleHolders(severity, i, r, in)
	case ByNobody:
		reason := ""
		if at := slices.IndexFunc(r.views, func(v *view) bool { return v.inst.Shut }); at >= 0 {
			reason = ". The kernel keeps it silent on " + r.views[at].node.Name + " after a stall, until that node has checked for another holder"
		}
		if policy := r.needsMajority(in); policy != "" && reason == "" {
			reason = ". " + policy
		}
		c.add(OfHolder, severity, i.Name, "nobody holds %s%s%s", i.Name, i.vipText(), reason)
	case ByUnknown:
		reason := r.possibleHolders()
		if r.isLeased() && in.majorityStaysLost() {
			reason = in.holderBeyondReach()
		}
		if policy := r.needsMajority(in); policy != "" {
			reason += ". " + policy
		}
		if i.IsFault() {
			reason += ". " + s.Node + " itself is in FAULT (" + i.Reason + ")"
		}
		c.add(OfHolder, severity, i.Name, "%s%s: holder unknown. %s", i.Name, i.vipText(), reason)
	}
	if i.Doubt != "" {
		c.add(OfHolder, Warning, i.Name, "%s%s: holder uncertain. %s", i.Name, i.vipText(), i.Doubt)
	}
	for n := range i.Strangers {
		x := &i.Strangers[n]
		namedByConflictAlarm := r.foreignCoHolder != "" && x.Node == "" && !x.Twice
		if !namedByConflictAlarm {
			c.duplicateIP(i, x, r, in.Now)
		}
	}
	if s.Maintained(i.Owner) != nil && in.Now.Sub(i.OwnerSince) > transient {
		c.add(OfMaintenance, Warning, i.Name, "%s is in maintenance but still holds %s, because no other node can take over", i.Owner, i.Name)
	}
	c.arrival(i)
	for _, v := range r.views { // the holder cannot see these problems itself
		if text := r.rejectionText(v, in.Now); text != "" {
			c.add(OfRefusal, Warning, i.Name, "%s", text)
		} else if text := r.verdict(v.inst); v.node.Live && text != "" && (i.Held != ByOne || !v.inst.IsFault()) {
			lost := verdictCodeOf(v.inst) == reasoncode.VerdictLANSilent && r.authMismatch(v.inst) == nil
			c.add(either(lost, OfVerdict, OfWaiting), Warning, i.Name, "%s", verdictAlarmText(i.Name, v.node.Name, text))
		}
	}
	if i.Held == ByOne {
		c.faults(s, i, r)
	}
	c.checks(s, i, in, r)
}

// arrival adds an alarm if traffic does not reach the holder of an instance.
func (c *alarmList) arrival(i *Instance) {
	if v := i.Verified; v != nil && v.Doubt != "" && i.Cloud != nil {
		c.add(OfArrival, Warning, i.Name, "%s is held by %s, but %s. Clients cannot reach it", i.Name, i.Owner, v.Doubt)
	} else if v != nil && v.Doubt != "" {
		c.add(OfArrival, either(v.broken, Critical, Warning), i.Name, "%s is held by %s, but %s. Check the firewall of %[2]s and the switches between the nodes, and look for a duplicate IP", i.Name, i.Owner, v.Doubt)
	}
}

func verdictAlarmText(instance, node, verdict string) string {
	return instance + " on " + node + ": " + verdict
}

// possibleHolders names the unreachable nodes that may hold a router without a known holder.
func (r *router) possibleHolders() string {
	var last, all []string
	for _, v := range r.views {
		if v.current() {
			continue
		}
		all = append(all, v.node.Name)
		if v.inst.IsMaster() {
			last = append(last, v.node.Name)
		}
	}
	switch {
	case len(last) > 0:
		return listed(last) + " may still hold it but " + either(len(last) == 1, "is", "are") + " unreachable"
	case len(all) > 0:
		return listed(all) + " may hold it but " + either(len(all) == 1, "is", "are") + " unreachable"
	}
	return "Another router may hold it"
}

func (i *Instance) vipText() string {
	if len(i.VIPs) == 0 {
		return ""
	}
	return " (" + bareAddress(i.VIPs[0]) + ")"
}

// nodes raises alarms for unreachable nodes, and adds the alarms that the nodes raise themselves.
func (c *alarmList) nodes(in *Input, routers []*router) {
	silent := 0
	for _, x := range in.Others {
		if !x.Live {
			silent += bit(!x.Late)
			c.unreachable(in, &x, routers)
		} else if x.VRRPSilent && !x.vrrpRepliedRecently() {
			c.daemonDown(Warning, x.Name, "The vrrp process on %s is not responding, so it is unknown which addresses it holds", x.Name)
		}
	}
	allSilent := silent > 0 && silent == len(in.Others) && in.Deserted()
	holdsAny := slices.ContainsFunc(in.Self.Instances, func(i ipc.InstanceStatus) bool { return i.IsMaster() })
	if allSilent && holdsAny && len(in.Deaf) == 0 { // with a silent LAN too, Instance.Doubt says it
		c.add(OfNode, Warning, "", "%s cannot reach any other node. If it is cut off, another node also holds its addresses", in.Self.Name)
	}
	if in.Self.VRRPSilent && !in.Self.vrrpRepliedRecently() {
		c.daemonDown(Warning, in.Self.Name, "The vrrp process on %s is not responding; showing its report from %s ago", in.Self.Name, age(in.Now.Sub(in.Self.AsOf)))
	}
	if in.Self.WireError != "" {
		c.add(OfPort, Warning, "", "The peer link of %s is down: %s", in.Self.Name, in.Self.WireError)
	}
	c.reported(in)
}

// reported adds the alarms that the nodes raise themselves, merging identical texts.
func (c *alarmList) reported(in *Input) {
	var out alarmList
	type key struct{ text, try string }
	from := map[key][]string{}
	for _, x := range append([]Node{in.Self}, in.Others...) {
		if !x.Live {
			continue
		}
		for _, a := range x.Alarms {
			a.Node = x.Name
			a.At = x.localTime(a.At, in.Now)
			if a.Try == releaseHere {
				a.Try = Try(AboutDetached, "NODE", x.Name)
			}
			k := key{a.Text, a.Try}
			if from[k] == nil {
				out = append(out, a)
			}
			from[k] = append(from[k], x.Name)
		}
	}
	for _, a := range out {
		who := listed(from[key{a.Text, a.Try}])
		if a.Try != "" && slices.Contains(localKinds, a.Kind) {
			a.TryOn = who
		}
		// Name the nodes, unless that would repeat the subject of the sentence.
		if !strings.HasPrefix(a.Text, who+" ") {
			a.Text = who + ": " + a.Text
		}
		*c = append(*c, a)
	}
}

// transient is the age below which an observation counts as current, and up to which a passing
// condition is tolerated. For example, some packets are rejected at every startup, before the nodes
// know each other; they cause a warning only for this long.
const transient = 10 * time.Second
