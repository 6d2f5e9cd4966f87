package peerlink

import (
	"errors"
	"log/slog"
	"net/netip"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/fencing/wire"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// recorder is a Handler that counts what it gets.
type recorder struct {
	messages int
	changes  []reasoncode.Code
	heard    func()
}

func (r *recorder) BeginBatch()                                   {}
func (r *recorder) Settle(vrrp.Instant)                           {}
func (r *recorder) IsolationEnded(vrrp.Instant)                   {}
func (r *recorder) LANIsLossy(vrrp.Instant, netip.Addr)           {}
func (r *recorder) LANResumed(vrrp.Instant, string, vrrp.Instant) {}
func (r *recorder) Heard(vrrp.Instant, *Peer[struct{}])           { r.heard() }

func (r *recorder) Handle(vrrp.Instant, *Peer[struct{}], *wire.Message, uint16) { r.messages++ }

func (r *recorder) PathChanged(code reasoncode.Code, _ string) { r.changes = append(r.changes, code) }

// end is one end of a link on loopback.
type end struct {
	*Link[struct{}]
	*recorder
}

// connected returns two ends that each bind all the addresses.
func connected(t testing.TB, addresses ...string) (a, b end) {
	t.Helper()
	var ends [2]end
	for n := range ends {
		loop, err := speaker.NewLoop()
		if err != nil {
			t.Fatal(err)
		}
		cfg := Config{Self: [16]byte{byte(n + 1)}, Boot: 1}
		for _, address := range addresses {
			cfg.Binds = append(cfg.Binds, netip.AddrPortFrom(netip.MustParseAddr(address), 0))
		}
		r := &recorder{heard: func() {}}
		ends[n] = end{New[struct{}](loop, nil, r, slog.New(slog.DiscardHandler)), r}
		ends[n].Open(cfg)
		t.Cleanup(ends[n].Close)
	}
	for n, own := range ends {
		cfg, other := own.Config, ends[1-n]
		cfg.Peers = []Member{{Node: other.Self, Addrs: other.boundAddresses(t), Key: make([]byte, wire.KeySize)}}
		if err := errors.Join(own.Err(), own.SetPeers(cfg)); err != nil {
			t.Fatal(err)
		}
	}
	return ends[0], ends[1]
}

// boundAddresses returns the addresses of the sockets, with the ports that the kernel has chosen.
func (e end) boundAddresses(t testing.TB) (all []netip.AddrPort) {
	t.Helper()
	for _, path := range e.paths {
		name, err := unix.Getsockname(path.fd)
		if err != nil {
			t.Fatal(err)
		}
		all = append(all, netip.AddrPortFrom(path.addr.Addr(), uint16(name.(*unix.SockaddrInet4).Port)))
	}
	return all
}

// deliver sends a message, and returns when it is queued on each path of the receiver.
func deliver(t testing.TB, from, to end) {
	t.Helper()
	peer := from.Peer(to.Self)
	if err := from.Send(peer, 0, wire.TypeDecline, wire.NewTag(4, 51, nil), 1); err != nil {
		t.Fatal(err)
	}
	for _, path := range to.paths[:len(peer.Addrs)] {
		for {
			if _, err := unix.Poll([]unix.PollFd{{Fd: int32(path.fd), Events: unix.POLLIN}}, 60_000); !errors.Is(err, unix.EINTR) {
				break
			}
		}
	}
}

// Two paths carry each datagram twice. It counts once, as it does when only one path works.
func TestTwoPathsCarryOneMessage(t *testing.T) {
	sender, receiver := connected(t, "127.0.0.1", "127.0.0.2")
	for range 3 {
		deliver(t, sender, receiver)
		receiver.Receive()
	}
	if refused, _ := receiver.Refused(); receiver.messages != 3 || len(refused) > 0 {
		t.Errorf("got %d messages and the refusals %v, want 3 and none", receiver.messages, refused)
	}
	if paths := receiver.Paths(); len(paths) != 2 || paths[0].At == 0 || paths[1].At == 0 || paths[1].Local.String() != "127.0.0.2" {
		t.Errorf("got the paths %+v, want both to be heard", paths)
	}
	// The sender loses the second path, and the receiver reports its silence once.
	sender.peers[0].Addrs = sender.peers[0].Addrs[:1]
	receiver.peers[0].paths[1].at -= vrrp.Instant(pathSilence)
	for range 2 {
		deliver(t, sender, receiver)
		receiver.Receive()
	}
	if receiver.messages != 5 || !slices.Equal(receiver.changes, []reasoncode.Code{reasoncode.PathDown}) {
		t.Errorf("got %d messages and the events %v, want 5 and one alarm", receiver.messages, receiver.changes)
	}
}

func TestPathThatHasCarriedNothingIsNeverHeard(t *testing.T) {
	sender, receiver := connected(t, "127.0.0.1", "127.0.0.2")
	sender.peers[0].Addrs = sender.peers[0].Addrs[:1]
	deliver(t, sender, receiver)
	receiver.Receive()
	if paths := receiver.Paths(); paths[0].At == 0 || paths[1].At != 0 || len(receiver.changes) > 0 {
		t.Fatalf("got the paths %+v and the events %v, want only the first path to be heard, and no event", paths, receiver.changes)
	}
	later := receiver.loop.Now().Add(pathSilence + 1)
	receiver.watchPaths(later, receiver.peers[0], receiver.paths[0])
	if !slices.Equal(receiver.changes, []reasoncode.Code{reasoncode.PathDown}) {
		t.Errorf("got the events %v, want an alarm for the second path", receiver.changes)
	}
}

func TestFloodEnds(t *testing.T) {
	sender, receiver := connected(t, "127.0.0.1")
	// Each datagram that is read triggers another, so the queue never empties.
	receiver.heard = func() {
		if receiver.messages <= 2*maxBurst {
			deliver(t, sender, receiver)
		}
	}
	deliver(t, sender, receiver)
	receiver.Receive()
	if receiver.messages != maxBurst {
		t.Errorf("one turn has read %d datagrams, want %d", receiver.messages, maxBurst)
	}
	if !receiver.receiveOne(receiver.paths[0]) {
		t.Error("the turn has emptied the queue")
	}
}

func TestGarbageInAMembersNameIsCounted(t *testing.T) {
	sender, receiver := connected(t, "127.0.0.1")
	deliver(t, sender, receiver)
	garbage := slices.Clone(sender.sealed)
	garbage[len(garbage)-1]++
	receiver.handleDatagram(receiver.paths[0], garbage)
	if refused, _ := receiver.Refused(); receiver.messages != 0 || len(refused) != 1 {
		t.Errorf("got %d messages and the refusals %v, want none and one", receiver.messages, refused)
	}
}
