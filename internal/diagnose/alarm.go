package diagnose

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// nameWitnessUnits corrects the advice of daemonDown for witnesses.
func (c *alarmList) nameWitnessUnits(s *status.Status) {
	members := s.AllMembers()
	for _, a := range *c {
		isWitness := func(m status.Member) bool { return m.Name == a.TryOn && m.Role == status.RoleWitness }
		if a.Kind == status.OfDaemon && slices.ContainsFunc(members, isWitness) {
			a.Try = status.WitnessStatus
		}
	}
}

func alarms(s *status.Status, in *Input, routers []*router) []status.Alarm {
	out := alarmList{}
	for n := range s.Instances {
		out.instance(s, &s.Instances[n], in, routers[n])
		out.weights(&s.Instances[n], routers[n])
		out.betterDirector(&s.Instances[n], routers[n], in)
		out.differingVirtuals(&s.Instances[n], routers[n])
		out.vridConflict(in, routers[n])
		out.translatedAdverts(routers[n])
	}
	out.push(s.Push, in.Now)
	if s.Push == nil {
		out.differences(in, routers)
		out.differingGroups(s.Groups)
	}
	if len(s.Refused) > 0 && in.Now.Sub(s.RefusedAt) < transient {
		// Any host can send such packets, and they affect no instance.
		out.add(status.OfRefusal, "", "%s dropped %s", s.Node, rejections(s.Refused, "packet")).because(status.CausePacketsRejected).on(s.Node).as(status.Advice)
	}
	out.fenceObstacle(in)
	out.duplicateMACs(in.nodesByMAC)
	out.packetLoops(in)
	out.nodes(in, routers)
	out.deadVirtuals(in)
	out.startupDelays(in)
	out.partlyReachable(in, routers)
	out.quorum(in, routers, s.Node)
	out.blockedFailovers(s, routers)
	out.unreliableVoters(in)
	out.speedMisfits(in)
	out.nameWitnessUnits(s)
	out.explain(s, in, routers)
	slices.SortStableFunc(out, func(a, b *alarm) int { return b.Severity.Code() - a.Severity.Code() })
	return orEmpty(xslices.Map(out, (*alarm).identified))
}

func (c *alarmList) instance(s *status.Status, i *status.Instance, in *Input, r *router) {
	severity := phrase.Either(r.lasts < r.gracePeriod(), status.Warning, status.Critical) // a failover may be in progress
	switch i.Held {
	case status.ByTwo:
		c.multipleHolders(severity, i, r, in)
	case status.ByNobody:
		reason := ""
		if at := slices.IndexFunc(r.views, func(v *view) bool { return v.inst.Shut }); at >= 0 {
			reason = ". The kernel keeps it silent on " + r.views[at].node.Name + " after a stall, until that node has checked for another holder"
		}
		if policy := r.needsMajority(in); policy != "" && reason == "" {
			reason = ". " + policy
		}
		if delayed := r.delayedBackups(); reason == "" && delayed != "" {
			reason = ". " + delayed
		}
		if reason == "" && r.isListening() {
			reason = ". " + listeningText
		}
		c.add(status.OfHolder, i.Name, "nobody holds %s%s%s", i.Name, vipText(i), reason).because(status.CauseNoHolder).as(severity).
			aboutOutage(r)
	case status.ByUnknown:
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
		c.add(status.OfHolder, i.Name, "%s%s: holder unknown. %s", i.Name, vipText(i), reason).because(status.CauseHolderUnknown).as(severity).
			aboutOutage(r)
	}
	if i.Doubt != "" {
		c.add(status.OfHolder, i.Name, "%s%s: holder uncertain. %s", i.Name, vipText(i), i.Doubt).because(status.CauseHolderUncertain).as(status.Warning).
			follows(in.downNodes())
	}
	for n := range i.Strangers {
		x := &i.Strangers[n]
		namedByConflictAlarm := r.foreignCoHolder != "" && x.Node == "" && !x.Twice
		if !namedByConflictAlarm {
			c.duplicateIP(i, x, r, in)
		}
	}
	if s.Maintained(i.Owner) != nil && in.Now.Sub(i.OwnerSince) > transient {
		c.add(status.OfMaintenance, i.Name, "%s is in maintenance but still holds %s, because no other node can take over", i.Owner, i.Name).
			because(status.CauseHoldsInMaintenance).on(i.Owner)
	}
	if len(r.acrossSplit()) > 0 {
		c.splitLAN(i, r)
	} else {
		c.arrival(i, r)
		c.waitingBackups(i, r, in)
	}
	if i.Held == status.ByOne {
		c.faults(s, i, r)
	}
	c.checks(s, i, in, r)
}

