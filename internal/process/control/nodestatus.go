package control

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/alarms"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/snapshot"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/link"
)

func (p *process) statusRoutes(mux *http.ServeMux) {
	mux.HandleFunc("GET /v1/node", func(w http.ResponseWriter, r *http.Request) {
		timeout := snapshot.ReplyTimeout
		if r.URL.Query().Has("slow") { // see host.HasLongTimeouts
			timeout = slowReplyTimeout
		}
		report := p.nodeStatusWithin(r.Context(), timeout)
		if _, isMember := link.PeerFrom(r.Context()); !isMember && !host.MaySeeSecrets(r.Context()) {
			report = diagnose.WithoutCheckOutput(report)
		}
		host.ReplyCompact(w, http.StatusOK, report)
	})
}

// nodeStatus returns this node's own report. If the vrrp process does not reply in time, the report
// has its last snapshot and that snapshot's time.
func (p *process) nodeStatus(ctx context.Context) status.Node {
	return p.nodeStatusWithin(ctx, snapshot.ReplyTimeout)
}

// slowReplyTimeout is how long the local vrrp process may take for the cluster's status and for
// metrics. It may be late on a busy machine, and no other node knows more about it.
const slowReplyTimeout = time.Second

func (p *process) nodeStatusWithin(ctx context.Context, timeout time.Duration) status.Node {
	snap, fresh := p.recentSnapshot(ctx, timeout)
	return p.reportOf(&snap, fresh)
}

// reportOf returns this node's report with the given snapshot.
func (p *process) reportOf(snap *ipc.Snapshot, fresh bool) status.Node {
	m := p.mesh()
	var view mesh.View
	if m != nil {
		view = m.Gossip().View()
		p.alarms.ForgetResolved(view)
	}
	n := status.Node{
		Name: p.node(), AsOf: snap.At, Live: true, Instances: p.snapshots.Instances(snap), Groups: snap.Groups,
		VRRPSilent: !fresh, LateTimers: snap.LateTimers, WireError: snap.WireError,
		Refused: snap.Refused, RefusedAt: snap.RefusedAt, Paths: snap.Paths, Probes: snap.Probes,
		Config: p.configStatus(), Alarms: p.alarms.List(time.Now()), Release: p.version,
	}
	if snap.GateError != "" {
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfGate, snap.GateError))
	} else if snap.GateRefused != "" {
		// keepalived has no gate either, so this is only advice.
		n.Alarms = append(n.Alarms, status.NewAlarm(status.OfGate, snap.GateRefused).As(status.Advice))
	}
	for _, x := range snap.Probes {
		if x.Fault != "" {
			n.Alarms = append(n.Alarms, status.NewAlarm(status.OfProbe, x.Fault))
		}
	}
	n.Alarms = slices.Concat(n.Alarms, p.defectAlarms(snap), slowVoterAlarms(snap, &view), alarms.RunDir(p.runDir), alarms.NeighbourTables(), alarms.ConntrackTable(os.DirFS("/proc")))
	n.Alarms = append(n.Alarms, alarms.SuspendedBFD(snap.BFD)...)
	n.Flaws, n.StrictGateways = p.flaws(), p.strictGateways()
	n.StartupDelayMS = snap.StartupDelayMS
	n.Clock = time.Now()
	n.Ordinary = snap.Ordinary
	n.Networks = networksOf(snap)
	if m != nil {
		n.UUID = host.PlainID(m.UUID())
		n.KeyIDs = m.KeyIDs()
		servers := m.Raft().Status().Servers
		n.Voters = namedVoters(servers, &view, snap.VoterStates)
		n.Gateways = m.gateways.toPeers(&view, snap, n.Name, n.Voters)
		view.Seeds = withoutSilentMembers(view.Seeds, servers)
		isComplete := len(servers) == 1 && (m.Config().BootstrapExpect == 1 || m.IsSoleSurvivor())
		n.Alarms = append(n.Alarms, cluster.StatusSeedAlarms(view, len(servers) > 0, isComplete, time.Now())...)
		n.Alarms = append(n.Alarms, m.Alarms()...)
	}
	p.reportServices(&n)
	n.Alarms = withoutRefusalOfEdit(n.Alarms)
	return n
}

