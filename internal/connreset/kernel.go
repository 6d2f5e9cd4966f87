package connreset

import (
	"fmt"
	"maps"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// closeBatch is how many sockets are closed between two checks that their address is still lost.
const closeBatch = 64

// lookup returns the addresses that the keys name.
func (s *Service) lookup(keys []connlist.Address) (out []*address) {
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

// ends is what one address has on this host.
type ends struct {
	sockets    []netif.Socket
	translated []netif.Flow // the original directions of the listed connections that are translated
}

// poll reports the connections of the addresses to the ledger. It also collects their ends in kept,
// unless that is nil.
func (s *Service) poll(keys []connlist.Address, kept map[*address]*ends) {
	runtime.LockOSThread() // to measure CPU time, which a busy machine does not inflate
	defer runtime.UnlockOSThread()
	wanted, ips := map[netif.ZonedAddr]*address{}, map[netip.Addr]bool{}
	for _, a := range s.lookup(keys) {
		s.locate(a)
		wanted[a.zoned], ips[a.key.IP] = a, true
		if kept != nil {
			kept[a] = &ends{}
		}
	}
	began, zones := threadTime(), netif.Zones{}
	found := make(map[connlist.Address][]connlist.Conn, len(keys))
	for _, key := range keys {
		found[key] = nil
	}
	list := func(a *address, client netif.Flow, translated bool) {
		found[a.key] = append(found[a.key], connlist.NewConn(client.To.Port(), client.From))
		if kept != nil && translated {
			kept[a].translated = append(kept[a].translated, client)
		}
	}
	unmatched := s.readTranslations(ips)
	err := s.list(func(socket *netif.Socket) {
		reply := netif.Flow{From: socket.Local(), To: socket.Remote()}
		client, translated := unmatched[reply]
		if translated {
			delete(unmatched, reply)
		} else if client = (netif.Flow{From: reply.To, To: reply.From}); !ips[client.To.Addr()] {
			return
		}
		a := wanted[zones.Of(client.To.Addr(), socket.Interface())]
		if a != nil {
			list(a, client, translated)
		} else {
			// The client uses another address, so segments from this one would not reach it.
			a = wanted[zones.Of(reply.From.Addr(), socket.Interface())]
		}
		if a != nil && kept != nil {
			kept[a].sockets = append(kept[a].sockets, *socket)
		}
	})
	s.mu.Lock()
	forwarded := forwarding{floating: s.floating, interfaces: s.interfaces, doomed: map[netip.Addr]bool{}}
	s.mu.Unlock()
	for reply, client := range unmatched {
		if a := wanted[netif.ZonedAddr{IP: client.To.Addr()}]; a != nil && forwarded.ends(reply, client) {
			list(a, client, true)
		}
	}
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
func (s *Service) close(keys []connlist.Address) {
	gone := slices.DeleteFunc(s.lookup(keys), func(a *address) bool { return !s.isGone(a) })
	if len(gone) == 0 {
		return
	}
	kept := map[*address]*ends{}
	keys = xslices.Map(gone, func(a *address) connlist.Address { return a.key })
	s.poll(keys, kept)
	if s.sockets == nil {
		return // the poll has failed
	}
	closed := map[string]int{} // by instance
	for a, all := range kept {
		s.forgetTranslations(a, all.translated)
		count := 0
		for batch := range slices.Chunk(withoutWorking(a, all.sockets), closeBatch) {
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