// waitingBackups adds alarms for the backups that reject adverts, or that do not take over although they
// hear none.
func (c *alarmList) waitingBackups(i *status.Instance, r *router, in *Input) {
	if r.holderCannotSend() {
		c.add(status.OfVerdict, i.Name, "%s holds %s, but cannot send its adverts. Allow %s in the output firewall of %[1]s",
			i.Owner, i.Name, in.advertTransport(r.first.inst)).because(status.CauseAdvertsBlocked).on(i.Owner)
		if r.first.isLeased() {
			return // the backups know only that the lease is taken
		}
	}
	withoutMulticast := r.withoutMulticast()
	c.missingMulticast(i, r, withoutMulticast)
	explained := slices.Concat(withoutMulticast, c.unicastPeers(i, r))
	for _, v := range r.views { // the holder cannot see these problems itself
		if text := r.rejectionText(v, in.Now); text != "" {
			c.add(status.OfRefusal, i.Name, "%s", text).because(status.CauseAdvertsRejected).on(v.node.Name)
		} else if slices.Contains(explained, v.node.Name) || r.finding.isInMinority || r.hasStaleVerdict(v, in) {
			continue // the alarm above, or that about the holder, has the cause, if there still is one
		} else if text := r.verdict(v.inst); v.node.Live && text != "" && (i.Held != status.ByOne || !v.inst.IsFault()) {
			lost := v.inst.VerdictCode == reasoncode.VerdictLANSilent && r.authMismatch(v.inst) == nil
			a := c.add(phrase.Either(lost, status.OfVerdict, status.OfWaiting), i.Name, "%s", r.verdictAlarmText(i, v, in)).
				because(status.CauseBackupWaits).on(v.node.Name)
			if slices.Contains(refusingVerdicts, v.inst.VerdictCode) {
				a.about(reasoncode.TakeoverBlocked, v.node.Name)
			} else if r.finding.cause.reason == reasoncode.NoHolder {
				a.aboutOutage(r)
			}
		}
	}
}

// holderCannotSend reports whether a backup waits for adverts that the only holder's kernel refuses.
func (r *router) holderCannotSend() bool {
	waits := func(v *view) bool { return v.current() && v.inst.Verdict != "" }
	return r.held == status.ByOne && r.first != nil && r.first.holds() && r.first.inst.CannotSend && slices.ContainsFunc(r.views, waits)
}

// hasStaleVerdict reports whether a backup's claim has failed in a partition that has just healed. The
// holder's next advert clears that verdict.
func (r *router) hasStaleVerdict(v *view, in *Input) bool {
	if v.inst.VerdictCode != reasoncode.VerdictNoLease || r.first == nil || !r.first.holds() {
		return false
	}
	isRejoining := slices.ContainsFunc(in.Members, func(m status.Member) bool { return m.Status == status.MemberDead && isRunning(in.node(m.Name)) })
	hasJustRejoined := in.isRejoining(v.node) || in.isRejoining(r.first.node)
	return isRejoining || hasJustRejoined || (v.inst.Verdict == verdictNoQuorum && in.poll(v.node, nil).passes())
}

// arrival adds an alarm if traffic does not reach the holder of an instance.
func (c *alarmList) arrival(i *status.Instance, r *router) {
	if v := i.Verified; v != nil && v.Doubt != "" && i.Cloud != nil {
		c.add(status.OfArrival, i.Name, "%s is held by %s, but %s. Clients may not reach it", i.Name, i.Owner, v.Doubt).
			because(status.CauseCloudUnconfirmed).
			about(reasoncode.TakeoverUnverified, "")
	} else if v != nil && v.Doubt != "" {
		c.add(status.OfArrival, i.Name, "%s is held by %s, but %s. Check the firewall of %[2]s and the switches between the nodes, and look for a duplicate IP", i.Name, i.Owner, v.Doubt).
			because(status.CauseHolderUnverified).as(phrase.Either(r.probesFail, status.Critical, status.Warning)).
			about(reasoncode.TakeoverUnverified, "")
	}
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
		return phrase.Listed(last) + " may still hold it but " + phrase.Either(len(last) == 1, "is", "are") + " unreachable"
	case len(all) > 0:
		return phrase.Listed(all) + " may hold it but " + phrase.Either(len(all) == 1, "is", "are") + " unreachable"
	}
	return "Another router may hold it"
}

func vipText(i *status.Instance) string {
	if len(i.VIPs) == 0 {
		return ""
	}
	return " (" + phrase.BareAddress(i.VIPs[0]) + ")"
}

