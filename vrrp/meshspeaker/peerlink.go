package meshspeaker

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/heir"
	"github.com/keepmesh/keepmesh/vrrp/lanprobe"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
	"github.com/keepmesh/keepmesh/vrrp/veto"
	"github.com/keepmesh/keepmesh/vrrp/wire"
)

// PeerLinkConfig describes the peer link: authenticated UDP between the vrrp processes of the mesh.
type PeerLinkConfig struct {
	Self     [16]byte
	SelfName string
	// Binds are the local addresses, one for each path. All have the same port.
	Binds []netip.AddrPort
	// Boot must increase whenever Self or Binds change or the process restarts, because sequence
	// numbers start again with it.
	Boot  uint64
	Peers []Member
	// MAC replaces the HMAC with the peers' keys, to make simulations faster. It is nil otherwise.
	MAC hash.Hash
}

func (c *PeerLinkConfig) sealer(p *Member) (*wire.Sealer, error) {
	s, err := wire.NewSealer(p.Key, c.Self, p.Node, c.Boot)
	if err == nil && c.MAC != nil {
		s.Authenticate(c.MAC)
	}
	return s, err
}

// Member is another node of the mesh.
type Member struct {
	// Boot is the latest PeerLinkConfig.Boot that gossip knows for it; 0: none. Datagrams of earlier
	// boots are dropped as replays.
	Boot uint64
	Node [16]byte
	Name string
	// Addrs are its own Binds, in the same order.
	Addrs []netip.AddrPort
	// Key is shared with it, and has wire.KeySize bytes.
	Key []byte

	// Sources are the addresses from which it sends adverts.
	Sources []netip.Addr
	// Witness is set if it only votes, and has no instances.
	Witness bool
	// Follows is set if it has no vote and is next in line for an instance that this node holds.
	Follows bool
	// AH lists the family and VRID of its instances with auth_type AH. It is nil if it does not say.
	AH [][2]uint8
}

// peerLink is an open peer link.
type peerLink struct {
	PeerLinkConfig
	loop  *speaker.Loop
	links map[string]speaker.Link // for the zones of link-local addresses

	paths []*udpPath // on the bind addresses
	lans  []*udpPath // on the LANs of instances; see lanpath.go
	peers []*peer    // the members that have instances
	all   []*peer    // peers, followed by the witnesses

	// Reused buffers. A sender fills in out and calls sendTo, which leaves the datagram in sealed.
	msg, out wire.Message
	rx, tx   []byte
	sealed   []byte
	to       unix.RawSockaddrInet6 // large enough for both families

	rejected   uint64       // datagrams in a member's name that could not be opened
	heardAt    vrrp.Instant // when any peer was last heard on a bind address
	pingedAt   vrrp.Instant // when meshIsSilent last pinged the peers
	unanswered int          // those pings since heardAt, up to maxPings
	lanSilence lanSilence
	wereDown   []string // see linkup.go
}

// peer is a member with the state of the link to it.
type peer struct {
	Member
	sealer *wire.Sealer
	paths  [maxPaths]pathState // by local bind address
	// onLAN is what the prober knows of it.
	onLAN lanprobe.Member
	// holder tracks its lease requests.
	holder heir.Holder
	// heardBoot is the Boot of its last datagram; 0: it has not been heard.
	heardBoot uint64
	// lastSent is when it sent its last datagram, on its own clock.
	lastSent vrrp.Instant
	// remindedAt and resolvedAt limit the rates of remind and resolve.
	remindedAt, resolvedAt vrrp.Instant

	// See lanpath.go.
	lanRoutes    []lanRoute
	lanMonitors  []lanMonitor
	listensOnLAN bool // it is known to run a release that receives datagrams on the LAN
}

func (pl *peerLink) peerIDs() []veto.NodeID {
	ids := make([]veto.NodeID, len(pl.peers))
	for n, p := range pl.peers {
		ids[n] = p.Node
	}
	return ids
}

func (pl *peerLink) peer(id veto.NodeID) *peer { return pl.peerByPrefix(id[:]) }

