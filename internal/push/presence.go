package push

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// outsiders returns the advert senders and unicast peers of this node's instances that are not
// members. One that has not been heard lately counts only if it replies to a probe.
func (p *reachProber) outsiders(ctx context.Context) []client.ConfigOutsider {
	members := p.memberSources()
	var out []client.ConfigOutsider
	var doubtful configReach
	snap := p.last()
	for i := range snap.Instances {
		x := &snap.Instances[i]
		heard := map[string]bool{}
		for _, h := range x.Heard {
			if h.Wire != ipc.WireLAN || h.Foreign || members[h.Source] || h.Priority == 0 {
				// priority 0 means that it has resigned
				continue
			}
			if time.Duration(h.AgeMS)*time.Millisecond < maxAdvertAge(x) {
				heard[h.Source] = true
				out = append(out, client.ConfigOutsider{Instance: x.Name, Address: h.Source})
			} else {
				doubtful.add(x.Name, h.Source)
			}
		}
		for _, peer := range x.Unicast {
			if !members[peer] && !heard[peer] {
				doubtful.add(x.Name, peer)
			}
		}
	}
	answer := p.reach(ctx, &doubtful)
	for _, a := range doubtful.Addresses {
		if answer.isThere(a) {
			out = append(out, client.ConfigOutsider{Instance: a.Instance, Address: netip.MustParsePrefix(a.VIP).Addr().String()})
		}
	}
	return out
}

// memberSources returns the addresses by which the members appear as routers.
func (p *reachProber) memberSources() map[string]bool {
	members := map[string]bool{}
	for _, n := range p.view().Nodes {
		for _, a := range host.AdvertSources(&n) {
			members[a.String()] = true
		}
		for _, a := range host.PeerLinkAddrs(&n) {
			members[a.Addr().String()] = true
		}
	}
	if p.unicastAddrs != nil {
		for _, a := range p.unicastAddrs() {
			members[a.String()] = true
		}
	}
	return members
}

// maxAdvertAge is the age beyond which an advert no longer proves that its sender is present.
func maxAdvertAge(i *ipc.InstanceStatus) time.Duration {
	return time.Duration(max(i.DownMS, i.AdvertMS*3))*time.Millisecond + time.Second
}

// onLAN reports whether a member that the mesh cannot reach is still on the LAN: its adverts
// arrive, or its host replies to probes. A host that refuses connections runs no daemon, and does
// not count.
func (p *reachProber) onLAN(ctx context.Context, n *mesh.Node) bool {
	snap := p.last()
	own := host.AdvertSources(n)
	var ask configReach
	for i := range snap.Instances {
		x := &snap.Instances[i]
		for _, h := range x.Heard {
			a := h.SourceAddr()
			if a.IsValid() && h.Wire == ipc.WireLAN && h.Priority > 0 && slices.Contains(own, a) && time.Duration(h.AgeMS)*time.Millisecond < maxAdvertAge(x) {
				return true
			}
		}
	}
	for i := range n.Digest.Instances {
		ask.add(n.Digest.Instances[i].Name, n.Digest.Instances[i].Source.String())
	}
	if len(ask.Addresses) == 0 || p.closed(ctx, n) {
		return false
	}
	answer, asked := p.reachBy(ctx, &ask, n)
	return asked && slices.ContainsFunc(ask.Addresses, answer.isThere)
}

const refuseTime = 300 * time.Millisecond // enough for a host's kernel to refuse a connection

// closed reports whether a member's host refuses connections to the daemon.
func (p *reachProber) closed(ctx context.Context, n *mesh.Node) bool {
	ctx, cancel := context.WithTimeout(ctx, refuseTime)
	defer cancel()
	return slices.ContainsFunc(host.APIAddrs(n), func(a netip.AddrPort) bool { return p.refuses(ctx, a) })
}

func refuses(ctx context.Context, a netip.AddrPort) bool {
	conn, err := (&net.Dialer{}).DialContext(ctx, "tcp", a.String())
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

// reachBy probes the addresses of a member from a node on the same LAN, preferably this one.
func (p *reachProber) reachBy(ctx context.Context, q *configReach, of *mesh.Node) (silent configReach, asked bool) {
	has := func(name string) bool {
		return slices.ContainsFunc(q.Addresses, func(a configAddress) bool { return a.Instance == name })
	}
	snap := p.last()
	if slices.ContainsFunc(snap.Instances, func(x ipc.InstanceStatus) bool { return has(x.Name) }) {
		return p.reach(ctx, q), true
	}
	ctx, cancel := context.WithTimeout(ctx, pollTime)
	defer cancel()
	for _, n := range p.members() { // the unreachable member may still be listed
		if n.UUID != of.UUID && slices.ContainsFunc(n.Digest.Instances, func(x mesh.Instance) bool { return has(x.Name) }) &&
			p.peers.call(ctx, &n, "/v1/config/reach", q, &silent) == nil {
			return silent, true
		}
	}
	return silent, false
}
