// Package meshpreflight serves `keepmesh preflight` in a running cluster. It has all members run the
// tests of package preflight at the same time, and adds those that need a daemon.
package meshpreflight

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/preflight"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/director/balance"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

const (
	preflightTime  = 2 * time.Second  // for which all nodes send and listen together
	peerLinkSilent = 10 * time.Second // after which a path of the peer link counts as silent
	// preflightProbeTime bounds the ARP probes of the members.
	preflightProbeTime = 5 * time.Second
	raftSilent         = 3 * cluster.RaftHeartbeat // after which Raft's leader counts as silent
)

// Cluster finds the mesh session. *cluster.Manager implements it.
type Cluster interface {
	// Member returns the running session, or nil. Unavailable then returns the reason.
	Member() *cluster.Member
	Unavailable() error
}

// Balancer is load balancing. *director.Service implements it.
type Balancer interface {
	IsRunning() bool
	Status(ctx context.Context) status.LVS
	InspectAgain(ctx context.Context) balance.Inspection
}

// Settings are the Service's dependencies besides the Host.
type Settings struct {
	Node     func() string // returns this node's name
	Cluster  Cluster
	LAN      *lan.Client
	Balancer Balancer
	// ProbeClouds returns the problems with the cloud providers, and what it could not verify.
	ProbeClouds func(ctx context.Context) (problems, unverified []string)
}

// Service serves `keepmesh preflight`. It has no state.
type Service struct {
	host host.Host
	set  Settings
}

// New returns a Service.
func New(h host.Host, set Settings) *Service { return &Service{host: h, set: set} }

// Subscriptions returns the Service's entry in the list of the control process.
func (s *Service) Subscriptions() host.Service {
	return host.Service{Name: "preflight", HandOver: host.Stateless, Routes: s.routes, NodeRoutes: s.nodeRoutes}
}

type preflightRequest struct {
	Run uint64 `json:"run"` // identifies the probes of this run
}

func (s *Service) routes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/preflight", func(w http.ResponseWriter, r *http.Request) {
		m := s.set.Cluster.Member()
		if m == nil {
			host.Refuse(w, http.StatusConflict, s.set.Cluster.Unavailable())
			return
		}
		host.Reply(w, s.onAllNodes(r.Context(), m))
	})
}

func (s *Service) nodeRoutes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/node/preflight", func(w http.ResponseWriter, r *http.Request) {
		var request preflightRequest
		if !host.ReadLenient(w, r, &request) {
			return
		}
		report, err := s.onThisNode(r.Context(), &request)
		host.Respond(w, report, http.StatusBadGateway, err)
	})
}

// onAllNodes makes all members probe at the same time, and compares their reports.
func (s *Service) onAllNodes(ctx context.Context, m *cluster.Member) preflight.Verdict {
	ctx, cancel := context.WithTimeout(ctx, 2*preflightTime+preflightProbeTime)
	defer cancel()
	request := preflightRequest{Run: uint64(time.Now().UnixNano())}
	var reports []preflight.Report
	var arrived []time.Time
	silent := map[string]string{}
	nodes := slices.DeleteFunc(host.WithoutReplaced(m.Gossip().View()).Nodes, func(n mesh.Node) bool { return n.Status == mesh.Left })
	for r, err := range host.AsCompleted(nodes, func(n mesh.Node) (r preflight.Report, err error) {
		if err = s.host.Call(ctx, n.Name, "/v1/node/preflight", request, &r); err != nil {
			r.Node = n.Name
		}
		return r, err
	}) {
		if err != nil {
			silent[r.Node] = err.Error()
			continue
		}
		reports, arrived = append(reports, r), append(arrived, time.Now())
	}
	for n := range reports { // advance each clock by the time since its report arrived
		reports[n].Clock = reports[n].Clock.Add(time.Since(arrived[n]))
	}
	slices.SortFunc(reports, func(a, b preflight.Report) int { return strings.Compare(a.Node, b.Node) })
	verdict := preflight.Judge(reports, silent, time.Now())
	now := host.StatusForDecision(context.WithoutCancel(ctx), s.host)
	if slices.ContainsFunc(reports, func(r preflight.Report) bool { return r.Director }) {
		addBalancerAlarms(&verdict, now.Alarms)
	}
	addUnicastAlarms(&verdict, now.Alarms)
	addUntestedNodes(&verdict, &now, cluster.SeedAlarms(m.Gossip().View(), time.Now()), uint16(m.Config().Port))
	for n := range now.Instances {
		if text := now.Instances[n].Unrouted; text != "" && !slices.Contains(verdict.Notes, text) {
			verdict.Notes = append(verdict.Notes, text)
		}
	}
	return verdict
}

// addUntestedNodes reports the nodes that were not found. That is a finding if no peer was tested, or
// if a seed rejects this node. Otherwise it is a note, since a node may not be set up yet. seeds are the
// alarms about the seeds that are not members.
func addUntestedNodes(v *preflight.Verdict, s *status.Status, seeds []status.Alarm, port uint16) {
	known := len(v.Reports) + len(v.Silent)
	var text string
	switch {
	case known <= 1:
		text = s.Node + " has found no other node, so no path was tested"
	case known < s.Quorum.Expected:
		text = fmt.Sprintf("only %d of %d nodes were found and tested", known, s.Quorum.Expected)
	default:
		return
	}
	causes := xslices.Map(seeds, func(a status.Alarm) string { return a.Text })
	if len(causes) == 0 {
		causes = []string{"start keepmesh on the other nodes with the same encrypt_key_file, and " + cluster.FirewallAdvice(port)}
	}
	text += "; " + strings.Join(causes, "; ")
	if known > 1 && !slices.ContainsFunc(seeds, func(a status.Alarm) bool { return a.Severity == status.Warning }) {
		v.Notes = append(v.Notes, text)
		return
	}
	v.Findings = append(v.Findings, preflight.Finding{From: s.Node, What: "members", Text: text})
}

