package peerlink

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
)

// pathState says when a peer was last heard on one path, and whether the path was reported as down.
type pathState struct {
	at vrrp.Instant // 0: never
	// missedAt starts the timeout of a path that has never carried a datagram; 0: not started.
	missedAt vrrp.Instant
	silent   bool
}

// pathSilence is how long one path may be silent while the other works before an alarm is raised.
const pathSilence = 10 * time.Second

// hasTwoPaths reports whether both ends have two addresses, so that each datagram arrives twice.
func (l *Link[S]) hasTwoPaths(p *Peer[S]) bool { return len(l.Binds) > 1 && len(p.Addrs) > 1 }

// watchPaths records a datagram on a bind address, and reports when one of two paths fails or
// recovers.
func (l *Link[S]) watchPaths(now vrrp.Instant, p *Peer[S], path *udpPath) {
	on := &p.paths[path.bind]
	on.at = now
	if on.silent {
		on.silent = false
		l.handler.PathChanged(reasoncode.PathRestored, fmt.Sprintf("the path from %s to %s works again", p.Name, path.addr.Addr()))
	}
	if !l.hasTwoPaths(p) {
		return
	}
	other := &p.paths[1-path.bind]
	if other.at == 0 && other.missedAt == 0 {
		other.missedAt = now
	}
	if now.Sub(cmp.Or(other.at, other.missedAt)) > pathSilence && !other.silent {
		other.silent = true
		l.handler.PathChanged(reasoncode.PathDown, fmt.Sprintf("one of two paths is down: datagrams from %s do not arrive at %s, only at %s",
			p.Name, l.Binds[1-path.bind].Addr(), path.addr.Addr()))
	}
}

// HeardAtBind returns when the peer was last heard at a bind address, or 0.
func (p *Peer[S]) HeardAtBind() vrrp.Instant { return max(p.paths[0].at, p.paths[1].at) }

// BindDevs returns the interfaces that have a bind address.
func (l *Link[S]) BindDevs() (devs []string) {
	for dev, link := range l.links {
		if slices.ContainsFunc(l.Binds, func(bind netip.AddrPort) bool { return slices.Contains(link.Own, bind.Addr().WithZone("")) }) {
			devs = append(devs, dev)
		}
	}
	return devs
}

// PathStatus says when a member was last heard at one of this node's bind addresses.
type PathStatus struct {
	Name  string // of the member
	Local netip.Addr
	At    vrrp.Instant // 0: never
}

// Paths returns the status of each path to each member.
func (l *Link[S]) Paths() (out []PathStatus) {
	for _, p := range l.all {
		for n, bind := range l.Binds {
			out = append(out, PathStatus{Name: p.Name, Local: bind.Addr(), At: p.paths[n].at})
		}
	}
	return out
}
