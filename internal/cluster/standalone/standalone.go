// Package standalone lets a node hold addresses without a majority. It records a waiver and reloads,
// which puts every instance under the policy availability. The node stays a member and a voter.
// Package waiver decides when the mode resumes and ends.
package standalone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

const (
	// voterReplyTime covers the wait for the next round of pings, and the time after which a silent voter
	// is unreachable.
	voterReplyTime = 2 * time.Second
	// standaloneSettleTime is how long a request waits for the addresses to be taken or released.
	standaloneSettleTime = 6 * time.Second
)

// Process is what the package needs from the control process. Any goroutine may call it.
type Process interface {
	// Snapshot, Reload, Event and Alarm are those of host.Host.
	Snapshot(ctx context.Context) (ipc.Snapshot, error)
	Reload(ctx context.Context) (host.Reloaded, error)
	Event(code reasoncode.Code, instance, text string)
	Alarm(name string, a *status.Alarm)
	// LastSnapshot returns what the vrrp process reported last.
	LastSnapshot() ipc.Snapshot
}

// Cluster stores the waiver, and knows the members. *cluster.Manager implements it.
type Cluster interface {
	IsDamaged() bool
	RecordWaiver(runDir string, w cluster.Waiver, details configstore.WaiverDetails) (isDurable bool, err error)
	ServerAddresses() []netip.Addr
}

// Prober sends ARP and neighbour discovery probes. *lan.Client implements it.
type Prober interface {
	Probe(ctx context.Context, r lan.Request) (lan.Record, error)
	Support(l lan.LAN) lan.Support
}

// Settings are the Service's other dependencies. Any goroutine may call the functions.
type Settings struct {
	Log       *slog.Logger
	Node      func() string // returns this node's name
	Cluster   Cluster
	LAN       Prober
	ReportLAN func(*status.Node)               // adds the duplicate IPs that the LAN scan has found
	Cloud     func(instance string) *ipc.Cloud // returns nil without cloud_address
}

// Service carries out `keepmesh cluster standalone`, and resumes and ends the mode.
type Service struct {
	ctx     context.Context // ends with the process
	proc    Process
	set     Settings
	active  atomic.Pointer[activeConfig]
	applied wakeup.Bell    // rings for each new configuration
	changes sync.Mutex     // serialises the changes of the mode, and guards watched
	watched *watchedWaiver // nil until the first poll of a waiver
}

// activeConfig is the Service's part of the active configuration. Each poll and each command loads it once.
type activeConfig struct {
	mesh   *config.Mesh // nil without a cluster
	store  configstore.FenceStore
	leased map[string]bool // the instances that need a lease outside the mode
}

// New returns a Service that runs until ctx ends.
func New(ctx context.Context, proc Process, set Settings) *Service {
	return &Service{ctx: ctx, proc: proc, set: set, applied: wakeup.New()}
}

// Subscriptions returns the Service's entry in the list of the control process.
func (s *Service) Subscriptions() host.Service {
	return host.Service{Name: "standalone", HandOver: host.Rebuilt, Run: s.watch, Apply: s.apply, Routes: s.routes}
}

func (s *Service) routes(mux *http.ServeMux) {
	mux.HandleFunc("POST /v1/cluster/standalone", func(w http.ResponseWriter, r *http.Request) {
		q := host.QueryOf(r)
		confirmed, force := q.Flag("confirmed"), q.Flag("force")
		if q.Refused(w) {
			return
		}
		out, err := s.begin(r.Context(), confirmed, force)
		host.Respond(w, out, phrase.Either(errors.Is(err, client.ErrUnconfirmed), http.StatusPreconditionRequired, http.StatusConflict), err)
	})
	mux.HandleFunc("DELETE /v1/cluster/standalone", func(w http.ResponseWriter, r *http.Request) {
		out, err := s.turnOff(r.Context())
		host.Respond(w, out, http.StatusConflict, err)
	})
}

