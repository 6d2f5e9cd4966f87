package fencing

import (
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/noholder"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// This file carries out the decisions of package noholder for a unit without a lease.

func (av *Availability) faultCleared(now vrrp.Instant, in *instance) { av.seekVacancy(now, in) }

func (av *Availability) holderVanished(now vrrp.Instant, in *instance) {
	if !in.unit[0].wonVacancy {
		av.seekVacancy(now, in)
	}
}

func (av *Availability) vacancyWon(now vrrp.Instant, in *instance) {
	u := av.unleased(now, in)
	av.fillVacancy(now, in, u.EarlierFinding(now, in.found, in.foundAt))
}

// resumeVacancy continues a takeover of free addresses after a check for duplicate IPs. It returns false if
// the instance has waited for another kind of takeover.
func (av *Availability) resumeVacancy(now vrrp.Instant, in *instance) bool {
	if !in.wonVacancy {
		return false
	}
	av.fillVacancy(now, in, in.found)
	return true
}

// abandonVacancy ends that takeover, because another host has one of the addresses.
func (av *Availability) abandonVacancy(in *instance) { in.wonVacancy = false }

// seekVacancy starts the election for a unit with a timed speed and no lease, if it may be free.
func (av *Availability) seekVacancy(now vrrp.Instant, in *instance) {
	if !in.pairing.timed || !av.link.IsOpen() {
		return
	}
	for _, m := range slices.Backward(in.unit) { // the last member is the last to change its state
		if u := av.unleased(now, m); m.State != vrrp.Backup || !u.MayBeFree(now) {
			return
		}
	}
	in.unit[0].wonVacancy = false
	av.elections.startForVacancy(now, in.unit[0])
}

// probeAhead lets a holder whose only peer is silent probe the LAN as it enters FAULT, so that a short
// fault does not cost the time of those probes as well.
func (av *Availability) probeAhead(now vrrp.Instant, in *instance) {
	peers := av.link.Routers()
	if in.pairing.timed && len(peers) == 1 && in.linkUpAt != 0 && noholder.ProbesAhead(now, peers[0].State.onLAN.LastHeard) {
		av.lan.requestSurvey(now, in)
	}
}

// fillVacancy continues after a unit without a lease has won the election. found is pair.Pending
// before the survey.
func (av *Availability) fillVacancy(now vrrp.Instant, first *instance, found pair.Finding) {
	first.wonVacancy = false
	step, silence := noholder.TakeOver, av.electionSilence(now, first)
	for _, in := range first.unit {
		if in.State != vrrp.Backup || !in.pairing.timed {
			return
		}
		u := av.unleased(now, in)
		step = max(step, u.Decide(now, silence, found))
	}
	switch step {
	case noholder.Wait:
	case noholder.Probe:
		first.wonVacancy = true
		av.lan.requestSurvey(now, first)
	case noholder.TakeOver:
		if av.guard.waitsForDupCheck(now, first) {
			first.wonVacancy, first.found = true, found
			return
		}
		takeover := &veto.Takeover{Code: reasoncode.FaultCleared, Reason: "the fault has cleared, and no other node holds the address"}
		if v, _ := av.router.Instance(first.ID); v.Since < first.freedAt {
			takeover = &veto.Takeover{Code: reasoncode.HolderReleased, Reason: "no node holds the address"}
		}
		av.takeOverUnit(now, first.unit, found, takeover)
	}
}

// electionSilence describes the members that the instance's last election has skipped.
func (av *Availability) electionSilence(now vrrp.Instant, in *instance) noholder.Silence {
	var lastHeard []vrrp.Instant
	for _, node := range in.election.Skipped() {
		if p := av.link.Peer(node); p != nil {
			lastHeard = append(lastHeard, max(p.State.onLAN.LastHeard, in.createdAt))
		}
	}
	return noholder.SilenceOf(now, lastHeard)
}

// unleased describes an instance without a lease to package noholder.
func (av *Availability) unleased(now vrrp.Instant, in *instance) noholder.Unleased {
	return noholder.Unleased{History: in.history(), ListeningSince: in.linkUpAt, HasOutsider: av.guard.hasOutsider(now, in)}
}
