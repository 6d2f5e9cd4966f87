package standalone

import (
	"context"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// This file runs the waiver's machine, and carries out its decisions.

const retryInterval = 10 * time.Second // after a decision could not be carried out

var endReasons = map[waiver.Decision]string{
	waiver.EndByMajority: "a majority of the voters is back",
	waiver.EndByHolder:   "another host serves its addresses",
	waiver.EndByRemoval:  "this node was removed from the cluster",
}

// watchedWaiver is a waiver's machine, with what its observations have found so far.
type watchedWaiver struct {
	waiver.Machine
	began    time.Time              // the origin of the machine's clock
	probes   int                    // rounds of probes for a working network
	works    map[string]bool        // the interfaces on which another host has replied
	isMember map[string]bool        // by MAC address, for the duplicate IPs that were tested
	away     map[string]awayAddress // by instance
}

// watch polls while there is a waiver.
func (s *Service) watch() {
	for {
		select {
		case <-s.applied:
		case <-s.ctx.Done():
			return
		}
		for pause := time.Duration(0); clock.Wait(s.ctx, pause); {
			pause = waiver.PollInterval
			isOver, err := s.poll(s.ctx)
			if err != nil && s.ctx.Err() == nil {
				s.set.Log.Error("cannot update standalone mode, will retry", "err", err)
				pause = retryInterval
			} else if isOver {
				break
			}
		}
	}
}

// poll takes one step, and reports whether no waiver is left.
func (s *Service) poll(ctx context.Context) (isOver bool, err error) {
	s.changes.Lock()
	defer s.changes.Unlock()
	c := s.active.Load() // a reload may remove mesh.conf during the poll
	details := c.recorded()
	if details == nil {
		s.watched = nil
		if cluster.IsWaivedUntilMajority(c.mesh) { // the reload at its end has failed
			_, err = s.change(ctx, c, cluster.NotWaived, configstore.WaiverDetails{})
			return false, err
		}
		s.proc.Alarm("standalone", nil)
		return true, nil
	}
	if s.watched == nil || (s.watched.Phase == waiver.Active) != c.mesh.Standalone {
		s.startWatching(c, details)
	}
	w := s.watched
	if w.Phase != waiver.Active {
		text := "standalone mode is suspended since the daemon's start, and resumes within about a minute unless another host serves its addresses"
		s.proc.Alarm("standalone", new(status.NewAlarm(status.OfMesh, text).Because(status.CauseStandalone)))
	}
	decision, err := s.decide(ctx, c, w)
	if err != nil {
		return false, err
	}
	return false, s.carryOut(ctx, c, decision, *details)
}

func (s *Service) startWatching(c *activeConfig, details *configstore.WaiverDetails) {
	w := &watchedWaiver{began: time.Now(), works: map[string]bool{}, isMember: map[string]bool{}, away: map[string]awayAddress{}}
	w.Overridden = strings.Fields(details.Overridden)
	s.watched = w
	switch {
	case c.mesh.Standalone:
		s.set.Log.Warn("standalone mode is on, so this node holds addresses without a lease")
	case details.Boot == clock.Now().Boot:
		w.Phase = waiver.Suspended
		s.set.Log.Warn("standalone mode is suspended until this node has searched for another holder")
	default:
		w.Phase = waiver.Rebooted
		s.set.Log.Warn("standalone mode is suspended until the network works and this node has searched for another holder", "timeout", waiver.NetworkTimeout)
	}
}

func (s *Service) decide(ctx context.Context, c *activeConfig, w *watchedWaiver) (waiver.Decision, error) {
	ctx, cancel := context.WithTimeout(ctx, host.ReloadTimeout+holderSearchTime)
	defer cancel()
	snap, err := s.proc.Snapshot(ctx)
	if err != nil {
		return waiver.Continue, nil // the vrrp process is starting, or has an alarm of its own
	}
	seen := s.observe(ctx, c, w, &snap)
	if decision := w.Step(time.Since(w.began), seen); decision != waiver.Search {
		return decision, nil
	}
	found, err := s.findHolders(ctx, c, &snap, len(w.Overridden) > 0)
	if err != nil {
		return waiver.Continue, err
	}
	for _, text := range found.warnings() {
		s.set.Log.Warn(text)
	}
	if found.first != "" {
		s.set.Log.Warn(found.first)
	}
	return w.Searched(found.holders), nil
}

func (s *Service) carryOut(ctx context.Context, c *activeConfig, decision waiver.Decision, details configstore.WaiverDetails) error {
	switch reason, ends := endReasons[decision]; {
	case ends:
		if _, err := s.change(ctx, c, cluster.NotWaived, configstore.WaiverDetails{}); err != nil {
			return err
		}
		s.announce(reasoncode.StandaloneEnded, "standalone mode has ended, because "+reason)
	case decision == waiver.Resume:
		if _, err := s.change(ctx, c, cluster.UntilMajority, activeWaiver(s.watched.Overridden)); err != nil {
			return err
		}
		s.announce(reasoncode.StandaloneAllowed, "standalone mode has resumed, because no other holder was found")
	case details.Overridden != "" && len(s.watched.Overridden) == 0:
		details.Overridden = ""
		_, err := s.record(c, cluster.UntilMajority, details)
		return err
	}
	return nil
}