// addBalancerAlarms adds what keeps virtual servers from working to the findings. That includes a
// duplicate IP, which is usually a real server that answers ARP.
func addBalancerAlarms(v *preflight.Verdict, alarms []status.Alarm) {
	for _, a := range alarms {
		isBalancerFault := a.Kind == status.OfBalancer && a.Cause != status.CauseRealServerDown
		isLacking := a.Cause == status.CauseVirtualServersDiffer && a.Severity != status.Advice
		if isBalancerFault || isLacking || a.Kind == status.OfStranger {
			v.Findings = append(v.Findings, preflight.Finding{From: a.Node, What: a.Kind, Text: a.Text})
		}
	}
}

// onThisNode runs this node's part of a preflight.
func (s *Service) onThisNode(ctx context.Context, request *preflightRequest) (preflight.Report, error) {
	out := preflight.Report{Node: s.set.Node()}
	snap, err := s.host.Snapshot(ctx)
	if err != nil {
		return out, err
	}
	m := s.set.Cluster.Member()
	if m == nil {
		return out, host.ErrNoMesh
	}
	probing, stop := context.WithTimeout(ctx, preflightProbeTime)
	defer stop()
	ctx, cancel := context.WithTimeout(ctx, preflightTime)
	defer cancel()
	view := host.WithoutReplaced(m.Gossip().View())
	view.Nodes = slices.DeleteFunc(view.Nodes, func(n mesh.Node) bool { return n.UUID == view.Self || n.Status == mesh.Left })
	lvs := s.set.Balancer.Status(ctx)
	var all sync.WaitGroup
	rules, ports := preflight.ReadRules(ctx), preflightPorts(&snap, view)
	all.Go(func() { out.Sent, out.Heard = preflight.Probe(ctx, s.set.Node(), request.Run, ports) })
	all.Go(func() {
		ctx, cancel := context.WithTimeout(probing, preflightTime) // reading the rules is slow on a busy machine
		defer cancel()
		out.Reached = host.Parallel(view.Nodes, func(n mesh.Node) preflight.Reached { return checkPaths(ctx, m, &n, &snap) })
	})
	var arp map[string]string
	probed := snap
	probed.Instances = slices.DeleteFunc(slices.Clone(snap.Instances), func(i ipc.InstanceStatus) bool { return i.Unasked })
	out.NoARP = !slices.ContainsFunc(probed.Instances, func(i ipc.InstanceStatus) bool { return len(i.OffLAN) < len(view.Nodes) })
	all.Go(func() { arp = lanmon.ProbeMembers(probing, s.set.LAN, &view, &probed) })
	var problems, unverified []string
	all.Go(func() { problems, unverified = s.set.ProbeClouds(probing) })
	all.Wait()
	for r := range xslices.Refs(out.Reached) {
		r.ARP = arp[r.Node]
	}
	rules.Again(ctx)
	out.Rules, out.Silences = preflight.InTheWay(rules, m.Config().Port, ports)
	for _, x := range snap.Probes {
		if x.Fault != "" {
			problems = append(problems, x.Fault)
		}
	}
	out.Silences, out.Lacks = append(out.Silences, problems...), append(KernelLacks(), unverified...)
	out.Agents = preflight.Agents(os.DirFS("/"))
	if s.set.Balancer.IsRunning() && lvs.Kernel != status.KernelOK {
		out.Lacks = append(out.Lacks, "its virtual servers are not balanced: "+lvs.Kernel)
	}
	inspection := s.set.Balancer.InspectAgain(probing)
	out.Director, out.Lacks = inspection.Director != nil, append(out.Lacks, inspection.Notes...)
	out.Clock = time.Now()
	return out, nil
}

// checkPaths tests the API port, gossip, Raft and the peer link to another node. The tests run in
// parallel, since each may take the whole time.
func checkPaths(ctx context.Context, m *cluster.Member, n *mesh.Node, snap *ipc.Snapshot) preflight.Reached {
	out := preflight.Reached{Node: n.Name}
	var all sync.WaitGroup
	all.Go(func() {
		addrs := host.APIAddrs(n)
		if m.SinglePath() {
			addrs = addrs[:1] // this node may have no route to the second network
		}
		for _, a := range addrs {
			if _, err := host.Get[status.Node](ctx, m.Transport(), a.String(), "/v1/node"); err != nil {
				out.TCP = "port " + strconv.Itoa(int(a.Port())) + ": " + host.StripURL(err).Error()
				if errors.Is(err, context.DeadlineExceeded) {
					out.TCP = "no reply from port " + strconv.Itoa(int(a.Port()))
				}
			}
		}
	})
	all.Go(func() {
		for m.Gossip().Ping(n) != nil { // by UDP
			if !clock.Wait(ctx, preflightTime/10) {
				out.Gossip = "no reply to a UDP ping (its status is " + string(n.Status) + ")"
				return
			}
		}
	})
	if s := m.Raft().Status(); s.LeaderUUID == n.UUID && s.LastContact > raftSilent {
		out.Raft = "no contact with the leader for " + s.LastContact.Round(time.Second).String()
	}
	sends := m.ExpectsPeerLinkFrom(n)
	for _, path := range snap.Paths {
		if sends && path.Node == n.Name && (path.HeardMS == nil || time.Duration(*path.HeardMS)*time.Millisecond > peerLinkSilent) {
			out.Wire = append(out.Wire, path.Local)
		}
	}
	all.Wait()
	return out
}
