package control

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// rehearsalTime is how long voters have to answer a ping. The vrrp process needs half a second to call one unreachable.
const rehearsalTime = 700 * time.Millisecond

// pingVoters implements push.Settings.PingVoters.
func (p *process) pingVoters(ctx context.Context, m *cluster.Member, out *fencedefault.Member) {
	_, err := await(ctx, p, func(sent chan<- bool) {
		p.sendVRRP(&ipc.Message{SnapshotRequest: &ipc.SnapshotRequest{Seq: p.snapshots.NextSeq(), Rehearse: true}})
		sent <- true
	})
	var snap ipc.Snapshot
	if err == nil && clock.Wait(ctx, rehearsalTime) {
		snap, _ = p.freshSnapshot(ctx) // it stays empty after an error
	}
	view := m.View()
	out.Voters, out.Port = len(snap.Rehearsed), int(snap.WirePort)
	if out.Voters == 0 {
		out.NotReady = "it has not reached the voters yet"
	}
	for _, v := range namedVoters(m.Raft().Status().Servers, &view, snap.Rehearsed) {
		switch v.State {
		case ipc.VoterVoting:
		case ipc.VoterUnreachable, ipc.VoterUnconfirmed:
			out.Unanswered = append(out.Unanswered, v.Node)
		default:
			out.NotReady = v.Node + " does not vote yet"
		}
	}
	slices.Sort(out.Unanswered)
}

// leasePaths implements push.Settings.Paths.
func leasePaths(m *cluster.Member) (only string, gateways map[string][]netip.Addr) {
	if m.SinglePath() {
		only = interfaceWith(m.Addr())
	}
	view := m.View()
	gateways = map[string][]netip.Addr{}
	for n := range xslices.Refs(view.Nodes) {
		if hops := xslices.Map(host.PeerLinkAddrs(n), gatewayTo); n.UUID != view.Self && !slices.Contains(hops, netip.Addr{}) {
			gateways[n.Name] = hops
		}
	}
	return only, gateways
}

// interfaceWith returns the name of the interface that has an address, or "".
func interfaceWith(address netip.Addr) string {
	interfaces, _ := net.Interfaces()
	for _, dev := range interfaces {
		addrs, _ := dev.Addrs()
		if slices.ContainsFunc(lan.Prefixes(addrs), func(p netip.Prefix) bool { return p.Addr() == address.WithZone("") }) {
			return dev.Name
		}
	}
	return ""
}
