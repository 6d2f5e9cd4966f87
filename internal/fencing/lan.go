package fencing

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/noholder"
	"github.com/keepmesh/keepmesh/internal/fencing/pair"
	"github.com/keepmesh/keepmesh/vrrp"
)

// LAN has the evidence about the LANs of the instances. It sends all probes, and answers whether clients
// reach this node. The askers differ in how long they can wait, and in what a wrong answer costs:
//
//	asker                       evidence                                          where
//	an heir                     any reply since the holder fell silent            works
//	the claim of a free lease   the same, or an outage that explains the misses   worksOrProbe
//	a takeover without a lease  the gateway replies, and the address does not     lan_survey.go
//	the veto                    any neighbour replies, within its deadline        lan_probe.go
type LAN struct {
	*shared
	prober   *lanprobe.Machine
	surveys  surveys
	listener lanListener
}

// lanListener takes the results of probes.
type lanListener interface {
	probed(now vrrp.Instant, in *instance, result lanprobe.Action)
	surveyed(now vrrp.Instant, first *instance, found pair.Finding)
}

// lanState is the LAN's part of an instance.
type lanState struct {
	probes       *lanprobe.Instance
	linkUpAt     vrrp.Instant // 0 while its link is down
	lanFailedAt  vrrp.Instant // when a survey last found it cut off
	awaitsSurvey bool         // set on the first instance of a unit
}

func newLAN(sh *shared, listener lanListener) *LAN {
	lan := &LAN{shared: sh, listener: listener}
	lan.prober = lanprobe.New(probeHost{lan}, &sh.node)
	return lan
}

// carriesVotes reports whether the instance's interface is the only path of the peer link. The replies of
// the voters then prove that the LAN works both ways.
func (lan *LAN) carriesVotes(in *instance) bool { return lan.link.RunsOnlyOver(lan.links[in.dev()]) }

// works reports whether the instance's LAN has carried frames since a silence began.
func (lan *LAN) works(now vrrp.Instant, in *instance, silence lanprobe.Silence) bool {
	return lan.carriesVotes(in) || lan.prober.LANWorks(now, in.probes, silence)
}

// cannotBeConfirmed reports whether works would stay false even if the LAN is fine.
func (lan *LAN) cannotBeConfirmed(now vrrp.Instant, in *instance) bool {
	return lan.prober.CannotConfirmLAN(now, in.probes) && !lan.carriesVotes(in)
}

// worksOrProbe is works for a free lease. It sends the probe that is still needed to know.
func (lan *LAN) worksOrProbe(now vrrp.Instant, in *instance, silence lanprobe.Silence) bool {
	heardAt, listens := lan.link.HeardOnLAN(lan.Port(in.dev()))
	evidence := noholder.LAN{
		HasVoters:     lan.carriesVotes(in),
		Replied:       lan.prober.LANWorks(now, in.probes, silence),
		OutOfProbes:   lan.prober.CannotConfirmLAN(now, in.probes),
		CarriesLeases: listens && heardAt >= silence.Since,
	}
	if evidence.Works() {
		return true
	}
	lan.prober.ProbeForHeir(now, in.probes, silence)
	return false
}

// trackLinks records since when the link of each instance has been up.
func (lan *LAN) trackLinks(now vrrp.Instant) {
	for _, in := range lan.instances.all {
		switch {
		case in == nil:
		case !lan.links[in.dev()].Up:
			in.linkUpAt = 0
		case in.linkUpAt == 0:
			in.linkUpAt = now
		}
	}
}

// noteLoss tells the prober that the LAN of a local address loses single packets.
func (lan *LAN) noteLoss(now vrrp.Instant, at netip.Addr) {
	for _, in := range lan.instancesAt(at) {
		lan.prober.NoteLoss(now, in.probes)
	}
}

// instancesAt returns the instances with a veto machine that use the port of a local address.
func (lan *LAN) instancesAt(at netip.Addr) (out []*instance) {
	var ports []string // that have the address
	for name, link := range lan.links {
		if slices.ContainsFunc(link.Prefixes, func(x netip.Prefix) bool { return x.Addr() == at }) {
			ports = append(ports, lan.Port(name))
		}
	}
	for _, in := range lan.instances.all {
		if in != nil && in.veto != nil && (in.Source == at || slices.Contains(ports, lan.Port(in.dev()))) {
			out = append(out, in)
		}
	}
	return out
}
