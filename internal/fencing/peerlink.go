package fencing

import (
	"net"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/peerlink"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// The types of the peer link that callers use.
type (
	// PeerLinkConfig describes the peer link: authenticated UDP between the vrrp processes of the mesh.
	PeerLinkConfig = peerlink.Config
	// Member is another node of the mesh.
	Member = peerlink.Member
	// PathStatus says when a member was last heard at one of this node's bind addresses.
	PathStatus = peerlink.PathStatus
)

type (
	peerLink = peerlink.Link[peerState]
	peer     = peerlink.Peer[peerState]
)

// peerState is what the parts of the Speaker keep about a member.
type peerState struct {
	onLAN lanprobe.Member // of LAN
	quorumPeer
	availabilityPeer
}

// linkHandler implements peerlink.Handler, where the methods are documented.
type linkHandler struct{ s *Speaker }

func (h linkHandler) BeginBatch() { h.s.BeginBatch() }

func (h linkHandler) Settle(now vrrp.Instant) { h.s.Settle(now) }

func (h linkHandler) Heard(now vrrp.Instant, p *peer) { p.State.onLAN.LastHeard = now }

func (h linkHandler) Handle(now vrrp.Instant, p *peer, msg *wire.Message, port uint16) {
	s := h.s
	s.absences.observeClock(now, p.Node, &msg.Header)
	s.Quorum.noteBoot(now, p, msg.Boot)
	s.dispatchDatagram(now, p, msg, port)
	s.Availability.remind(now, p)
}

func (h linkHandler) IsolationEnded(now vrrp.Instant) { h.s.Announcer.endIsolation(now) }

func (h linkHandler) LANIsLossy(now vrrp.Instant, at netip.Addr) { h.s.LAN.noteLoss(now, at) }

func (h linkHandler) LANResumed(now vrrp.Instant, port string, since vrrp.Instant) {
	h.s.LAN.prober.PortResumed(now, port, since)
}

func (h linkHandler) PathChanged(code reasoncode.Code, text string) { h.s.host.Event(code, -1, text) }

// SetPeerLink opens the peer link, or updates its members. If it fails, plain VRRP continues.
func (s *Speaker) SetPeerLink(cfg PeerLinkConfig) error {
	s.RemoveFilters()
	now := s.loop.Now()
	if !s.link.HasLocalEnd(&cfg) {
		s.closePeerLink()
		s.link.Open(cfg)
	}
	err := s.link.Err()
	if s.link.IsOpen() {
		err = s.link.SetPeers(cfg)
		s.LAN.updateMembers()
	}
	s.Quorum.setSelf(cfg.Self)
	s.applyMembers(now)
	s.Settle(now)
	return err
}

func (s *Speaker) closePeerLink() {
	if s.link.IsOpen() {
		s.link.Close()
		s.LAN.updateMembers()
	}
	s.Quorum.dismissHeirs()
}

// Paths returns the status of each path to each member.
func (s *Speaker) Paths() []PathStatus { return s.link.Paths() }

// LANs returns the LANs of instances on which each member has been heard.
func (s *Speaker) LANs() []peerlink.LANStatus { return s.link.LANs() }

// Refused is like speaker.Speaker.Refused, but includes the datagrams of the peer link.
func (s *Speaker) Refused() ([]speaker.Refusal, vrrp.Instant) {
	onLAN, lastOnLAN := s.Speaker.Refused()
	onLink, lastOnLink := s.link.Refused()
	return append(onLAN, onLink...), max(lastOnLAN, lastOnLink)
}

// serveExtraPorts opens the ports that instances ask for and closes the others.
func (s *Speaker) serveExtraPorts() {
	var wanted []uint16
	for _, in := range s.instances.all {
		if in == nil || !in.settings.UDP || in.Config.Key.FaultOnly != "" {
			continue
		}
		if port := in.settings.UDPPort; port != 0 && !slices.Contains(wanted, port) {
			wanted = append(wanted, port)
		}
	}
	s.link.ServePorts(wanted)
}

// serveLANs makes the peer link listen on the LANs of the instances, if leases or polls may travel there.
func (s *Speaker) serveLANs() {
	hasLeases := s.Quorum.hasGroups()
	carriesVotes := hasLeases || s.Quorum.rehearsalEnd != 0
	var sources []peerlink.Source
	for _, in := range s.instances.all {
		if in != nil && in.hasLANPath() && (carriesVotes || in.pairing.speed.IsTimed()) {
			sources = append(sources, peerlink.Source{Port: s.LAN.Port(in.dev()), Addr: in.Source})
		}
	}
	s.link.ServeLANs(sources, hasLeases)
}

// hasLANPath reports whether the instance has a LAN, and an address to send datagrams from.
func (in *instance) hasLANPath() bool {
	return in.Source.IsValid() && !in.Source.IsLinkLocalUnicast() && !in.settings.UDP
}

// MemberWithMAC returns the name of the member that has a hardware address, or "".
func (s *shared) MemberWithMAC(mac [6]byte) string {
	text := net.HardwareAddr(mac[:]).String()
	for _, p := range s.link.All() {
		if slices.Contains(p.MACs, text) {
			return p.Name
		}
	}
	return ""
}
