package connections

import (
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/core/ledger"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// closeBatch is how many sockets are closed between two checks that their address is still lost.
const closeBatch = 64

// lookup returns the addresses that the keys name.
func (s *Service) lookup(keys []ledger.Address) (out []*address) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, key := range keys {
		if a := s.addresses[key]; a != nil {
			out = append(out, a)
		}
	}
	return out
}

// locate updates the zone of a held address. If its interface is gone, the last zone stays.
func (s *Service) locate(a *address) {
	s.mu.Lock()
	dev, due := a.dev, a.relocate && !s.ledger.IsLost(a.key)
	a.relocate = a.relocate && !due
	s.mu.Unlock()
	if !due {
		return
	}
	if zoned, err := netif.ZonedOn(a.key.IP, dev); err == nil {
		a.zoned = zoned
	}
}

// poll reports the connections of the addresses to the ledger. It also passes their sockets to
// visit, unless that is nil.
func (s *Service) poll(keys []ledger.Address, visit func(*address, *netif.Socket)) {
	runtime.LockOSThread() // to measure CPU time, which a busy machine does not inflate
	defer runtime.UnlockOSThread()
	wanted, ips := map[netif.ZonedAddr]*address{}, map[netip.Addr]bool{}
	for _, a := range s.lookup(keys) {
		s.locate(a)
		wanted[a.zoned], ips[a.key.IP] = a, true
	}
	began, zones := threadTime(), netif.Zones{}
	found := make(map[ledger.Address][]ledger.Conn, len(keys))
	for _, key := range keys {
		found[key] = nil
	}
	err := s.list(func(socket *netif.Socket) {
		local := socket.Local()
		if !ips[local.Addr()] {
			return
		}
		a := wanted[zones.Of(local.Addr(), socket.Interface())]
		if a == nil {
			return
		}
		found[a.key] = append(found[a.key], ledger.NewConn(local.Port(), socket.Remote()))
		if visit != nil {
			visit(a, socket)
		}
	})
	cost := threadTime() - began

	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.ledger.PollFailed(s.now())
	} else {
		s.ledger.Polled(s.now(), cost, found)
	}
	s.setError(&s.listErr, err, "end_connections cannot list sockets")
}

// setError stores an error, and logs it if there was none before.
func (s *Service) setError(stored *error, err error, message string) {
	if err != nil && *stored == nil {
		s.opt.Log.Warn(message, "err", err)
	}
	*stored = err
}

func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // this clock always exists
	return time.Duration(t.Nano())
}

func (s *Service) list(visit func(*netif.Socket)) (err error) {
	if s.sockets == nil {
		if s.sockets, err = netif.OpenSockets(); err != nil {
			return err
		}
		s.noteCloseError(s.sockets.CanDestroy())
	}
	if err = s.sockets.List(visit); err != nil {
		s.closeSockDiag()
	}
	return err
}

func (s *Service) noteCloseError(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.setError(&s.closeErr, err, "end_connections cannot close sockets")
}

func (s *Service) closeSockDiag() {
	if s.sockets != nil {
		_ = s.sockets.Close()
		s.sockets = nil
	}
}

// close closes the sockets of lost addresses.
func (s *Service) close(keys []ledger.Address) {
	gone := slices.DeleteFunc(s.lookup(keys), func(a *address) bool { return !s.isGone(a) })
	if len(gone) == 0 {
		return
	}
	sockets := map[*address][]netif.Socket{}
	keys = xslices.Map(gone, func(a *address) ledger.Address { return a.key })
	s.poll(keys, func(a *address, socket *netif.Socket) { sockets[a] = append(sockets[a], *socket) })
	if s.sockets == nil {
		return // the poll has failed
	}
	closed := map[string]int{} // by instance
	for a, all := range sockets {
		count := 0
		for batch := range slices.Chunk(withoutWorking(a, all), closeBatch) {
			if !s.isGone(a) {
				break
			}
			n, err := s.sockets.Destroy(batch)
			s.noteCloseError(err)
			count += n
		}
		s.mu.Lock()
		a.instances[0].closed += uint64(count)
		closed[a.instances[0].Instance] += count
		s.mu.Unlock()
	}
	for _, name := range slices.Sorted(maps.Keys(closed)) {
		if closed[name] > 0 {
			s.host.Event(reasoncode.ConnectionsClosed, name, fmt.Sprintf("closed %s after losing the address", phrase.Plural(closed[name], "TCP connection")))
		}
	}
}

