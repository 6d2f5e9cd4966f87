package control

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/push/fencefacts"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// rehearsalTime is how long voters have to answer a ping. The vrrp process needs half a second to call one unreachable.
const rehearsalTime = 700 * time.Millisecond

// leasePaths implements push.Settings.LeasePaths.
func (p *process) leasePaths(ctx context.Context, m *cluster.Member, instances []fencedefault.Instance, pings bool) fencedefault.Member {
	out, err := fencefacts.Host(m.Addrs(), instances)
	snap := p.snapshots.Latest()
	if pings {
		snap = p.pingVoters(ctx, m, &out)
	}
	if err != nil {
		out.NotReady = "it cannot read its interfaces: " + err.Error()
	}
	view := m.View()
	out.Port = int(snap.WirePort)
	if working := workingBinds(&snap); out.OnlyPath == "" && len(working) == 1 {
		out.OnlyWorking = out.Own[working[0].WithZone("")]
	}
	only := cmp.Or(out.OnlyPath, out.OnlyWorking)
	out.OnLAN = heardOnLANs(&snap, cmp.Or(out.Ports[only], only))
	out.Gateways = firstHops(&view, &snap, func(*mesh.Node) bool { return true })
	return out
}

// pingVoters tests the peer link as a lease would. It returns the snapshot that has the result.
func (p *process) pingVoters(ctx context.Context, m *cluster.Member, out *fencedefault.Member) (snap ipc.Snapshot) {
	_, err := await(ctx, p, func(sent chan<- bool) {
		p.sendVRRP(&ipc.Message{SnapshotRequest: &ipc.SnapshotRequest{Seq: p.snapshots.NextSeq(), Rehearse: true}})
		sent <- true
	})
	if err == nil && clock.Wait(ctx, rehearsalTime) {
		snap, _ = p.freshSnapshot(ctx) // it stays empty after an error
	}
	view := m.View()
	out.Voters = len(snap.Rehearsed)
	if out.Voters == 0 {
		out.NotReady = "it has not reached the voters yet"
	}
	for _, v := range namedVoters(m.Raft().Status().Servers, &view, snap.Rehearsed) {
		// A reply may have crossed only a LAN, whose failure would then end all leases.
		isOnlyOnLAN := v.Node != m.Config().NodeName && !isHeardAtBind(&snap, v.Node)
		switch {
		case v.State == ipc.VoterUnreachable, v.State == ipc.VoterUnconfirmed, v.State == ipc.VoterVoting && isOnlyOnLAN:
			out.Unanswered = append(out.Unanswered, v.Node)
		case v.State != ipc.VoterVoting:
			out.NotReady = v.Node + " does not vote yet"
		}
	}
	slices.Sort(out.Unanswered)
	return snap
}

// pathSilence is how long a network counts as a path to a member after its last message. In a large cluster,
// idle members ping each other only every few seconds.
const pathSilence = 10 * time.Second

// isHeardAtBind reports whether a member has been heard lately at a bind address.
func isHeardAtBind(snap *ipc.Snapshot, member string) bool {
	return slices.ContainsFunc(snap.Paths, func(p ipc.WirePath) bool { return p.Node == member && isWorking(p) })
}

// workingBinds returns the bind addresses at which any member has been heard lately.
func workingBinds(snap *ipc.Snapshot) (binds []netip.Addr) {
	for _, p := range snap.Paths {
		if a, err := netip.ParseAddr(p.Local); err == nil && isWorking(p) && !slices.Contains(binds, a) {
			binds = append(binds, a)
		}
	}
	return binds
}

func isWorking(p ipc.WirePath) bool {
	return p.HeardMS != nil && *p.HeardMS < pathSilence.Milliseconds()
}

// heardOnLANs returns the members that have been heard lately on a LAN of instances, except on one physical port.
func heardOnLANs(snap *ipc.Snapshot, exceptPort string) (names []string) {
	for _, lan := range snap.LANs {
		if lan.Port != exceptPort && lan.HeardMS < pathSilence.Milliseconds() {
			names = append(names, lan.Node)
		}
	}
	return names
}

// firstHops returns the gateway of each path to the other members. Those with a direct path are left out.
func firstHops(view *mesh.View, snap *ipc.Snapshot, isWanted func(*mesh.Node) bool) map[string][]netip.Addr {
	byNode, onLAN := map[string][]netip.Addr{}, heardOnLANs(snap, "")
	for n := range xslices.Refs(view.Nodes) {
		if n.UUID == view.Self || slices.Contains(onLAN, n.Name) || !isWanted(n) {
			continue
		}
		if hops := fencefacts.FirstHops(host.PeerLinkAddrs(n)); hops != nil {
			byNode[n.Name] = hops
		}
	}
	return byNode
}
