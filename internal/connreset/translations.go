package connreset

import (
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/netif"
)

// A port that the holder redirects or translates has no socket with the address and port that the
// client uses. Connection tracking knows both.

// translations are the connections that concern a poll, by the direction of their replies. That is
// also how a socket on this host sees them.
type translations map[netif.Flow]netif.Flow

// readTranslations returns the translated connections to or from the addresses. After an error, which
// it records, there are none.
func (s *Service) readTranslations(ips map[netip.Addr]bool) translations {
	found := translations{}
	err := withConntrack(func(table *netif.Conntrack) error {
		return table.Translations(func(t netif.Translation) {
			if ips[t.Original.To.Addr()] || ips[t.Reply.From.Addr()] {
				found[t.Reply] = t.Original
			}
		})
	})
	strict := err != nil && netif.TracksStrictly()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.strictFirewall = strict
	s.setError(&s.trackErr, err, "end_connections cannot use connection tracking")
	return found
}

// withConntrack calls use, unless this host tracks no connections.
func withConntrack(use func(*netif.Conntrack) error) error {
	if !netif.TracksConnections() {
		return nil
	}
	table, err := netif.OpenConntrack()
	if err != nil {
		return err
	}
	defer table.Close()
	return use(table)
}

// forwarding decides which translated connections without a socket end with their address. It
// caches routes, so keep it only for one poll.
type forwarding struct {
	floating   map[netip.Addr]bool // the addresses of all instances
	interfaces []string            // the interfaces of all instances
	doomed     map[netip.Addr]bool // the results of isBehindThisHost
}

// ends reports whether the server's replies depend on this very host, as those of a container do. If
// they follow a floating address, as behind a gateway, the next holder may continue the connection.
func (f *forwarding) ends(reply, original netif.Flow) bool {
	if masqueraded := reply.To.Addr() != original.From.Addr(); masqueraded {
		return !f.floating[reply.To.Addr()]
	}
	server := reply.From.Addr()
	if _, known := f.doomed[server]; !known {
		f.doomed[server] = f.isBehindThisHost(server)
	}
	return f.doomed[server]
}

// isBehindThisHost reports whether another host is reached through an interface that no instance uses.
func (f *forwarding) isBehindThisHost(server netip.Addr) bool {
	routes, err := netlink.RouteGet(server.AsSlice())
	if err != nil || len(routes) == 0 || routes[0].Type == unix.RTN_LOCAL {
		return false // a local server without a socket has closed the connection
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	return err == nil && !slices.Contains(f.interfaces, link.Attrs().Name)
}

// forgetTranslations deletes the entries of a lost address. They would otherwise be listed again when
// the address returns, and make the reset of a closed socket leave with the address as its source.
func (s *Service) forgetTranslations(a *address, flows []netif.Flow) {
	if local, _ := a.zoned.IsLocal(); local || len(flows) == 0 || !s.isGone(a) {
		return // behind the gate, local clients still use theirs
	}
	if err := withConntrack(func(table *netif.Conntrack) error { return table.Forget(flows) }); err != nil {
		s.opt.Log.Warn("end_connections cannot delete tracked connections", "err", err)
	}
}
