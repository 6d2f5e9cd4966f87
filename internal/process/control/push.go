package control

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/vrids"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/director"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/track"
	"github.com/keepmesh/keepmesh/mesh"
)

// pushService rolls out the cluster's configuration, with the Pusher of each mesh session.
type pushService struct {
	p        *process
	author   func(r *http.Request, claimed string) string // see api.Server.Author
	lans     *lanService
	trackers *track.Service
	lvs      *director.Service
	clouds   push.Clouds
}

func (s *pushService) service() host.Service {
	return host.Service{
		Name: "configuration push", HandOver: host.Rebuilt, Report: s.report,
		Busy: host.BusyWith("a push (see `keepmesh config pending`) is in progress", s.inProgress), Pause: s.pause,
		MeshStarted: s.p.inMesh(func(m *meshSession) { m.pusher.Start() }), MemberAlive: s.memberAlive, VRRPReady: s.vrrpReady,
		Routes:     func(mux *http.ServeMux) { push.Routes(mux, s.pusher, s.author) },
		PeerRoutes: func(mux *http.ServeMux) { push.NodeRoutes(mux, s.pusher) },
	}
}

func (s *pushService) report(n *status.Node) {
	if m := s.p.mesh(); m != nil {
		n.Alarms = append(n.Alarms, m.pusher.EditAlarms()...)
		n.Alarms = append(n.Alarms, m.pusher.MissingLineNotes()...)
		active := s.p.active.Load()
		n.DefaultFence = m.pusher.DefaultFence()
		n.DefaultFence.HasUnnamed, n.DefaultFence.HasNamed = active.policies.HasUnnamed, active.policies.NamesQuorum
	}
}

func (s *pushService) memberAlive(n *mesh.Node) {
	m := s.p.session.Load()
	m.pusher.MemberAlive()
	time.AfterFunc(push.LearnSoon, func() { // by then it is known whether many more are joining
		if !m.IsLarge() {
			m.pusher.Learn(n)
		}
	})
}

func (s *pushService) vrrpReady(_ uint64, isNew bool) {
	if m := s.p.mesh(); isNew && m != nil {
		m.pusher.StandAgain()
	}
}

// pusher implements push.Find.
func (s *pushService) pusher() (*push.Pusher, error) {
	m := s.p.mesh()
	if m == nil {
		return nil, host.ErrNoMesh
	}
	return m.pusher, nil
}

func (s *pushService) newPusher(m *cluster.Member) *push.Pusher {
	// agreed returns mesh.conf with the cluster's fencing policy.
	agreed := func() *config.Mesh { return cmp.Or(s.p.active.Load().Mesh, m.LatestConfig()) }
	return push.New(hostAdapter{s.p}, push.Settings{
		Name: m.Config().NodeName, UUID: m.UUID(), DataDir: m.Config().DataDir, RunDir: s.p.runDir, Log: s.p.log,
		Store: m.Raft(), Nodes: m.Transport(), LAN: s.lans.client, Clouds: s.clouds,
		Gateways: s.p.defaultGateways, IsLinkDown: isLinkDown, Listen: vrids.Listen,
		View: m.View, HostAddresses: lan.OwnAddresses, HostRouting: lan.RoutingTo,
		Last: s.p.snapshots.Latest, UnicastAddrs: m.UnicastAddresses,
		Text: func() push.Text { return s.p.active.Load().Text }, Kept: s.p.endTrial,
		Advise: func(c *config.Config) []config.Problem {
			mesh := agreed()
			return slices.Concat(translate.SpeedAdvice(c, mesh), translate.ConnectionsAdvice(c, mesh), translate.KeepConnectionsAdvice(c, mesh),
				translate.SourceAdvice(c), translate.LeaseAdvice(c, mesh), translate.PoolAdvice(c, mesh), s.p.speedWarnings(m, c, mesh))
		},
		Leased: func(c *config.Config) map[netip.Addr]bool { return translate.LeasedAddresses(c, agreed()) },
		LeasePaths: func(ctx context.Context, instances []fencedefault.Instance, pings bool) fencedefault.Member {
			return s.p.leasePaths(ctx, m, instances, pings)
		},
		NotVoting: m.NotVoting, Peer: m.Peer, PeerIsDown: m.PeerIsDown,
		Risks: s.lvs.Risks, Failing: s.lvs.FailingChecks(), WithScripts: s.trackers.WithScripts, Explain: m.ExplainError, Pause: m.Throttle,
		Undecided: m.CannotWrite,
		Unconfirmed: func(on bool) {
			s.p.jobs <- func() { s.p.sendVRRP(&ipc.Message{ConfigUnconfirmed: &ipc.ConfigUnconfirmed{On: on}}) }
		},
		Stands: func(standing configstore.Standing) {
			s.p.jobs <- func() {
				m.SetStanding(ipc.ConfigStanding{
					Apart: standing == configstore.Apart, Behind: standing >= configstore.Behind, Outdated: standing == configstore.Outdated,
				})
			}
		},
	})
}

func (s *pushService) inProgress() bool {
	m := s.p.mesh()
	if m == nil {
		return false
	}
	head, _ := m.pusher.Head()
	return head.Push != nil
}

// pause is Pusher.Pause, also without a mesh.
func (s *pushService) pause() (resume func(), ok bool) {
	if m := s.p.mesh(); m != nil {
		return m.pusher.Pause()
	}
	return func() {}, true
}

// isLinkDown implements push.Settings.IsLinkDown.
func isLinkDown(dev string) bool {
	link, err := net.InterfaceByName(dev)
	return err != nil || link.Flags&net.FlagRunning == 0
}
