package fencing

import (
	"log/slog"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/internal/fencing/peerlink"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Host does the work outside of the protocol. The rules of speaker.Host apply.
type Host interface {
	speaker.Host

	// Leased sets until when an instance may hold its addresses; 0: without limit. It is called before
	// the instance takes them, and on renewals. If grown is set, the lease now also covers addresses
	// that a reload has added.
	Leased(id vrrp.InstanceID, until vrrp.Instant, grown bool)
	// Renewed moves the end of the lease of every instance for which until does not return 0.
	Renewed(until func(vrrp.InstanceID) vrrp.Instant)
	// WatchScripts begins to follow the notify scripts of an instance and of its sync group.
	WatchScripts(id vrrp.InstanceID) ScriptWatch
	// Promote runs the MASTER scripts of an instance again, and those of its sync group with its last member.
	Promote(id vrrp.InstanceID)
	// Probe sends one ARP request or neighbour solicitation for target on dev. The zero source stands
	// for 0.0.0.0, or for the link-local address with IPv6. Replies are passed to
	// LAN.HandleNeighbourPacket.
	Probe(dev string, source, target netip.Addr) error
	// Neighbours returns addresses on dev that are worth probing, the gateway first.
	Neighbours(dev string) []netip.Addr
	// Gateways returns the default gateways on dev, as of the last call of Neighbours.
	Gateways(dev string) []netip.Addr
}

// Settings are what the Speaker needs for an instance, in addition to its vrrp.InstanceConfig.
type Settings struct {
	speaker.Settings

	// OnLAN are the VIPs on the interface that carries the adverts. Only they can be probed there.
	OnLAN    []netip.Addr
	LANProbe veto.ProbeMode
	// Own are all addresses that the instance has as master, advertised or not.
	Own []lanprobe.OwnAddress
	// VirtualMAC is set if those addresses reply with the virtual MAC address of the VRID.
	VirtualMAC bool
	// Leased are the addresses that a majority of the voters has to grant (policy quorum).
	Leased  []netip.Addr
	Speed   timing.Speed
	Scripts timing.Scripts
	// Pooled is set if the instance is in a pool, whose heirs have a priority override.
	Pooled bool
}

// Speaker is a speaker.Speaker that takes part in a mesh. It has the hooks and the timers, and passes
// each event to the part that owns the state for it.
type Speaker struct {
	*speaker.Speaker
	*shared

	Quorum       *Quorum
	Availability *Availability
	Vetoes       *Vetoes
	Elections    *Elections
	Announcer    *Announcer
	Guard        *Guard
	LAN          *LAN

	// Reused events, so that the steady state does not allocate.
	vetoAdvert veto.Advert
	advertSent veto.AdvertSent
}

// shared is what all parts of a Speaker work with. It has no rules.
type shared struct {
	// lansStale is set when the peer link may have to listen on other LANs.
	lansStale bool

	router    *speaker.Speaker // plain VRRP
	loop      *speaker.Loop
	host      Host
	log       *slog.Logger
	links     map[string]speaker.Link // the router's; read-only
	link      *peerLink
	instances instanceTable
	timers    timers

	plan       *Plan // set during Commit only
	node       outdated.Node
	ability    timing.Ability
	peerSpeeds map[timing.Router]timing.PeerSpeed
	absences   absences
}

// New returns a Speaker without instances, peer link or leases.
func New(loop *speaker.Loop, host Host, log *slog.Logger) *Speaker {
	sh := &shared{loop: loop, host: host, log: log}
	s := &Speaker{shared: sh}
	s.Speaker = speaker.New(loop, host, hooks{s}, log)
	sh.router, sh.links = s.Speaker, s.Links()
	sh.link = peerlink.New[peerState](loop, sh.links, linkHandler{s}, log)

	s.LAN = newLAN(sh, s)
	sh.timers = timers{loop: loop, prober: s.LAN.prober}
	sh.instances.router = s.Speaker
	s.Announcer = &Announcer{shared: sh, lan: s.LAN}
	s.Guard = &Guard{shared: sh, lan: s.LAN}
	s.Vetoes = &Vetoes{shared: sh, lan: s.LAN, announcer: s.Announcer, guard: s.Guard}
	s.Elections = &Elections{shared: sh, announcer: s.Announcer, failing: map[vrrp.TrackerID]bool{}}
	s.Quorum = &Quorum{shared: sh, lan: s.LAN, guard: s.Guard, vetoes: s.Vetoes, elections: s.Elections, announcer: s.Announcer}
	s.Quorum.endOf = s.Quorum.LeaseEnd
	s.Availability = &Availability{
		shared: sh, lan: s.LAN, guard: s.Guard, vetoes: s.Vetoes, elections: s.Elections,
		announcer: s.Announcer, quorum: s.Quorum,
	}
	return s
}

// SetAbility records what the process can currently guarantee. It is cheap if nothing has changed, and has
// no effect before EnableLeases.
func (s *Speaker) SetAbility(a timing.Ability) {
	if !s.Quorum.isEnabled() || s.ability == a {
		return
	}
	lostGate := s.ability.Gated && !a.Gated
	s.ability = a
	s.Quorum.reviewDurations()
	if lostGate {
		now := s.loop.Now()
		s.Quorum.endWithLeases(now)
		s.Settle(now)
	}
}

// SetStanding records how this node relates to the configuration that the cluster has agreed on.
func (s *Speaker) SetStanding(standing outdated.Standing) {
	if !s.node.SetStanding(standing) {
		return
	}
	for _, in := range s.instances.all {
		if in != nil {
			in.outdated.NodeChanged(&s.node)
			s.timers.schedule(in)
		}
	}
	s.Guard.updateExemptions()
	s.Vetoes.updateSlowPreempt()
	s.Enqueue(&vrrp.PreemptionBarred{On: !s.node.MayPreempt()})
	s.Settle(s.loop.Now())
}

// SetProbeSupport records which probes of a family the LAN of dev carries.
func (s *Speaker) SetProbeSupport(dev string, family uint8, support lanprobe.ProbeSupport) {
	s.LAN.SetProbeSupport(dev, family, support)
	s.Guard.updateExemptions()
	s.Vetoes.updateSlowPreempt()
	s.Settle(s.loop.Now())
}

// TakeAbsences returns and forgets the lengths of the periods in which this node was unreachable
// although its timers were on time.
func (s *Speaker) TakeAbsences() []time.Duration {
	out := s.absences.found
	s.absences.found = nil
	return out
}
