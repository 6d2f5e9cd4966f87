package meshspeaker

import (
	"log/slog"
	"net/netip"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/dispute"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/lease"
	"github.com/keepmesh/keepmesh/vrrp/outdated"
	"github.com/keepmesh/keepmesh/vrrp/pair"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/succession"
	"github.com/keepmesh/keepmesh/vrrp/timing"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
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
	// Speaker.HandleNeighbourPacket.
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

// Speaker is a speaker.Speaker that takes part in a mesh.
type Speaker struct {
	*speaker.Speaker

	loop  *speaker.Loop
	host  Host
	log   *slog.Logger
	links map[string]speaker.Link // the embedded Speaker's; read-only

	instances []*instance             // by InstanceID; nil where an ID is unused
	byVRID    map[vridKey][]*instance // without the instances that stay in FAULT
	timers    timerHeap               // the instances that have a deadline
	plan      *Plan                   // set during Commit only

	peerLink    *peerLink // nil while it is closed
	peerLinkErr error     // why it could not be opened
	rejected    rejectedDatagrams
	absences    absences

	prober           *lanprobe.Machine
	defersPreemption bool // see DeferPreemption

	leases     *leases // nil before EnableLeases
	pairs      pairs
	surveys    surveys
	peerSpeeds map[timing.Router]timing.PeerSpeed
	node       outdated.Node
	elections  uint64 // how many elections of a successor this node has started

	// failing has the checks whose last run has failed, although they still count as up.
	failing map[vrrp.TrackerID]bool

	// disputed is set while an instance may have to react to a member's sign of life; see remind.
	disputed bool
	stall    dispute.Stall // the loop's latest

	// Reused events, so that the steady state does not allocate.
	vetoAdvert veto.Advert
	advertSent veto.AdvertSent
}

type vridKey struct{ family, vrid uint8 }

// New returns a Speaker without instances, peer link or leases.
func New(loop *speaker.Loop, host Host, log *slog.Logger) *Speaker {
	s := &Speaker{loop: loop, host: host, log: log, failing: map[vrrp.TrackerID]bool{}}
	s.prober = lanprobe.New(probeHost{s}, &s.node)
	s.Speaker = speaker.New(loop, host, hooks{s}, log)
	s.links = s.Links()
	return s
}

// instance is the mesh's state for one VRRP instance.
type instance struct {
	*speaker.Instance
	settings *Settings
	// unit are the instances that move together, including this one.
	unit      []*instance
	createdAt vrrp.Instant

	// tag identifies the instance in datagrams. mark is a part of it, and is empty unless another
	// instance has the same VRID and first address; see markTwins.
	tag  wire.Tag
	mark string

	// deadline is the instance's key in Speaker.timers, and heapPos its index there. They are 0 and -1
	// while it has no deadline.
	deadline vrrp.Instant
	heapPos  int

	// veto is nil if the instance needs nobody's permission.
	veto *veto.Machine
	// preempt is set if the Router's last WantHold was a preemption.
	preempt bool
	// muteTrackerName is the instance's name when its mute tracker was last initialised. A reload can
	// rename the instance, and with it the tracker.
	muteTrackerName string

	// leased is set if the instance, or another one in its sync group, needs a lease. leaseGroup is nil
	// if it does not, and before EnableLeases.
	leased     bool
	leaseGroup *leaseGroup
	pairing    pairing
	// leaseAddresses is the instance's part of leaseGroup.addresses.
	leaseAddresses []lease.Address
	overdue        overdueScripts

	probes *lanprobe.Instance

	// Verification of this node's takeover. verifiedBy is the name of the member that confirmed
	// it, which may leave the mesh later.
	arrival    veto.Arrival
	verifying  verifying
	verifiedBy string

	reannounce  reannouncement
	join        joining
	foreign     []foreignRouter
	outdated    outdated.Instance
	election    succession.Election
	resignation succession.Resignation
	hesitated   bool // it has won the election, and waits for a failing check
	// releaseHeardAt is when a member last said that it has released the addresses.
	releaseHeardAt vrrp.Instant

	// The facts for package vacancy. freedAt and heldUntil are those of vacancy.History.
	freedAt, heldUntil vrrp.Instant
	linkUpAt           vrrp.Instant // 0 while its link is down

	// These are set on the first instance of a unit. wonVacancy means that a takeover waits for probes.
	awaitsSurvey, wonVacancy bool
	// found is the result of the last survey in FAULT, or of the one that has allowed a takeover, at foundAt.
	found   pair.Finding
	foundAt vrrp.Instant

	// The state for package dispute.
	assignment  Assignment
	successor   dispute.Successor
	incumbent   dispute.Incumbent
	release     dispute.Release
	beacon      dispute.Beacon
	deferred    vrrp.Advert  // the advert that incumbent holds back
	lanFailedAt vrrp.Instant // when a survey last found it cut off
	tentative   tentative
}

// dev returns the interface that carries the instance's adverts.
func (in *instance) dev() string { return in.Config.Key.Interface }

// family returns 4 or 6.
func (in *instance) family() uint8 { return in.Config.Key.Family }

// lookup returns an instance, or nil if there is none with this ID.
func (s *Speaker) lookup(id vrrp.InstanceID) *instance {
	if id < 0 || int(id) >= len(s.instances) {
		return nil
	}
	return s.instances[id]
}
