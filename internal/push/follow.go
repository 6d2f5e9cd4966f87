package push

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// follow activates the version that the cluster kept or rolled back to while this node was away. A
// running push is left to the leader.
func (c *Pusher) follow() {
	changed, branched := c.set.Store.Watch(), c.history.watch()
	// Retry, in case the log could not be applied or the local deadline passed first.
	again := time.Tick(5 * time.Second)
	var soon <-chan time.Time // set while a merge is due
	var seen uint64
	var problem error
	for c.set.Pause() {
		select {
		case <-c.life.Done():
			return
		case <-changed:
		case <-branched:
			seen = 0
		case <-soon:
		case <-again:
			seen = 0
			c.pollOutcome()
			if err := c.disk.Store(); err != nil {
				c.log.Debug("the active configuration is not recorded on disk yet", "err", err)
			}
		}
		if c.history.hasUnshared() {
			seen = 0
		}
		unmerged := c.merge()
		c.host.Alarm("config restored", c.history.restoreAlarm(c.restore()))
		h, revision, err := versionlog.Read(c.history.current())
		if err != nil {
			c.log.Error("cannot watch the cluster's configuration", "err", err)
			continue
		}
		c.followed.Store(new(h))
		c.host.Alarm("config branch", c.history.branchAlarm(&h, unmerged))
		soon = nil
		if c.history.isMergeDue() {
			soon = time.After(pollInterval)
			if !c.history.hasBranch() {
				continue // the log is older than the version that this node may have fetched or restored
			}
		}
		if revision == 0 && c.host.ActiveConfig().Alone != "" { // a new cluster has no newer version
			if err := c.agree(&h, revision); err != nil {
				c.log.Debug("cannot tell yet whether another version is active", "err", err)
			}
		}
		if revision == 0 || revision == seen {
			continue
		}
		if err := c.agree(&h, revision); errors.Is(err, errBehind) {
			c.log.Debug("cannot tell yet which version is active", "err", err)
			continue
		} else if err != nil {
			c.log.Error("cannot run the cluster's version of the configuration", "version", h.Kept, "err", err, logalarm.Tracked())
			problem = err
		} else if seen != revision && c.host.ActiveConfig().Version == h.Kept {
			problem = nil
		}
		c.alarm(&h, problem)
		seen = revision
	}
}

// errBehind means that this node's copy of the log may be outdated.
var errBehind = errors.New("this node may not have read the whole log yet")

// agreed returns the state of the log as it applies to this node.
func (c *Pusher) agreed(h *versions.Head, revision uint64) versions.Agreed {
	a := h.Agreed(c.set.Name, c.history.current().State().Cluster.ID, revision)
	if configstore.Attends(time.Duration(c.lastPresent.Load()), c.set.Now().Since) {
		c.attended.Store(h.Last)
	}
	a.Missed = h.Last > c.attended.Load()
	return a
}

func (c *Pusher) agree(h *versions.Head, revision uint64) error {
	a := c.agreed(h, revision)
	j, err := c.disk.Journal()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), reloadTime)
	defer cancel()
	course := j.Course(a, c.host.ActiveConfig().Version)
	if course == configstore.ReadOn {
		if !c.history.hasBranch() && !c.set.Store.Led() {
			return errBehind
		}
		newest, at, err := c.fresh(ctx, "the active version is unknown")
		if err != nil {
			return errors.Join(errBehind, err)
		}
		*h = newest
		a = c.agreed(h, at)
		a.Whole = true
		course = j.Course(a, c.host.ActiveConfig().Version)
	}
	if course == configstore.Stay {
		if j.Trial == nil && c.host.ActiveConfig().Trial != "" {
			c.forgetEndedTrial()
		}
		return nil
	}
	if c.history.findNewerVersion(&j, h, a.Cluster) {
		return errBehind
	}
	c.change.Lock()
	defer c.change.Unlock()
	if a.Cluster != c.history.current().State().Cluster.ID {
		return errBehind // a branch has begun meanwhile
	}
	if err := c.save(ctx, a.Kept); err != nil {
		return err
	}
	return c.activate(ctx, a)
}

// forgetEndedTrial corrects a control process that has started after its version was kept. It gets
// the settings as they were loaded, which was during the trial.
func (c *Pusher) forgetEndedTrial() {
	c.change.Lock()
	defer c.change.Unlock()
	if j, err := c.disk.Journal(); err == nil && j.Trial == nil && j.Version == c.host.ActiveConfig().Version {
		c.set.Kept()
	}
}