// withoutRefusalOfEdit drops the alarm about a refused reload if it only repeats the alarm about the edit.
func withoutRefusalOfEdit(list []status.Alarm) []status.Alarm {
	at := slices.IndexFunc(list, func(a status.Alarm) bool { return a.Kind == status.OfEdit })
	if at < 0 {
		return list
	}
	repeated := refusedText + list[at].Text + reloadAdvice
	return slices.DeleteFunc(list, func(a status.Alarm) bool { return a.Kind == status.OfReload && a.Text == repeated })
}

// withoutSilentMembers drops the unreachable seeds that are members. Those have an alarm as members.
func withoutSilentMembers(seeds []mesh.SeedStatus, servers []consensus.Server) []mesh.SeedStatus {
	hostOf := func(address string) string {
		name, _, err := net.SplitHostPort(address)
		return phrase.Either(err == nil, name, strings.Trim(address, "[]"))
	}
	return slices.DeleteFunc(slices.Clone(seeds), func(seed mesh.SeedStatus) bool {
		name := hostOf(seed.Seed)
		return seed.Unreachable && slices.ContainsFunc(servers, func(s consensus.Server) bool {
			return hostOf(s.Addr) == name || s.Name == name || strings.HasPrefix(name, s.Name+".") && net.ParseIP(name) == nil
		})
	})
}

// namedVoters adds the names to voters that the vrrp process knows by UUID. Gossip may have
// forgotten one that is down.
func namedVoters(servers []consensus.Server, view *mesh.View, voters []ipc.VoterState) []ipc.VoterState {
	if len(voters) == 0 {
		return nil
	}
	names := map[string]string{}
	for _, s := range servers {
		names[host.PlainID(s.UUID)] = s.Name
	}
	for n := range xslices.Refs(view.Nodes) {
		names[host.PlainID(n.UUID)] = n.Name
	}
	return xslices.Map(voters, func(v ipc.VoterState) ipc.VoterState {
		v.Node = cmp.Or(names[v.UUID], v.UUID)
		return v
	})
}

// networksOf returns the addresses with their prefix lengths for each interface that has instances.
// A virtual interface also gets those of the interface with the instance's source address.
func networksOf(snap *ipc.Snapshot) map[string][]string {
	addrs := make(map[string][]string, len(snap.Links))
	for _, l := range snap.Links {
		addrs[l.Name] = l.Addrs
	}
	out := map[string][]string{}
	for i := range xslices.Refs(snap.Instances) {
		if _, done := out[i.Interface]; done {
			continue
		}
		own, known := addrs[i.Interface]
		if source := i.SourceAddr(); source.IsValid() {
			if dev := lan.Carrier(snap, i, source); dev != i.Interface {
				own = slices.Concat(own, addrs[dev])
			}
		}
		if known || len(own) > 0 {
			out[i.Interface] = own
		}
	}
	return out
}

// latencyStep is the precision of a reported latency, so that nodes at the same distance from a
// voter raise the same alarm.
const latencyStep = 50 * time.Millisecond

// slowVoterAlarms reports the voters whose latency delays takeovers. That is only advice, since a
// witness at another site is worth the time.
func slowVoterAlarms(s *ipc.Snapshot, view *mesh.View) (out []status.Alarm) {
	for _, v := range s.Far {
		// Replies that were queued during an outage look slow too, but gossip's probes do not.
		isNear := func(n mesh.Node) bool { return n.Name == v.Node && n.RTT > 0 && n.RTT < latencyStep/10 }
		if slices.ContainsFunc(view.Nodes, isNear) {
			continue
		}
		latency := (time.Duration(v.MS)*time.Millisecond + latencyStep/2).Truncate(latencyStep)
		out = append(out, status.NewAlarm(status.OfMesh,
			fmt.Sprintf("%s takes %v to reply; under fencing_policy quorum, a failover that needs its vote takes that much longer", v.Node, latency)).
			Because(status.CauseSlowVoter).
			As(status.Advice))
	}
	return out
}
