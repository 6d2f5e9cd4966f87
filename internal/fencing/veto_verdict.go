package fencing

import (
	"cmp"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// Verdict returns why an instance does not take over: a keyword, the code of its cause, and a
// sentence. All are empty if there is no such reason, and the sentence is while the reason is about to end.
func (vs *Vetoes) Verdict(id vrrp.InstanceID) (word string, code reasoncode.Code, text string) {
	in := vs.instances.lookup(id)
	if view, _ := vs.router.Instance(id); in.State == vrrp.Backup && view.Verdict != "" { // the last refusal still applies
		if g := in.leaseGroup; g != nil && g.verdict != "" {
			return g.verdict, reasoncode.VerdictNoLease, g.text
		}
		if vs.node.Suspect() && in.probes.IsTaken() {
			return verdictOutdated, reasoncode.VerdictOutdated, outdatedText
		}
	}
	if vs.guard.holdsBackPreemption(vs.loop.Now(), in) {
		return verdictOutdated, reasoncode.VerdictOutdated, noPreemptText
	}
	if in.veto == nil {
		return "", "", ""
	}
	v, d := in.veto.Verdict()
	word, text = v.String(), veto.InWords(v.String())+": "
	rejection, rejecting := in.Rejecting(vs.loop.Now())
	switch cause := vs.ahMismatch(in, d.Holder); {
	case d.Shut:
		return "mute", reasoncode.VerdictUnheard, "not heard: other nodes cannot reach this node's address on the LAN"
	case v == veto.Unneeded:
		return "", "", ""
	case d.AwaitsAdvert:
		return word, reasoncode.VerdictLANSilent, ""
	case d.Blocked != veto.NotBlocked:
		return word, reasoncode.VerdictPreemptBlocked, text + d.Blocked.String() + ", so it does not preempt " + vs.link.Name(d.Holder)
	case v == veto.TwoHolders:
		return word, reasoncode.VerdictTwoHolders, text + vs.twoHoldersText(&d)
	case rejecting:
		text += "adverts arrive from " + in.Stats.Refuser.String() + ", but this node refuses them (" + rejection.String() + ")"
		if d.Holder != (veto.NodeID{}) {
			text += "; " + vs.link.Name(d.Holder) + " holds it"
		}
		return word, reasoncode.VerdictAdvertsRejected, text
	case cause != "":
		return word, reasoncode.VerdictAuthMismatch, text + cause
	}
	return word, reasoncode.VerdictLANSilent, text + lanSilentText(&d, vs.link.Name)
}

// HoldersApart names the members that were found to hold an instance on another part of a split LAN.
func (vs *Vetoes) HoldersApart(id vrrp.InstanceID) (names []string) {
	if in := vs.instances.lookup(id); in.veto != nil {
		for _, holder := range in.veto.HoldersApart() {
			names = append(names, vs.link.Name(holder))
		}
	}
	return names
}

// lanSilentText explains a verdict whose cause is that no advert arrives on the LAN.
func lanSilentText(d *veto.Detail, nodeName func(veto.NodeID) string) string {
	text := "no advert on the LAN"
	if d.LANSilent > 0 {
		text += " for " + d.LANSilent.Round(100*time.Millisecond).String()
	}
	if d.Holder != (veto.NodeID{}) {
		text += ", " + nodeName(d.Holder) + " holds it"
	}
	text += " (" + d.Evidence.String() + ")"
	text += [...]string{
		veto.OneWay:            "",
		veto.UnheardHere:       "; other nodes do receive its adverts",
		veto.UnheardEverywhere: "; no node receives its adverts on the LAN",
	}[d.Direction]
	if d.Declined {
		text += "; it refuses to release the address, because its own LAN test passes"
	}
	return text
}

// liftedText describes the end of a verdict, for an instance in the given state.
func liftedText(previous veto.Verdict, state vrrp.State) string {
	text := "this node no longer waits for the holder"
	if state == vrrp.Backup {
		text = "adverts arrive on the LAN again"
	}
	return text + " (previous verdict: " + veto.InWords(previous.String()) + ")"
}

// alarmText describes an alarm. If the adverts that seem lost are in fact rejected, or use another
// protocol, it names that cause.
func (vs *Vetoes) alarmText(in *instance, a *veto.Alarm) string {
	if a.Kind != veto.DirectionAlarm {
		return a.Text(vs.link.Name)
	}
	cause, rejecting := in.Rejecting(vs.loop.Now())
	fromHolder := slices.ContainsFunc(in.Senders, func(h senders.Advert) bool {
		return h.Node == a.Node && h.Source == in.Stats.Refuser
	})
	if rejecting && fromHolder {
		return vs.link.Name(a.Self) + " refuses the adverts of " + vs.link.Name(a.Node) + ": " + cause.String()
	}
	return cmp.Or(vs.ahMismatch(in, a.Node), a.Text(vs.link.Name))
}

// ahMismatch returns an explanation if only one of this node and the holder has auth_type AH, or
// else "". Their adverts then use different IP protocols, and are not even received.
func (vs *Vetoes) ahMismatch(in *instance, holder veto.NodeID) string {
	p := vs.link.Peer(holder)
	if p == nil || p.AH == nil {
		return ""
	}
	theirs := slices.Contains(p.AH, [2]uint8{in.family(), in.Config.Key.VRID})
	ours := in.UsesAH()
	if theirs == ours {
		return ""
	}
	has, lacks := vs.link.Name(holder), vs.link.SelfName
	if ours {
		has, lacks = lacks, has
	}
	return has + " has auth_type AH and " + lacks + " does not, so neither reads the other's adverts"
}

func (vs *Vetoes) twoHoldersText(d *veto.Detail) string {
	one, other := vs.link.Name(d.Holder), "a router outside the cluster"
	if d.Other != (veto.NodeID{}) {
		other = vs.link.Name(d.Other)
	}
	if d.OtherOnLAN {
		return other + " is heard on the LAN, and " + one + " only on the peer link"
	}
	return one + " and " + other + " both report that they are MASTER, and no advert arrives on the LAN"
}
