package peerlink

import (
	"bytes"
	"cmp"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// Handler takes what a Link receives and notices. S is the state that it keeps with each Peer.
type Handler[S any] interface {
	// BeginBatch is called before the datagrams of one socket are read.
	BeginBatch()
	// Settle is called after a socket that became readable has been read.
	Settle(now vrrp.Instant)
	// Heard is called for each authentic datagram, even a second copy.
	Heard(now vrrp.Instant, p *Peer[S])
	// Handle takes a message, which is valid only during the call. port is the extra port on which it
	// arrived, or 0.
	Handle(now vrrp.Instant, p *Peer[S], msg *wire.Message, port uint16)
	// IsolationEnded is called for the first datagram after an unanswered ping.
	IsolationEnded(now vrrp.Instant)
	// LANIsLossy reports that the LAN of a local address keeps losing single datagrams.
	LANIsLossy(now vrrp.Instant, at netip.Addr)
	// LANResumed reports that a member is heard on a physical port that was silent since the given time.
	LANResumed(now vrrp.Instant, port string, since vrrp.Instant)
	// PathChanged reports that one of two paths has failed or recovered.
	PathChanged(code reasoncode.Code, text string)
}

// Link is the peer link of one node. While it is closed, it has no members and its Config is zero.
type Link[S any] struct {
	session[S]
	loop    *speaker.Loop
	links   map[string]speaker.Link // the host's interfaces; read-only
	handler Handler[S]
	log     *slog.Logger

	err error // why it could not be opened
	// unopenedLoggedAt is when one of them was last logged. Any host can send them.
	unopenedLoggedAt vrrp.Instant
	rejected         rejectedDatagrams

	// Reused buffers. send seals out, and leaves the datagram in sealed.
	msg, out wire.Message
	rx, tx   []byte
	sealed   []byte
	to       unix.RawSockaddrInet6 // large enough for both families
}

// session is the state of a Link that ends when it closes.
type session[S any] struct {
	Config
	paths []*udpPath // on the bind addresses
	lans  []*udpPath // on the LANs of instances; see lan.go
	peers []*Peer[S] // the members that have instances
	all   []*Peer[S] // peers, followed by the witnesses

	hasLeases  bool   // see ServeLANs
	unopened   uint64 // datagrams in a member's name that could not be opened
	pings      pings
	lanSilence lanSilence
	wereDown   []string // see linkup.go
}

// Peer is a member with the state of the link to it.
type Peer[S any] struct {
	Member
	// State belongs to the Handler. It starts again from zero if the member's key changes.
	State S
	// LastSent is when it sent its last datagram, on its own clock.
	LastSent vrrp.Instant
	// ListensOnLAN is set once it is known to run a release that receives datagrams on the LAN.
	ListensOnLAN bool

	sealer      *wire.Sealer
	openedAt    vrrp.Instant        // when its last new datagram arrived
	paths       [maxPaths]pathState // by local bind address
	lanRoutes   []lanRoute
	lanMonitors []lanMonitor
}

// New returns a closed link. The caller keeps links current.
func New[S any](loop *speaker.Loop, links map[string]speaker.Link, handler Handler[S], log *slog.Logger) *Link[S] {
	return &Link[S]{
		loop: loop, links: links, handler: handler, log: log,
		rx: make([]byte, wire.MaxSize+1), tx: make([]byte, 0, wire.MaxSize),
	}
}

// Open opens a closed link, without members.
func (l *Link[S]) Open(cfg Config) {
	l.Config = cfg
	l.err = l.openPaths()
	if l.err != nil {
		l.Close()
	}
}

// Err returns why the last Open has failed, or nil.
func (l *Link[S]) Err() error { return l.err }

// IsOpen reports whether the link has a socket.
func (l *Link[S]) IsOpen() bool { return len(l.paths) > 0 }

// HasLocalEnd reports whether the link is open with the identity and addresses of cfg.
func (l *Link[S]) HasLocalEnd(cfg *Config) bool {
	return l.IsOpen() && slices.Equal(l.Binds, cfg.Binds) && l.Self == cfg.Self && l.Boot == cfg.Boot
}

// Close closes the sockets, and forgets the members.
func (l *Link[S]) Close() {
	l.closePaths(slices.Concat(l.paths, l.lans), func(*udpPath) bool { return false })
	l.session = session[S]{}
}

// SetPeers replaces the members. Those that stay keep their sealers, and so their replay windows.
func (l *Link[S]) SetPeers(cfg Config) error {
	var errs []error
	var next, witnesses []*Peer[S]
	l.Config = cfg
	for _, p := range cfg.Peers {
		n := l.Peer(p.Node)
		if n == nil || !slices.Equal(n.Key, p.Key) {
			sealer, err := cfg.Sealer(&p)
			if err != nil {
				errs = append(errs, fmt.Errorf("peer link to %s: %w", p.Name, err))
				continue
			}
			n = &Peer[S]{sealer: sealer}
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
	l.peers, l.all = next, slices.Concat(next, witnesses)
	return errors.Join(errs...)
}

// Routers returns the members that have instances.
func (l *Link[S]) Routers() []*Peer[S] { return l.peers }

// RouterIDs returns the IDs of those members.
func (l *Link[S]) RouterIDs() []veto.NodeID {
	ids := make([]veto.NodeID, len(l.peers))
	for n, p := range l.peers {
		ids[n] = p.Node
	}
	return ids
}

// All returns the members that have instances, followed by the witnesses.
func (l *Link[S]) All() []*Peer[S] { return l.all }

// Peer returns a member, or nil.
func (l *Link[S]) Peer(id veto.NodeID) *Peer[S] { return l.peerByPrefix(id[:]) }

// peerByPrefix finds a member by the first bytes of its ID. It returns nil if there is none.
func (l *Link[S]) peerByPrefix(id []byte) *Peer[S] {
	for _, p := range l.all {
		if bytes.HasPrefix(p.Node[:], id) {
			return p
		}
	}
	return nil
}

// IsMemberSource reports whether a member sends its adverts from this address.
func (l *Link[S]) IsMemberSource(source netip.Addr) bool {
	return slices.ContainsFunc(l.peers, func(p *Peer[S]) bool { return slices.Contains(p.Sources, source) })
}

// Name returns the name of this node or of a member, or the start of its ID if it is unknown.
func (l *Link[S]) Name(id veto.NodeID) (name string) {
	if id == l.Self {
		name = l.SelfName
	} else if p := l.Peer(id); p != nil {
		name = p.Name
	}
	return cmp.Or(name, hex.EncodeToString(id[:4]))
}

// RunsOnlyOver reports whether an interface is the only path to all members.
func (l *Link[S]) RunsOnlyOver(link speaker.Link) bool {
	if len(l.lans) > 0 || len(l.Binds) != 1 || !link.Contains(l.Binds[0].Addr()) {
		return false
	}
	return !slices.ContainsFunc(l.all, func(p *Peer[S]) bool { return len(p.Addrs) != 1 || !link.Contains(p.Addrs[0].Addr()) })
}