// nodes raises alarms for unreachable nodes, and adds the alarms that the nodes raise themselves.
func (c *alarmList) nodes(in *Input, routers []*router) {
	silent := 0
	var last *alarm // about the last unreachable node
	for _, x := range in.Others {
		if in.isDiscovering() {
			break
		}
		if !x.Live {
			silent += phrase.Bit(!x.Late)
			last = c.unreachable(in, &x, routers).about(silence(&x).reason, x.Name)
			last.Text += mayStillHold(&x, in, routers)
			if x.Unheard {
				last.Text += in.removalAdvice(". Run", in.uuidOf(x.Name))
				// It may have been stopped on purpose.
				matters := slices.Contains(in.Voters, x.Name) || consequence(x.Name, routers) != ""
				last.as(phrase.Either(matters, status.Warning, status.Advice))
			}
		} else if x.VRRPSilent && !vrrpRepliedRecently(&x) {
			c.daemonDown(x.Name, "The vrrp process on %s is not responding, so it is unknown which addresses it holds", x.Name).
				because(status.CauseVRRPStalled).
				about(silence(&x).reason, x.Name)
		}
	}
	allSilent := silent > 0 && silent == len(in.Others) && in.Deserted()
	holdsUnfenced := slices.ContainsFunc(in.Self.Instances, func(i ipc.InstanceStatus) bool {
		return i.IsMaster() && (i.Policy != config.PolicyQuorum || i.HoldsUnleased)
	})
	if allSilent && holdsUnfenced && len(in.Deaf) == 0 { // with a silent LAN too, Instance.Doubt says it
		c.cutOff(in, last)
	}
	if in.Self.VRRPSilent && !vrrpRepliedRecently(&in.Self) {
		report := phrase.Either(in.Self.AsOf.IsZero(), "it has sent no report yet", "showing its report from "+phrase.Age(in.Now.Sub(in.Self.AsOf))+" ago")
		c.daemonDown(in.Self.Name, "The vrrp process on %s is not responding; %s", in.Self.Name, report).
			because(status.CauseVRRPStalled).
			about(silence(&in.Self).reason, in.Self.Name)
	}
	if in.Self.WireError != "" {
		c.add(status.OfPort, "", "The peer link of %s is down: %s", in.Self.Name, in.Self.WireError).because(status.CausePeerLinkDown).on(in.Self.Name)
	}
	c.reported(in)
}

// cutOff warns that a holder which reaches no other node may be the one that is cut off. In a pair
// the alarm about the peer says that.
func (c *alarmList) cutOff(in *Input, aboutPeer *alarm) {
	if len(in.Others) == 1 {
		aboutPeer.Text += ". If it is only cut off, both nodes hold the addresses"
		return
	}
	c.add(status.OfNode, "", "%s cannot reach any other node. If it is cut off, another node also holds its addresses", in.Self.Name).
		because(status.CauseCutOff).on(in.Self.Name).
		follows(in.downNodes())
}

// reported adds the alarms that the nodes raise themselves, merging identical texts.
func (c *alarmList) reported(in *Input) {
	var out []status.Alarm
	// An entry can have only one text.
	type key struct{ text, try string }
	from := map[key][]string{}
	// Every node derives flapping from the same history, so one node's alarms stand for the cluster.
	flappingFrom := ""
	for _, x := range append([]status.Node{in.Self}, in.Others...) {
		if !x.Live {
			continue
		}
		for _, a := range x.Alarms {
			a.Node = x.Name
			if a.Severity != status.Advice {
				a.Reason = cmp.Or(a.Reason, status.KindOf(a.Kind).Reason)
			}
			a.At = localTime(&x, a.At, in.Now)
			if a.Kind == status.OfFlapping {
				flappingFrom = cmp.Or(flappingFrom, x.Name)
				if flappingFrom == x.Name {
					a.Node = ""
					*c = append(*c, &alarm{Alarm: a})
				}
				continue
			}
			if a.Reason == reasoncode.TrafficDropped || a.Reason == reasoncode.CheckIneffective {
				a.Incident = incident(a.Reason, "") // each line of the configuration has an alarm
			}
			k := key{a.Text, a.Try}
			if from[k] == nil {
				out = append(out, a)
			}
			from[k] = append(from[k], x.Name)
		}
	}
	for _, a := range withOneSeedAlarm(out) {
		who := phrase.Listed(from[key{a.Text, a.Try}])
		a.RaisedBy = who
		if a.Try != "" && status.KindOf(a.Kind).RunsLocally {
			a.TryOn = who
		}
		// Name the nodes, unless that would repeat the subject of the sentence.
		if !strings.HasPrefix(a.Text, who+" ") {
			a.Text = who + ": " + a.Text
		}
		*c = append(*c, &alarm{Alarm: a, detail: a.Subject, where: a.Node})
	}
}

// transient is the age below which an observation counts as current, and up to which a passing
// condition is tolerated. For example, some packets are rejected at every startup, before the nodes
// know each other; they cause a warning only for this long.
const transient = 10 * time.Second
