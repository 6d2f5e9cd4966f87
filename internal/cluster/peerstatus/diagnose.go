package peerstatus

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/lan/hostprobe"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// diagnosis says which parts of a silent member still respond.
type diagnosis struct {
	signs status.Signs
	gone  bool // the host is on a common LAN and shows no sign of life at all
	pings *pingBurst
}

// diagnose probes a silent member. It sends no ARP itself, but uses the background probes that start
// when gossip loses the member.
func (c *Collector) diagnose(ctx context.Context, n *mesh.Node, timeout time.Duration) diagnosis {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), timeout)
	defer cancel()
	d := diagnosis{pings: c.ping(n)}
	signs := &d.signs
	signs.Address, signs.Port = n.Addr.String(), hostprobe.Port(ctx, host.APIAddrs(n))
	snap := c.LastSnapshot()
	signs.DownLink = downLink(&snap, n.Addr.Addr())
	view := c.Gossip.View()
	if self, found := view.Find(view.Self); found && signs.DownLink == "" { // the member may be behind a router
		signs.DownLink = downLink(&snap, self.Addr.Addr())
	}
	dev, source := lanmon.HostLAN(&snap, n)
	if !source.IsValid() {
		return d
	}
	if signs.Port.Nothing() {
		<-ctx.Done() // a connection is rejected before the pings return
	}
	if count := int(d.pings.replies.Load()); count > 0 {
		signs.LAN, signs.Lossy = status.Answers, signs.Port.Nothing() && lanmon.IsLossy(count, lanmon.LossSample)
		return d
	}
	signs.LAN, signs.Lossy = c.HostSign(n)
	onlyRepliesOnLAN := signs.LAN == status.Answers && signs.Port == status.Silent
	if onlyRepliesOnLAN && lan.OnLink(&snap, dev, n.Addr.Addr()) && !lanmon.IsResolved(c.Log, dev, n.Addr.Addr()) {
		signs.LAN = status.Unresolved
	}
	d.gone = signs.Port.Nothing() && (signs.LAN == status.Silent || signs.LAN == status.Unasked)
	return d
}

// fullDiagnosis is how long the probes of a silent member may take.
const fullDiagnosis = 2 * hostprobe.ReplyTimeout

// shortDiagnosis replaces fullDiagnosis for a member that gossip has not heard recently either, so
// that the probes only have to confirm its silence. The time for which the request has already waited
// counts.
func shortDiagnosis(waited, rtt time.Duration) time.Duration {
	const shortest = hostprobe.MinSilence + 10*time.Millisecond // leaves time to start a probe
	return min(max(hostprobe.ReplyTimeout-waited, shortest)+rtt, fullDiagnosis)
}

// downLink returns this host's interface on the subnet of an address if that interface is down.
func downLink(snap *ipc.Snapshot, a netip.Addr) (name string) {
	for _, l := range snap.Links {
		if !lan.OnLink(snap, l.Name, a) {
			continue
		}
		if l.Up {
			return ""
		}
		name = l.Name
	}
	return name
}

// AllSilent reports whether no other member's host is reachable. A member that replied to gossip
// within the time recent counts as reachable without a probe.
func (c *Collector) AllSilent(ctx context.Context, recent time.Duration) bool {
	view := c.Gossip.View()
	others := host.Others(&view)
	if len(others) == 0 {
		return true
	}
	since := func(n *mesh.Node) time.Duration {
		if n.Status != mesh.Alive || n.Contact < 0 {
			return time.Hour
		}
		return n.Contact
	}
	slices.SortFunc(others, func(a, b mesh.Node) int { return cmp.Compare(since(&a), since(&b)) })
	if since(&others[0]) < recent {
		return false
	}
	var addrs []netip.AddrPort
	for n := range others[:min(len(others), host.MaxFanOut)] {
		addrs = append(addrs, host.APIAddrs(&others[n])...)
	}
	return hostprobe.IsSilent(ctx, addrs, hostprobe.QuickWait+maxRTT(&view))
}
