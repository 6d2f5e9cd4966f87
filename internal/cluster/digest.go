package cluster

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// PublishState gossips this node's instances. node has the node-wide fields that other services
// own; the peer link's are filled in here. unreachable returns mesh.Instance.Vain, and pool
// mesh.Instance.Pool. Only the loop may call it.
func (m *Member) PublishState(s *ipc.Snapshot, node mesh.Wire, unreachable func(*ipc.InstanceStatus) uint64, pool func(*ipc.InstanceStatus) mesh.Pool) {
	binds := m.peerLinkBinds()
	d := mesh.Digest{Wire: node}
	d.Wire.Boot = m.peerLinkBoot()
	d.Wire.Port = binds[0].Port()
	d.Wire.More = xslices.Map(binds[1:], netip.AddrPort.Addr)
	d.Wire.SaysAH = true
	failures := s.Failures()
	previous := m.since
	m.since = make(map[string]time.Time, len(s.Instances))
	for i := range xslices.Refs(s.Instances) {
		key := fmt.Sprint(i.Family, i.Name)
		m.since[key] = withoutJitter(previous[key], i.Since)
		master := i.MasterAddr()
		source := i.SourceAddr()
		d.Instances = append(d.Instances, mesh.Instance{
			Name: i.Name, Family: i.Family, VRID: i.VRID, Interface: i.Interface, State: i.State, Priority: i.Priority,
			Effective: i.Effective, Owner: master, Source: source, Since: m.since[key], Verdict: i.Verdict, Reason: i.Reason, VIPs: i.VIPs,
			AH: i.Protocol == packet.ProtocolAH, Vain: unreachable(i), Speed: i.Speed, Pool: pool(i), CheckFails: i.HasFailingWeight(),
			Leased: i.Policy == config.PolicyQuorum, Failures: host.FailuresOf(failures[i.Name]),
		})
	}
	m.publishUnicastAddresses(s)
	if err := m.mesh.Publish(d); err != nil {
		m.log.Warn("cannot publish this node's state", logalarm.Raise(), "err", err)
	}
}

// withoutJitter returns previous if now is nearly the same. The start of a state is recomputed from
// an age with two clock readings, and each microsecond of difference would be gossiped to the whole
// mesh.
func withoutJitter(previous, now time.Time) time.Time {
	if now.Sub(previous).Abs() < 50*time.Millisecond {
		return previous
	}
	return now
}