// isGone reports whether this node has lost an address and remote clients can no longer reach its
// sockets. If the host still has the address, the ledger will ask again.
func (s *Service) isGone(a *address) bool {
	local, err := a.zoned.IsLocal()
	s.mu.Lock()
	defer s.mu.Unlock()
	if err != nil {
		s.setError(&s.closeErr, err, "end_connections cannot close sockets")
	}
	silenced := !slices.ContainsFunc(a.instances, func(i *instance) bool { return !i.silenced })
	if err != nil || local && !silenced {
		s.ledger.StillLocal(s.now(), a.key)
		return false
	}
	return s.ledger.IsLost(a.key)
}

// withoutWorking drops the sockets that work although the gate silences their address: those whose
// other end is on this host too.
func withoutWorking(a *address, sockets []netif.Socket) []netif.Socket {
	if local, _ := a.zoned.IsLocal(); !local { // isGone reports an error
		return sockets
	}
	return slices.DeleteFunc(sockets, func(socket netif.Socket) bool {
		local, err := netif.ZonedAddr{IP: socket.Remote().Addr(), Zone: a.zoned.Zone}.IsLocal()
		return local || err != nil
	})
}

// notify sends the ACK segments for a batch of connections.
func (s *Service) notify(n ledger.Notify) {
	s.mu.Lock()
	a := s.addresses[n.Address]
	if a == nil {
		s.mu.Unlock()
		return
	}
	i := a.instances[0]
	name, cloud, takeover := i.Instance, i.Cloud, i.gainedAt
	s.mu.Unlock()

	// The state change may be ahead of the kernel, and an IPv6 address takes a moment to be usable.
	local, err := a.zoned.IsLocal()
	if err == nil && !local || cloud && !hasArrived(s.opt.Cloud(name), takeover) {
		s.update(func() { s.ledger.Postpone(s.now(), n) })
		return
	}
	conns := s.cleared(a, i, n)
	if len(conns) == 0 {
		return
	}
	sent, err := tickle(a.zoned, conns)

	s.mu.Lock()
	defer s.mu.Unlock()
	if n.Round > 0 && sent == 0 {
		return
	}
	if sent > 0 {
		err = nil // a client without a route is no fault of this node
	}
	s.setError(&i.notifyErr, err, "end_connections cannot notify clients")
	if n.Round == 0 {
		i.notified += uint64(sent)
		i.unreported += sent
		i.reportAt = s.now() + reportDelay
	}
}

// hasArrived reports whether the cloud provider was queried after the takeover and had none of the
// instance's addresses elsewhere. A provider's program may be unable to locate an address at all.
func hasArrived(c *ipc.Cloud, takeover time.Time) bool {
	elsewhere := func(p ipc.CloudPlace) bool { return !p.Here }
	return c == nil || c.Read.After(takeover) && !slices.ContainsFunc(c.Places, elsewhere)
}

// tickle returns for how many connections segments were sent, and the last error.
func tickle(from netif.ZonedAddr, conns []ledger.Conn) (sent int, err error) {
	t, err := netif.OpenTickler(from)
	if err != nil {
		return 0, err
	}
	defer t.Close()
	for _, c := range conns {
		if failed := t.Tickle(c.LocalPort(), c.Remote()); failed != nil {
			err = failed
		} else {
			sent++
		}
	}
	return sent, err
}
