package fencing

import (
	"fmt"
	"net"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// verifying is the holder's side of the verification of a takeover.
type verifying struct {
	booked bool // the next request has a place in the port's schedule
	asked  int  // requests so far
}

// Verified says whether other members have reached this node on the LAN since its takeover.
type Verified struct {
	// By is the name of the first member whose ARP or ND probe this node answered, and At is when. At
	// is 0 if there is none so far.
	By string
	At vrrp.Instant
	// Doubt says what a member found instead. It is set only after the verification has timed out.
	Doubt string
}

// Verified returns the verification of an instance's takeover. It returns false if the instance is
// not master, or if no member can be asked.
func (an *Announcer) Verified(id vrrp.InstanceID) (Verified, bool) {
	in := an.instances.lookup(id)
	if in == nil || !in.arrival.Running() {
		return Verified{}, false
	}
	if _, at := in.arrival.Confirmed(); at != 0 {
		return Verified{By: in.verifiedBy, At: at}, true
	}
	return Verified{Doubt: an.doubtText(in, in.arrival.Doubted(an.loop.Now()))}, true
}

func (an *Announcer) doubtText(in *instance, d veto.Doubt) string {
	address, hasAddress := an.lan.prober.VerifiedAddress(in.probes)
	if !hasAddress {
		return ""
	}
	switch vip := address.Addr; d.Kind {
	case veto.Silent:
		return fmt.Sprintf("%s gets no reply from %s on its LAN", an.link.Name(d.Node), vip)
	case veto.Answered:
		return fmt.Sprintf("%s reaches %s at %s, which is not the holder", an.link.Name(d.Node), vip, net.HardwareAddr(d.MAC[:]))
	default:
		return ""
	}
}

// trackArrival starts the verification when the instance becomes master, and stops it when that
// ends.
func (an *Announcer) trackArrival(now vrrp.Instant, in *instance) {
	holds := in.State == vrrp.Active && in.settings.LANProbe != veto.ProbeOff
	if holds {
		_, holds = an.lan.prober.VerifiedAddress(in.probes)
	}
	if holds == in.arrival.Running() {
		return
	}
	if holds {
		in.arrival.Start(now, uint64(now))
		in.verifying = verifying{}
	} else {
		in.arrival.Stop()
	}
	an.timers.schedule(in)
}

func (an *Announcer) arrivalDue(now vrrp.Instant, in *instance) {
	if at := in.arrival.Deadline(); at == 0 || at > now || an.postponeVerify(now, in) {
		return
	}
	x := in.arrival.Tick(now)
	if member := an.lan.prober.Verifier(now, in.probes, in.verifying.asked); member != nil {
		p := an.link.Peer(member.Node)
		in.verifying.asked++
		_ = an.link.Send(p, in.settings.UDPPort, wire.TypeVerify, in.tag, x.Nonce)
	}
	if x.Alarm {
		an.host.Event(reasoncode.TakeoverUnverified, in.ID, fmt.Sprintf("the takeover is not visible after %s: %s. Sending gratuitous ARP again.",
			veto.ArrivalTimeout, an.doubtText(in, in.arrival.Doubted(now))))
	}
	if x.Announce {
		an.host.Announce([]vrrp.Announce{{Instance: in.ID, Repeat: 1}})
	}
}

// postponeVerify books the port's next free time for a request, and reports whether that is later.
func (an *Announcer) postponeVerify(now vrrp.Instant, in *instance) bool {
	if in.verifying.booked || len(an.link.Routers()) == 0 {
		in.verifying.booked = false
		return false
	}
	at := an.lan.prober.BookVerification(now, in.probes, an.announcingUntil(in))
	in.verifying.booked = at > now
	if in.verifying.booked {
		in.arrival.Postpone(at)
	}
	return in.verifying.booked
}

// Pacer is implemented by a Host that spaces its announcements (vrrp_garp_interval).
type Pacer interface {
	// AnnouncingUntil returns when the last queued announcement on dev will have left, or 0.
	AnnouncingUntil(dev string, six bool) vrrp.Instant
}

// announcingUntil returns how long probes that are not urgent have to wait for announcements.
func (an *Announcer) announcingUntil(in *instance) vrrp.Instant {
	if p, ok := an.host.(Pacer); ok {
		address, _ := an.lan.prober.VerifiedAddress(in.probes)
		return p.AnnouncingUntil(address.Dev, in.family() == 6)
	}
	return 0
}

// handleVerify takes the request of a node that has taken over to probe its address.
func (an *Announcer) handleVerify(now vrrp.Instant, in *instance, p *peer, nonce uint64) {
	an.lan.prober.Verify(now, in.probes, &p.State.onLAN, nonce, in.veto.CanObserveLAN())
	an.lan.runProber(now)
	an.timers.schedule(in)
}

// sendSeen reports the result of a verification to the node that asked for it.
func (an *Announcer) sendSeen(in *instance, result *lanprobe.Verified) {
	_ = an.link.SendSeen(an.link.Peer(result.Asker), in.settings.UDPPort, in.tag, result.Nonce, result.Seen)
}

// handleVerified takes a member's answer about this node's own takeover.
func (an *Announcer) handleVerified(now vrrp.Instant, in *instance, p *peer, nonce uint64, seen *wire.Seen) {
	address, hasAddress := an.lan.prober.VerifiedAddress(in.probes)
	if !hasAddress || (seen.Address != address.Addr && seen.Outcome != veto.NoFinding) {
		return // the member has another configuration, and probed another address
	}
	outcome, own := seen.Outcome, an.links[address.Dev].MAC
	if an.hasRealMAC(seen.MAC) {
		own = seen.MAC
	}
	if address.Dev != in.dev() && seen.MAC != own {
		outcome = veto.NoFinding // the member may have no way to tell a repeater or a proxy from a duplicate IP there
	}
	if in.arrival.Seen(now, p.Node, nonce, outcome, seen.MAC, own) {
		in.verifiedBy = p.Name
		an.host.Event(reasoncode.TakeoverVerified, in.ID, fmt.Sprintf("%s has confirmed that %s arrives here", p.Name, address.Addr))
		an.timers.schedule(in)
	}
}

// hasRealMAC reports whether an interface other than a virtual one has a MAC address. A bond may reply from any of
// its ports, and Linux replies on each interface of a LAN.
func (an *Announcer) hasRealMAC(mac [6]byte) bool {
	for _, l := range an.links {
		isVirtual := l.Base != "" && l.Base != l.Name
		if l.MAC == mac && mac != [6]byte{} && !isVirtual {
			return true
		}
	}
	return false
}
