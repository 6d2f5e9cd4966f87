package control

import (
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// lanService sends the probes on the LAN, and runs the scans and MTU probes of a mesh session.
type lanService struct {
	p             *process
	client        *lan.Client
	unusablePorts []string // already reported as not carrying probes
}

func newLAN(p *process) *lanService {
	s := &lanService{p: p}
	s.client = lan.NewClient(lan.OpenSocket, p.snapshots.Latest, s.supportChanged)
	return s
}

func (s *lanService) service() host.Service {
	return host.Service{
		Name: host.LANService, HandOver: host.Rebuilt,
		MeshStarted: s.p.inMesh(func(m *meshSession) {
			go m.mtu.Run(m.Context())
			go m.scanner.ProbeSilentHosts(m.Context(), m.View)
			m.scanner.Run(m.Context())
		}),
		StateChanged: host.OnTransition(s.transition), VRRPReady: s.vrrpReady, Report: s.report, Snapshot: s.snapshot,
	}
}

func (s *lanService) snapshot(snap *ipc.Snapshot) {
	var overrides host.OverrideFunc
	if m := s.p.mesh(); m != nil {
		overrides = m.scanner.Overrides(snap)
	}
	s.p.overrides.set(host.Port, overrides)
}

// isShared implements operator.Settings.IsShared.
func (s *lanService) isShared(on lan.LAN) bool {
	m := s.p.mesh()
	return m != nil && m.scanner.IsShared(on)
}

func (s *lanService) transition(state *ipc.State) {
	if m := s.p.mesh(); m != nil {
		m.scanner.StateChanged(state)
	}
}

func (s *lanService) vrrpReady(_ uint64, isNew bool) {
	if !isNew {
		return
	}
	for on, support := range s.client.Supports() {
		s.sendSupport(on, support)
	}
}

func (s *lanService) report(n *status.Node) {
	if m := s.p.mesh(); m != nil {
		m.scanner.Report(n, time.Now())
		m.scanner.ReportDeadPorts(n)
		n.Alarms = append(n.Alarms, m.mtu.Alarms()...)
		return
	}
	// Without a mesh nothing scans the LAN, so only the hosts that have claimed an address are known.
	for _, d := range s.p.snapshots.Latest().Duplicates {
		n.Strangers = append(n.Strangers, status.Stranger{Address: d.Address.String(), MAC: d.MAC, Instance: d.Instance, First: d.First, Last: d.Last})
	}
}

// supportChanged handles a new result about which probes a LAN carries.
func (s *lanService) supportChanged(on lan.LAN, support lan.Support) {
	if m := s.p.mesh(); m != nil && support.Unusable() {
		m.scanner.ForgetLAN(on)
	}
	job := func() {
		s.sendSupport(on, s.client.Support(on))
		snap := s.p.snapshots.Latest()
		link := lan.Link(&snap, on.Dev)
		if port := lan.PortOf(&link); support.Unusable() && !slices.Contains(s.unusablePorts, port) {
			s.unusablePorts = append(s.unusablePorts, port)
			text := unusableText(on, support)
			s.p.log.Info(text)
			s.p.event(reasoncode.ProbesUnusable, "", text)
		}
	}
	select {
	case s.p.jobs <- job:
	case <-s.p.ctx.Done():
	}
}

func unusableText(on lan.LAN, support lan.Support) string {
	cause := "The network drops ARP probes from 0.0.0.0"
	if support == lan.AllDropped {
		cause = "No ARP or neighbour discovery probe gets a reply"
	}
	return fmt.Sprintf("%s on %s, although the LAN works. Continuing as with lan_probe off, so duplicate IPs and unreachable addresses are not detected there.", cause, on.Dev)
}

// sendSupport passes the Support of a LAN to the vrrp process. It runs on the loop.
func (s *lanService) sendSupport(on lan.LAN, support lan.Support) {
	s.p.sendVRRP(&ipc.Message{Probing: &ipc.Probing{Dev: on.Dev, Six: on.Six, ZeroDropped: support == lan.ZeroDropped, AllDropped: support == lan.AllDropped}})
}