// peerByPrefix finds a member by the first bytes of its ID. It returns nil if there is none, or if
// pl is nil.
func (pl *peerLink) peerByPrefix(id []byte) *peer {
	if pl != nil {
		for _, p := range pl.all {
			if bytes.HasPrefix(p.Node[:], id) {
				return p
			}
		}
	}
	return nil
}

// SetPeerLink opens the peer link, or updates its members. If it fails, plain VRRP continues.
func (s *Speaker) SetPeerLink(cfg PeerLinkConfig) error {
	s.RemoveFilters()
	now := s.loop.Now()
	if !s.peerLink.hasLocalEnd(&cfg) {
		s.closePeerLink()
		pl := &peerLink{
			PeerLinkConfig: cfg, loop: s.loop, links: s.links,
			rx: make([]byte, wire.MaxSize+1), tx: make([]byte, 0, wire.MaxSize),
		}
		s.peerLinkErr = s.openPaths(pl)
		if s.peerLinkErr == nil {
			s.peerLink = pl
		}
	}
	err := s.peerLinkErr
	if s.peerLink != nil {
		err = s.peerLink.setPeers(cfg)
		s.updateProbedMembers()
	}
	if l := s.leases; l != nil {
		l.self = cfg.Self
		l.releaseForCrashed()
		l.durationsStale = true
		l.needsFlush = true
	}
	s.configureVetoes(now)
	s.configurePairs(now)
	s.Settle(now)
	return err
}

// hasLocalEnd reports whether the link is open with the identity and addresses of cfg.
func (pl *peerLink) hasLocalEnd(cfg *PeerLinkConfig) bool {
	return pl != nil && slices.Equal(pl.Binds, cfg.Binds) && pl.Self == cfg.Self && pl.Boot == cfg.Boot
}

func (s *Speaker) closePeerLink() {
	if s.peerLink != nil {
		s.closePaths(slices.Concat(s.peerLink.paths, s.peerLink.lans), func(*udpPath) bool { return false })
		s.peerLink = nil
		s.updateProbedMembers()
	}
	if l := s.leases; l != nil {
		l.heirs.waiting = nil // nothing can be claimed without a peer link
	}
}

// setPeers replaces the members. Those that stay keep their sealers, and so their replay windows.
func (pl *peerLink) setPeers(cfg PeerLinkConfig) error {
	var errs []error
	var next, witnesses []*peer
	pl.PeerLinkConfig = cfg
	for _, p := range cfg.Peers {
		n := pl.peer(p.Node)
		if n == nil || !slices.Equal(n.Key, p.Key) {
			sealer, err := cfg.sealer(&p)
			if err != nil {
				errs = append(errs, fmt.Errorf("peer link to %s: %w", p.Name, err))
				continue
			}
			n = &peer{sealer: sealer}
		}
		if !slices.Equal(n.Addrs, p.Addrs) {
			n.paths = [maxPaths]pathState{}
		}
		n.Member = p
		n.sealer.RequireBoot(p.Boot)
		if p.Witness {
			witnesses = append(witnesses, n)
		} else {
			next = append(next, n)
		}
	}
	pl.peers, pl.all = next, slices.Concat(next, witnesses)
	return errors.Join(errs...)
}

// peers returns the other members that have instances. It is empty while the peer link is closed.
func (s *Speaker) peers() []*peer {
	if s.peerLink == nil {
		return nil
	}
	return s.peerLink.peers
}

// isMemberSource reports whether a peer sends its adverts from this address.
func (s *Speaker) isMemberSource(source netip.Addr) bool {
	return slices.ContainsFunc(s.peers(), func(p *peer) bool { return slices.Contains(p.Sources, source) })
}

// nodeName returns a member's name, or the start of its ID if it is unknown.
func (s *Speaker) nodeName(id veto.NodeID) (name string) {
	if s.peerLink != nil && id == s.peerLink.Self {
		name = s.peerLink.SelfName
	} else if p := s.peerLink.peer(id); p != nil {
		name = p.Name
	}
	return cmp.Or(name, hex.EncodeToString(id[:4]))
}