func (s *Service) apply(o *host.Offer) {
	c := &activeConfig{mesh: o.Config.Mesh, store: configstore.FenceStore{MeshFile: o.Config.MeshFile, RunDir: o.Config.RunDir}, leased: map[string]bool{}}
	for h := range xslices.Refs(o.Config.Hooks) {
		if h.Leased && h.Kind == string(ipc.Instance) {
			c.leased[h.Name] = true
		}
	}
	s.active.Store(c)
	defer s.applied.Ring()
	if !cluster.IsWaivedUntilMajority(c.mesh) {
		s.proc.Alarm("standalone", nil)
		return
	}
	text := "standalone mode is on, so its addresses are not fenced and two holders are possible. " +
		"The mode ends when a majority of the voters has been back for " + waiver.SteadyTime.String() + ", or with `keepmesh cluster standalone --off`"
	s.proc.Alarm("standalone", new(status.NewAlarm(status.OfMesh, text).Because(status.CauseStandalone).As(status.Critical)))
}

// announce writes a change of the mode to the log and the events.
func (s *Service) announce(code reasoncode.Code, text string) {
	s.set.Log.Warn(text)
	s.proc.Event(code, "", text)
}

func voterStates(snap *ipc.Snapshot) []lease.VoterState {
	return xslices.Map(snap.VoterStates, func(v ipc.VoterState) lease.VoterState { return lease.VoterState(v.State) })
}

// begin carries out `keepmesh cluster standalone`.
func (s *Service) begin(ctx context.Context, confirmed, force bool) (out client.StandaloneState, err error) {
	s.changes.Lock()
	defer s.changes.Unlock()
	until := cluster.UntilRepair
	var details configstore.WaiverDetails
	c := s.active.Load()
	switch {
	case c.mesh == nil:
		return out, host.ErrNoMesh
	case cluster.IsWaivedUntilMajority(c.mesh):
		out.UntilMajority, out.Unchanged = true, true
		s.settle(ctx, &out, nil)
		return out, nil
	case !s.set.Cluster.IsDamaged():
		until, out.UntilMajority = cluster.UntilMajority, true
		found, err := s.check(ctx, c, confirmed, force)
		if err != nil {
			return out, err
		}
		out.Warnings, details = found.warnings(), activeWaiver(found.holders)
	}
	s.watched = nil
	warnings, err := s.change(ctx, c, until, details)
	if err != nil {
		return out, err
	}
	s.announce(reasoncode.StandaloneAllowed, "standalone mode has begun, because an operator allowed this node to hold addresses without a majority")
	out.Warnings = append(out.Warnings, warnings...)
	if out.UntilMajority {
		s.settle(ctx, &out, func(i ipc.InstanceStatus) bool { return i.IsBackup() })
	}
	return out, nil
}

// activeWaiver returns the record of a mode that is active now.
func activeWaiver(overridden []string) configstore.WaiverDetails {
	return configstore.WaiverDetails{Boot: clock.Now().Boot, Overridden: strings.Join(overridden, " ")}
}

// check returns an error unless the node needs a majority, has none, and finds no other holder. With force
// it returns the holders instead.
func (s *Service) check(ctx context.Context, c *activeConfig, confirmed, force bool) (*search, error) {
	unconfirmed := fmt.Errorf("%w; add confirmed=true to accept it", client.ErrUnconfirmed)
	snap, err := s.proc.Snapshot(ctx)
	// Each snapshot pings the voters, whose states may be a second old.
	for end := time.Now().Add(voterReplyTime); err == nil && hasMajority(&snap) && time.Now().Before(end) && clock.Wait(ctx, waiver.PollInterval/2); {
		snap, err = s.proc.Snapshot(ctx)
	}
	switch {
	case err != nil:
		return nil, err
	case !slices.ContainsFunc(snap.Instances, needsLease):
		return nil, fmt.Errorf("%s has no instance under fencing_policy quorum, so it needs no majority to serve; see `keepmesh status`", s.set.Node())
	case hasMajority(&snap):
		return nil, fmt.Errorf("%s reaches a majority of the voters, so it does not need standalone mode; see `keepmesh status`", s.set.Node())
	case cluster.WasRemoved(c.mesh.DataDir):
		return nil, fmt.Errorf("%s was removed from its cluster, so it cannot serve the cluster's addresses; see `keepmesh status`", s.set.Node())
	case force && !confirmed:
		return nil, unconfirmed
	}
	found, err := s.findHolders(ctx, c, &snap, force)
	switch {
	case err != nil:
		return nil, err
	case len(found.holders) > 0 && !force:
		return nil, errors.New(found.first + "; stop that host, or add --force to accept two holders")
	case !confirmed:
		return nil, unconfirmed
	}
	return found, nil
}

