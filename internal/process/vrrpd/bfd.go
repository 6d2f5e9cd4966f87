package vrrpd

import (
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/checks/bfd/udp"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// sessions are the BFD sessions and their sockets. The process's loop serves them.
type sessions struct {
	log     *slog.Logger
	event   func(code reasoncode.Code, instance, text string)
	send    func(*ipc.Message)
	loop    *speaker.Loop
	speaker *fencing.Speaker

	set       bfd.Set
	record    suspensionRecord
	listeners map[port]*listener
	senders   map[path]*sender
	causes    map[string]string // why a session cannot work, by name
	names     []string          // of the sessions, in the configuration's order
	buf       []byte
}

// port identifies a BFD listening port.
type port struct{ v6, multihop bool }

// listener is a receiving socket. read drains it.
type listener struct {
	*udp.Listener
	read func()
}

// path identifies a sending socket.
type path struct {
	name             string
	source, neighbor netip.Addr
	multihop         bool
	ttl              int
}

// sender is a session's sending socket. Sender is nil while it cannot be opened. complained is set
// once the current error has been logged.
type sender struct {
	*udp.Sender
	complained bool
}

func (b *sessions) deadline() (vrrp.Instant, bool) {
	if len(b.names) == 0 {
		return 0, false
	}
	at, ok := b.set.Deadline()
	return vrrp.Instant(at), ok
}

// due serves the expired timers. It reads the sockets first, because a queued packet is older than
// its session's timeout.
func (b *sessions) due(now vrrp.Instant) {
	if at, ok := b.deadline(); ok && now >= at {
		for _, l := range b.listeners {
			l.read()
		}
		b.carryOut(b.set.Tick(bfd.Instant(now)))
	}
}

// configure applies the sessions of a new configuration, and reports all of them to the Router,
// which may have new trackers.
func (b *sessions) configure(list []settings.BFD, recordFile string) {
	if b.record.path == "" {
		b.set.Restore(b.record.open(recordFile, b.log))
	}
	b.causes = map[string]string{}
	peers := peersOf(list)
	b.names = b.names[:0]
	wanted, used := map[path]bool{}, map[port]bool{}
	for n, s := range list {
		b.names = append(b.names, s.Name)
		wanted[pathOf(&peers[n])] = true
		at := port{s.Neighbor.Is6(), s.Multihop}
		used[at] = true
		if err := b.listen(at); err != nil {
			b.causes[s.Name] = err.Error()
			b.log.Error("cannot receive BFD", "bfd", s.Name, "err", err)
		}
	}
	b.carryOut(b.set.Configure(bfd.Instant(speaker.Now()), peers))
	for key, s := range b.senders {
		if !wanted[key] {
			s.close()
			delete(b.senders, key)
		}
	}
	for at, l := range b.listeners {
		if !used[at] {
			b.loop.Unwatch(l.FD())
			l.Close()
			delete(b.listeners, at)
		}
	}
	for n := range peers {
		state, diag, _ := b.set.State(peers[n].Name)
		b.report(&peers[n], state, diag)
	}
	b.record.update(b.set.Suspended())
}

func peersOf(list []settings.BFD) []bfd.Peer {
	peers := make([]bfd.Peer, len(list))
	for n, s := range list {
		peers[n] = bfd.Peer{
			Name: s.Name, Neighbor: s.Neighbor, Source: s.Source, Multihop: s.Multihop, MinTTL: s.MinTTL, TTL: s.TTL,
			Session: bfd.Config{
				Discriminator: 1 + rand.Uint32N(1<<32-1), MinTx: s.MinTx, MinRx: s.MinRx, IdleTx: s.IdleTx,
				Multiplier: uint8(s.Multiplier), Passive: s.Passive, Seed: rand.Uint64(),
			},
		}
	}
	return peers
}

// listen opens a port unless it is open already.
func (b *sessions) listen(at port) error {
	if b.listeners[at] != nil {
		return nil
	}
	l, err := udp.Listen(at.v6, at.multihop)
	if err != nil {
		return err
	}
	take := b.receive
	read := func() {
		if err := l.Drain(take); err != nil {
			b.log.Warn("cannot read BFD packets", "err", err)
		}
	}
	b.listeners[at] = &listener{l, read}
	b.loop.Watch(l.FD(), read)
	return nil
}

// receive handles one packet from the network.
func (b *sessions) receive(e bfd.Envelope, packet []byte) {
	todo, err := b.set.Receive(bfd.Instant(speaker.Now()), e, packet)
	if err != nil {
		b.log.Debug("BFD", "peer", e.From, "err", err)
		return
	}
	b.carryOut(todo)
}

// carryOut performs the actions of the sessions.
func (b *sessions) carryOut(todo []bfd.Directed) {
	for _, d := range todo {
		switch a := d.Action.(type) {
		case *bfd.Send:
			b.transmit(d.Peer, &a.Packet)
		case *bfd.Changed:
			b.changed(d.Peer, a)
		case *bfd.Suspended:
			b.suspended(d.Peer, a.Is)
		}
	}
}

func (b *sessions) changed(peer *bfd.Peer, a *bfd.Changed) {
	text := fmt.Sprintf("%s %s -> %s", peer.Name, a.From, a.To)
	if a.Diag != bfd.NoDiag {
		text += ": " + a.Diag.String()
	}
	b.log.Info("BFD session changed", "bfd", peer.Name, "peer", peer.Neighbor, "from", a.From.String(), "to", a.To.String(), "reason", a.Diag.String())
	b.event(reasoncode.BFDChanged, "", text)
	b.report(peer, a.To, a.Diag)
}

// suspended handles the start or the end of a suspension.
func (b *sessions) suspended(peer *bfd.Peer, is bool) {
	b.record.update(b.set.Suspended())
	state, diag, exists := b.set.State(peer.Name)
	if is {
		b.log.Warn("the neighbour has shut the BFD session down, which does not count as a failure", "bfd", peer.Name, "peer", peer.Neighbor)
		b.event(reasoncode.BFDChanged, "", peer.Name+" was shut down by its neighbour (AdminDown), which does not count as a failure")
	}
	if exists {
		b.report(peer, state, diag)
	}
}

// report updates a session's tracker, which is down unless the session is Up or suspended. It also
// notifies the control process, for BFD_CHECK.
func (b *sessions) report(peer *bfd.Peer, state bfd.State, diag bfd.Diag) {
	isSuspended := b.set.IsSuspended(peer.Name)
	countsAsUp := state == bfd.Up || isSuspended
	reason := b.causes[peer.Name]
	switch {
	case countsAsUp:
		reason = ""
	case reason != "":
		reason = "BFD " + peer.Name + ": " + reason
	case diag != bfd.NoDiag:
		reason = fmt.Sprintf("BFD %s to %s is %s: %s", peer.Name, peer.Neighbor, state, diag)
	default:
		reason = fmt.Sprintf("BFD %s to %s is %s", peer.Name, peer.Neighbor, state)
	}
	b.speaker.Inject(trackerOf("bfd:"+peer.Name, reason))
	b.send(&ipc.Message{BFD: &ipc.BFDStatus{Name: peer.Name, Up: countsAsUp, Suspended: isSuspended, Cause: reason}})
}

// statuses returns the state of all sessions for the snapshot.
func (b *sessions) statuses() []ipc.BFDStatus {
	var out []ipc.BFDStatus
	for _, name := range b.names {
		if state, diag, ok := b.set.State(name); ok {
			isSuspended := b.set.IsSuspended(name)
			s := ipc.BFDStatus{Name: name, Up: state == bfd.Up || isSuspended, Suspended: isSuspended, Cause: b.causes[name]}
			if s.Cause == "" && diag != bfd.NoDiag {
				s.Cause = diag.String()
			}
			out = append(out, s)
		}
	}
	return out
}

func pathOf(peer *bfd.Peer) path {
	return path{peer.Name, peer.Source, peer.Neighbor, peer.Multihop, peer.TTL}
}

// transmit sends one packet. If the socket cannot be opened, for example because the source address
// does not exist yet, the next packet tries again. The same goes for a listening port that was in
// use.
func (b *sessions) transmit(peer *bfd.Peer, packet *bfd.Packet) {
	if b.causes[peer.Name] != "" && b.listen(port{peer.Neighbor.Is6(), peer.Multihop}) == nil {
		b.log.Info("receiving BFD again", "bfd", peer.Name)
		delete(b.causes, peer.Name)
	}
	key := pathOf(peer)
	s := b.senders[key]
	if s == nil {
		s = &sender{}
		b.senders[key] = s
	}
	var err error
	if s.Sender == nil {
		s.Sender, err = udp.Dial(peer.Source, peer.Neighbor, peer.Multihop, peer.TTL)
	}
	if err == nil {
		b.buf = bfd.Append(b.buf[:0], packet)
		err = s.Send(b.buf)
	}
	if err != nil && !s.complained {
		b.log.Warn("cannot send BFD, will retry with each packet", "bfd", peer.Name, "peer", peer.Neighbor, "err", err)
	}
	s.complained = err != nil
}

func (s *sender) close() {
	if s.Sender != nil {
		s.Close()
	}
}

// stop tells the neighbours that the sessions end, and closes the sockets.
func (b *sessions) stop() {
	b.record.flush()
	for _, d := range b.set.Stop(bfd.Instant(speaker.Now())) {
		if a, ok := d.Action.(*bfd.Send); ok {
			b.transmit(d.Peer, &a.Packet)
		}
	}
	for _, s := range b.senders {
		s.close()
	}
	for _, l := range b.listeners {
		b.loop.Unwatch(l.FD())
		l.Close()
	}
}
