// Package standalone lets a node hold addresses without a majority. It records a waiver and reloads,
// which puts every instance under the policy availability. The node stays a member and a voter.
//
//	no majority ──▶ command ──▶ standalone ──▶ a majority votes, or --off ──▶ holders claim their leases
package standalone

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/control/cluster"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/bell"
	"github.com/keepmesh/keepmesh/internal/phrase"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/lease"
)

const (
	standalonePoll  = 500 * time.Millisecond // between two checks for a majority
	standaloneRetry = 10 * time.Second       // after the mode could not be ended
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

// Waivers stores the waiver. *cluster.Manager implements it.
type Waivers interface {
	IsDamaged() bool
	RecordWaiver(runDir string, w cluster.Waiver) (isDurable bool, err error)
}

// Settings are the Service's other dependencies. Any goroutine may call the functions.
type Settings struct {
	Log     *slog.Logger
	Node    func() string       // returns this node's name
	RunDir  func() string       // valid once the API has started
	Mesh    func() *config.Mesh // returns the active mesh.conf, or nil
	Waivers Waivers
	LAN     *lan.Client
}

// Service carries out `keepmesh cluster standalone`, and ends the mode when a majority is back.
type Service struct {
	ctx     context.Context // ends with the process
	proc    Process
	set     Settings
	applied bell.Bell  // rings for each new configuration
	changes sync.Mutex // serialises the changes of the mode
}

// New returns a Service that runs until ctx ends.
func New(ctx context.Context, proc Process, set Settings) *Service {
	return &Service{ctx: ctx, proc: proc, set: set, applied: bell.New()}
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
	if !cluster.IsWaivedUntilMajority(o.Config.Mesh) {
		s.proc.Alarm("standalone", nil)
		return
	}
	text := "standalone mode is on, so its addresses are not fenced and two holders are possible. " +
		"The mode ends when a majority of the voters is back, or with `keepmesh cluster standalone --off`"
	s.proc.Alarm("standalone", new(status.NewAlarm(status.OfMesh, text).Because(status.CauseStandalone).As(status.Critical)))
	s.applied.Ring()
}

// watch ends the mode as soon as the voters would grant this node its leases.
func (s *Service) watch() {
	for ctx := s.ctx; ; {
		select {
		case <-s.applied:
		case <-ctx.Done():
			return
		}
		for pause := time.Duration(0); clock.Wait(ctx, pause) && cluster.IsWaivedUntilMajority(s.set.Mesh()); {
			pause = standalonePoll
			if err := s.endWithMajority(ctx); err != nil && ctx.Err() == nil {
				s.set.Log.Error("cannot end standalone mode, will retry", "err", err)
				pause = standaloneRetry
			}
		}
	}
}

func (s *Service) endWithMajority(ctx context.Context) error {
	s.changes.Lock()
	defer s.changes.Unlock()
	ctx, cancel := context.WithTimeout(ctx, host.ReloadTimeout)
	defer cancel()
	snap, err := s.proc.Snapshot(ctx)
	if err != nil || !lease.GrantsAtOnce(voterStates(&snap)) || !cluster.IsWaivedUntilMajority(s.set.Mesh()) {
		return err
	}
	if _, err := s.change(ctx, cluster.NotWaived); err != nil {
		return err
	}
	s.proc.Event(reasoncode.StandaloneEnded, "", "standalone mode has ended, because a majority of the voters is back")
	return nil
}

func voterStates(snap *ipc.Snapshot) []lease.VoterState {
	return xslices.Map(snap.VoterStates, func(v ipc.VoterState) lease.VoterState { return v.State })
}

// begin carries out `keepmesh cluster standalone`.
func (s *Service) begin(ctx context.Context, confirmed, force bool) (out client.StandaloneState, err error) {
	s.changes.Lock()
	defer s.changes.Unlock()
	waiver := cluster.UntilRepair
	switch cfg := s.set.Mesh(); {
	case cfg == nil:
		return out, host.ErrNoMesh
	case cluster.IsWaivedUntilMajority(cfg):
		out.UntilMajority, out.Unchanged = true, true
		s.settle(ctx, &out, nil)
		return out, nil
	case !s.set.Waivers.IsDamaged():
		waiver, out.UntilMajority = cluster.UntilMajority, true
		if out.Warnings, err = s.check(ctx, force); err != nil {
			return out, err
		}
		if !confirmed {
			return out, fmt.Errorf("%w; add confirmed=true to accept it", client.ErrUnconfirmed)
		}
	}
	warnings, err := s.change(ctx, waiver)
	if err != nil {
		return out, err
	}
	s.proc.Event(reasoncode.StandaloneAllowed, "", "an operator allowed this node to hold addresses without a majority")
	out.Warnings = append(out.Warnings, warnings...)
	if out.UntilMajority {
		s.settle(ctx, &out, func(i ipc.InstanceStatus) bool { return i.IsBackup() })
	}
	return out, nil
}

// check returns an error unless the node needs a majority, has none, and finds no other holder.
func (s *Service) check(ctx context.Context, force bool) (warnings []string, err error) {
	snap, err := s.proc.Snapshot(ctx)
	// Each snapshot pings the voters, whose states may be a second old.
	for end := time.Now().Add(voterReplyTime); err == nil && hasMajority(&snap) && time.Now().Before(end) && clock.Wait(ctx, standalonePoll/2); {
		snap, err = s.proc.Snapshot(ctx)
	}
	switch {
	case err != nil:
		return nil, err
	case !slices.ContainsFunc(snap.Instances, needsLease):
		return nil, fmt.Errorf("%s has no instance under fencing_policy quorum, so it needs no majority to serve; see `keepmesh status`", s.set.Node())
	case hasMajority(&snap):
		return nil, fmt.Errorf("%s reaches a majority of the voters, so it does not need standalone mode; see `keepmesh status`", s.set.Node())
	case force:
		return nil, nil
	}
	return s.findHolders(ctx, &snap)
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
	cfg := s.set.Mesh()
	switch {
	case cfg == nil:
		return out, host.ErrNoMesh
	case cfg.Standalone && !cluster.IsWaivedUntilMajority(cfg) && !cluster.IsWaivedUntilRepair(cfg):
		return out, errors.New("on_mesh_loss hold keeps this node in standalone mode while its mesh.conf or key is unusable; fix the file")
	}
	// A request that has been recorded but not applied is withdrawn too.
	if !cfg.Standalone {
		out.Unchanged = true
		_, err := s.set.Waivers.RecordWaiver(s.set.RunDir(), cluster.NotWaived)
		return out, err
	}
	if out.Warnings, err = s.change(ctx, cluster.NotWaived); err != nil {
		return out, err
	}
	s.proc.Event(reasoncode.StandaloneEnded, "", "an operator ended standalone mode")
	s.settle(ctx, &out, func(i ipc.InstanceStatus) bool { return needsLease(i) && i.IsMaster() && i.Epoch == 0 })
	return out, nil
}

// change records a waiver and activates it.
func (s *Service) change(ctx context.Context, w cluster.Waiver) (warnings []string, err error) {
	isDurable, err := s.set.Waivers.RecordWaiver(s.set.RunDir(), w)
	if err != nil {
		return nil, err
	}
	if !isDurable {
		warnings = append(warnings, "the directory of mesh.conf is not writable, so a reboot may undo this change")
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
		if err != nil || isPending == nil || !slices.ContainsFunc(snap.Instances, isPending) || !clock.Wait(ctx, standalonePoll/5) {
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
