package connreset

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connreset/connlist"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
)

// admitTime is how long this node's firewall lets the reply of a notified client pass.
const admitTime = 3 * time.Second

// notify sends the ACK segments for a batch of connections.
func (s *Service) notify(n connlist.Notify) {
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
	if n.Round == 0 {
		s.closeLocalClients(a.zoned, conns)
	}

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
func tickle(from netif.ZonedAddr, conns []connlist.Conn) (sent int, err error) {
	t, err := netif.OpenTickler(from)
	if err != nil {
		return 0, err
	}
	defer t.Close()
	conns, err = admit(from.IP, conns)
	for _, c := range conns {
		if failed := t.Tickle(c.LocalPort(), c.Remote()); failed != nil {
			err = failed
		} else {
			sent++
		}
	}
	return sent, err
}

// clientFlow is a connection as its client sees it.
func clientFlow(address netip.Addr, c connlist.Conn) netif.Flow {
	return netif.Flow{From: c.Remote(), To: netip.AddrPortFrom(address, c.LocalPort())}
}

// admit makes this node's stateful firewall pass the segments, the replies and the resets. It returns
// the connections for which those can have an effect, and the last error.
func admit(address netip.Addr, conns []connlist.Conn) (admitted []connlist.Conn, err error) {
	err = withConntrack(func(table *netif.Conntrack) (last error) {
		flows := xslices.Map(conns, func(c connlist.Conn) netif.Flow { return clientFlow(address, c) })
		for n, err := range table.Admit(flows, admitTime) {
			if err == nil {
				admitted = append(admitted, conns[n])
			}
			last = cmp.Or(err, last)
		}
		return last
	})
	if err == nil || !netif.TracksStrictly() {
		return conns, nil // loose tracking picks up the segments by itself
	}
	return admitted, err
}

// closeLocalClients closes the sockets of the listed clients that run on this host, where the segments
// do not always reach them. Their packets now stay on this host, which has no server socket for them.
func (s *Service) closeLocalClients(address netif.ZonedAddr, conns []connlist.Conn) {
	own, _ := netlink.AddrList(nil, netlink.FAMILY_ALL) // an interrupted dump still has most addresses
	local := map[netip.Addr]bool{}
	for _, a := range own {
		ip, _ := netip.AddrFromSlice(a.IP)
		local[ip.Unmap()] = true
	}
	waiting := map[netif.Flow]*netif.Socket{}
	for _, c := range conns {
		if local[c.Remote().Addr()] {
			waiting[clientFlow(address.IP, c)] = nil
		}
	}
	if len(waiting) == 0 {
		return
	}
	served, zones := map[netif.Flow]bool{}, netif.Zones{}
	err := s.list(func(socket *netif.Socket) {
		out, in := netif.Flow{From: socket.Local(), To: socket.Remote()}, netif.Flow{From: socket.Remote(), To: socket.Local()}
		if _, listed := waiting[out]; listed && zones.Of(address.IP, socket.Interface()) == address {
			waiting[out] = new(*socket)
		}
		if _, listed := waiting[in]; listed {
			served[in] = true
		}
	})
	if err != nil {
		return // the next poll reports it
	}
	var sockets []netif.Socket
	for flow, socket := range waiting {
		if socket != nil && !served[flow] {
			sockets = append(sockets, *socket)
		}
	}
	if len(sockets) > 0 {
		_, err = s.sockets.Destroy(sockets)
		s.noteCloseError(err)
	}
}