// hasMajority reports whether a majority of the voters votes, or will in a few seconds.
func hasMajority(snap *ipc.Snapshot) bool {
	return lease.IsMajority(voterStates(snap), lease.Voting, lease.Starting)
}

func needsLease(i ipc.InstanceStatus) bool { return i.Policy == config.PolicyQuorum }

// turnOff carries out `keepmesh cluster standalone --off`.
func (s *Service) turnOff(ctx context.Context) (out client.StandaloneState, err error) {
	s.changes.Lock()
	defer s.changes.Unlock()
	c := s.active.Load()
	cfg := c.mesh
	switch {
	case cfg == nil:
		return out, host.ErrNoMesh
	case cfg.Standalone && !cluster.IsWaivedUntilMajority(cfg) && !cluster.IsWaivedUntilRepair(cfg):
		return out, errors.New("on_mesh_loss hold keeps this node in standalone mode while its mesh.conf or key is unusable; fix the file")
	}
	// A request that has been recorded but not applied is withdrawn too.
	if !cfg.Standalone && c.recorded() == nil {
		out.Unchanged = true
		_, err := s.record(c, cluster.NotWaived, configstore.WaiverDetails{})
		return out, err
	}
	if out.Warnings, err = s.change(ctx, c, cluster.NotWaived, configstore.WaiverDetails{}); err != nil {
		return out, err
	}
	s.announce(reasoncode.StandaloneEnded, "an operator ended standalone mode")
	s.settle(ctx, &out, func(i ipc.InstanceStatus) bool { return needsLease(i) && i.IsMaster() && i.Epoch == 0 })
	return out, nil
}

// recorded returns the waiver that lasts until a majority is back, or nil.
func (c *activeConfig) recorded() *configstore.WaiverDetails {
	if c.mesh != nil {
		if f := c.store.Read(); f != nil && f.WaivedUntilMajority {
			return &f.Waiver
		}
	}
	return nil
}

func (s *Service) record(c *activeConfig, w cluster.Waiver, details configstore.WaiverDetails) (isDurable bool, err error) {
	return s.set.Cluster.RecordWaiver(c.store.RunDir, w, details)
}

// change records a waiver and activates it.
func (s *Service) change(ctx context.Context, c *activeConfig, w cluster.Waiver, details configstore.WaiverDetails) (warnings []string, err error) {
	isDurable, err := s.record(c, w, details)
	if err != nil {
		return nil, err
	}
	if !isDurable {
		warnings = append(warnings, "the directory of mesh.conf is not writable, so a reboot may undo this change")
	}
	// A reload may have changed the mode since c was loaded.
	if now := s.active.Load().mesh; now == nil || now.Standalone == (w != cluster.NotWaived) {
		return warnings, nil // a reload that does not change the mode would apply an edited file
	}
	ctx, cancel := context.WithTimeout(ctx, host.ReloadTimeout)
	defer cancel()
	result, err := s.proc.Reload(ctx)
	if err == nil && result.Refused != "" {
		err = errors.New(result.Refused)
	}
	if err != nil {
		return nil, fmt.Errorf("the request is recorded but not active (%w); fix that, and run `keepmesh reload`", err)
	}
	return warnings, nil
}

// settle waits until no instance is pending, or for standaloneSettleTime, and reports which ones this node
// holds. isPending may be nil.
func (s *Service) settle(ctx context.Context, out *client.StandaloneState, isPending func(ipc.InstanceStatus) bool) {
	ctx, cancel := context.WithTimeout(ctx, standaloneSettleTime)
	defer cancel()
	for {
		snap, err := s.proc.Snapshot(ctx)
		if err != nil || isPending == nil || !slices.ContainsFunc(snap.Instances, isPending) || !clock.Wait(ctx, waiver.PollInterval/5) {
			break
		}
	}
	for i := range xslices.Refs(s.proc.LastSnapshot().Instances) {
		if i.IsMaster() {
			out.Held = append(out.Held, i.Name)
		} else {
			out.NotHeld = append(out.NotHeld, i.Name)
		}
	}
}