// activate applies the version that the cluster agreed on. The caller holds change, and the version
// is on disk.
func (c *Pusher) activate(ctx context.Context, a versions.Agreed) error {
	var before, after configstore.Journal
	changed := false
	err := c.disk.Settle(func(j *configstore.Journal) error {
		before = *j
		changed = j.Agree(a, time.Now()) || j.StandsIn(a, c.host.ActiveConfig().Version)
		after = *j
		return nil
	})
	if err != nil {
		return err
	}
	defer c.disk.Tidy()
	if before.Trial != nil && after.Trial == nil && !changed {
		c.set.Kept()
		c.host.Event(reasoncode.PushCompleted, "", fmt.Sprintf("version %d of the cluster's configuration is kept", after.Version))
	}
	if !changed || after.Detached != nil {
		return nil
	}
	if before.Trial != nil && after.Trial == nil {
		c.recordIfUndone(before.Trial, before.Version)
	}
	if err := c.reload(ctx, after.Version); err != nil {
		// Record the failure, so that the next startup does not fail on this version.
		c.host.Event(reasoncode.VersionUnusable, "", fmt.Sprintf("%s is active in the cluster, but this node cannot run it: %s", versionName(after.Version), err))
		return errors.Join(err, c.disk.Settle(func(j *configstore.Journal) error {
			j.Refuse(after.Version, c.host.ActiveConfig().Version, err.Error())
			return nil
		}))
	}
	c.host.Event(reasoncode.VersionAdopted, "", "runs "+versionName(after.Version)+", as agreed by the cluster")
	return nil
}

// recordIfUndone records the rollback of a trial that the log has ended before the leader's order
// arrived. A trial also ends if its version was kept and replaced while this node was away.
func (c *Pusher) recordIfUndone(trial *configstore.Trial, version uint64) {
	h, _, err := versionlog.Read(c.history.current())
	if err != nil {
		return // follow reports this
	}
	if reason, isUndone := h.WhyUndone(trial.Push, version); isUndone {
		c.recordRollback(trial.Former, reason)
	}
}

// pollOutcome asks other nodes how the push ended if the trial's deadline has not been extended
// lately. With a full disk or a slow path, the local log may never show that the version is kept,
// and this node alone would roll back.
func (c *Pusher) pollOutcome() {
	j, err := c.disk.Journal()
	if err != nil || c.history.hasBranch() || j.Trial == nil || j.Trial.Until.Left(c.set.Now()) > rollout.Hold/2 {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), pollTime)
	defer cancel()
	known := versions.Agreed{Cluster: j.Cluster, Revision: j.Revision, Kept: j.Version}
	for _, n := range c.host.Members() {
		var news configNews
		if c.peers.call(ctx, &n, "/v1/config/news", &known, &news) != nil || !news.Sure || news.Agreed.Kept != j.Version {
			continue // only the deadline triggers a rollback
		}
		c.change.Lock()
		defer c.change.Unlock()
		if err := c.activate(context.Background(), news.Agreed); err != nil {
			c.log.Warn("cannot record that the version on trial is kept", "err", err)
		}
		return
	}
}

// alarm raises or clears the alarms that say why this node does not run the cluster's version.
func (c *Pusher) alarm(h *versions.Head, problem error) {
	j, err := c.disk.Journal()
	if err != nil {
		return // the callers that need the journal report this
	}
	all := map[string]*status.Alarm{"detached": nil, "without": nil, "wrong": nil, "confirm": nil, "conflict": nil}
	say := func(what, text, try string) {
		all[what] = new(status.NewAlarm(status.OfConfig, text).WithTry(try))
	}
	runs := versionName(c.host.ActiveConfig().Version)
	if r := j.Refused; r != nil && r.Version == h.Kept && j.Trial == nil {
		problem = errors.New(r.Why) // survives a restart of this process
	}
	switch {
	case j.Detached != nil:
		text := "detached from the cluster's configuration since " + phrase.Time(j.Detached.Since) + "; runs its own file"
		if !j.Detached.Until.IsZero() {
			text += " until " + phrase.Time(j.Detached.Until)
		}
		say("detached", text, status.Try(status.AboutDetached, "NODE", c.set.Name))
	case h.Conflict != 0:
		say("conflict", conflictText(h), "")
	case slices.Contains(h.Without, c.set.Name):
		say("without", fmt.Sprintf("was skipped for version %d, runs %s", h.Kept, runs), status.Try(status.AboutLeftOut, "VERSION", fmt.Sprint(h.Kept)))
	case problem != nil:
		try := status.Try(status.AboutWrong, "VERSION", fmt.Sprint(h.Kept))
		if h.Kept == 0 { // there is no version to show, so offer the one that this node runs to all
			try = status.Try(status.AboutLeftOut, "VERSION", fmt.Sprint(c.host.ActiveConfig().Version))
		}
		if h.Kept > 0 && c.host.ActiveConfig().Version == h.Kept {
			runs = "only its valid parts"
		}
		say("wrong", fmt.Sprintf("cannot run %s, which is active in the cluster, and keeps running %s: %s", versionName(h.Kept), runs, problem), try)
	}
	if h.Push != nil && h.Push.State == versions.Confirming {
		say("confirm", fmt.Sprintf("version %d will be rolled back at %s unless it is confirmed", h.Push.Version, phrase.Time(time.Now().Add(c.confirmLeft(h.Push)))), status.Try(status.AboutConfirm))
	}
	for what, a := range all {
		c.host.Alarm("config "+what, a)
	}
}

func (c *Pusher) alarmNow() {
	if h, _, err := versionlog.Read(c.history.current()); err == nil {
		c.alarm(&h, nil)
	}
}
