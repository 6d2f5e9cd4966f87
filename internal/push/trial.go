package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// configOrder is the leader's message to a node about the running push. The reply is the node's
// report.
type configOrder struct {
	Push    string        `json:"push"`
	Version uint64        `json:"version"`
	Do      string        `json:"do,omitempty"`   // "prepare", "apply", "back" or nothing
	Hold    time.Duration `json:"hold,omitempty"` // extends the deadline
	Why     string        `json:"why,omitempty"`
	Alone   bool          `json:"alone,omitempty"` // see rollout.ToGoBack
	// time left to confirm; relative, because clocks differ
	Left time.Duration `json:"left,omitempty"`
	// Leave makes the node hand its addresses over before it applies the version, and not take them
	// back for this long.
	Leave time.Duration `json:"leave,omitempty"`
	Brief bool          `json:"brief,omitempty"` // omits instances and checks from the report
	Votes bool          `json:"votes,omitempty"` // asks whether the node is ready for leases
}

func (c *Pusher) handleOrder(ctx context.Context, o *configOrder) client.ConfigReport {
	if o.Left > 0 {
		c.confirm.Store(&confirmation{o.Push, c.set.Now().In(o.Left)})
	}
	var err error
	switch {
	case o.Do == "prepare":
		c.change.Lock()
		err = c.prepare(ctx, o)
		c.change.Unlock()
	case o.Do == "apply":
		err = c.apply(ctx, o)
	case o.Do == "back":
		c.change.Lock()
		err = c.undo(ctx, o.Push, o.Why, o.Alone)
		c.change.Unlock()
	case o.Hold > 0:
		err = c.extend(o)
	}
	r := c.report(ctx, o)
	if err != nil {
		r.Error = err.Error()
	}
	return r
}

type confirmation struct {
	push  string
	until clock.Deadline
}

// confirmLeft returns the time left to confirm a push, unaffected by clock changes.
func (c *Pusher) confirmLeft(push *versions.Push) time.Duration {
	left := time.Until(push.Deadline) // used until the leader sends the time left
	if x := c.confirm.Load(); x != nil && x.push == push.ID {
		left = x.until.Left(c.set.Now())
	}
	return min(max(left, 0), push.Options.Confirm)
}

// prepare stores all that a trial and its rollback need, once for each push. The caller holds change.
func (c *Pusher) prepare(ctx context.Context, o *configOrder) error {
	if c.prepared == o.Push {
		return nil
	}
	if err := c.save(ctx, o.Version); err != nil {
		return err
	}
	if err := c.canGoBack(ctx); err != nil {
		return err
	}
	if err := c.disk.Reserve(); err != nil {
		return err
	}
	c.prepared = o.Push
	return nil
}

// apply starts the trial of a version. The configuration and the deadline are stored first.
func (c *Pusher) apply(ctx context.Context, o *configOrder) error {
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.prepare(ctx, o); err != nil {
		return err
	}
	if o.Leave > 0 {
		c.handOver(ctx, fmt.Sprintf("has version %d on trial", o.Version), o.Leave)
	}
	err := c.disk.Update(func(j *configstore.Journal) error {
		return j.Try(o.Push, o.Version, c.set.Now().In(o.Hold))
	})
	if err != nil {
		return err
	}
	// If the leader is lost now, the next one continues the push.
	ctx = context.WithoutCancel(ctx)
	if err := c.reload(ctx, o.Version); err != nil {
		return errors.Join(err, c.undo(ctx, o.Push, "this node could not apply it: "+err.Error(), true))
	}
	c.host.Event(reasoncode.PushOnTrial, "", fmt.Sprintf("version %d of the cluster's configuration is on trial", o.Version))
	return nil
}

// canGoBack makes sure that the running version is intact on disk, for a rollback.
func (c *Pusher) canGoBack(ctx context.Context) error {
	j, err := c.disk.Journal()
	if err != nil || j.Version == 0 || j.Trial != nil {
		return err
	}
	if _, err := c.disk.Bundle(j.Version); err != nil {
		return c.save(ctx, j.Version)
	}
	return nil
}

// undo rolls a push back. The caller holds change.
func (c *Pusher) undo(ctx context.Context, push, reason string, alone bool) error {
	var to uint64
	changed := false
	err := c.disk.Settle(func(j *configstore.Journal) error {
		changed = j.Undo(push, reason, alone, time.Now())
		to = j.Version
		return nil
	})
	c.takeBack(ctx)
	if err != nil || !changed {
		return err
	}
	c.recordRollback(to, reason)
	return c.reload(ctx, to)
}

// rollbackWait exceeds the time for which a reload waits to release an address in a cloud.
const rollbackWait = 10 * time.Second

// awaitRollback waits for the reload of a rollback, which is reported before that has ended. The next push
// would otherwise take the failures of the rejected version for known ones, and excuse them.
func (c *Pusher) awaitRollback(last *configstore.WentBack) {
	ctx, cancel := context.WithTimeout(c.life, rollbackWait)
	defer cancel()
	for last != nil && c.host.ActiveConfig().Trial == last.Push {
		if !clock.Wait(ctx, pollInterval) {
			return
		}
	}
}

func (c *Pusher) recordRollback(to uint64, reason string) {
	c.host.Event(reasoncode.PushRolledBack, "", "rolled back to "+versionName(to)+": "+rollout.Cause(reason))
}

func versionName(n uint64) string {
	if n == 0 {
		return "this node's own file"
	}
	return fmt.Sprintf("version %d of the cluster's configuration", n)
}

func (c *Pusher) extend(o *configOrder) error {
	// Each extension writes to the disk, so wait until a quarter of the time has passed.
	j, err := c.disk.Journal()
	if err != nil || j.Trial == nil || j.Trial.Push != o.Push || j.Trial.Until.Left(c.set.Now()) > o.Hold*3/4 {
		return err
	}
	return c.disk.Settle(func(j *configstore.Journal) error {
		j.Extend(o.Push, c.set.Now().In(o.Hold))
		return nil
	})
}

// save writes a version to the disk, waiting for the log to replicate it.
func (c *Pusher) save(ctx context.Context, version uint64) error {
	if version == 0 {
		return nil
	}
	for check := time.Now().Add(time.Second); ; {
		h, _, err := versionlog.Read(c.history.current())
		if err != nil {
			return err
		}
		err = versionlog.ErrNotHere
		if e, ok := h.Entry(version); ok {
			b, problem := versionlog.Text(c.history.current(), &e)
			if err = problem; err == nil {
				return c.disk.Save(version, b)
			}
		}
		if !errors.Is(err, versionlog.ErrNotHere) {
			return err
		}
		if time.Now().After(check) {
			// With a full disk the log will never arrive.
			if err := c.set.Room(); err != nil {
				return err
			}
			check = time.Now().Add(time.Second)
		}
		if !clock.Wait(ctx, logPoll) {
			return fmt.Errorf("version %d %w; this node is not replicating the log", version, err)
		}
	}
}

const logPoll = 20 * time.Millisecond // how often the log is polled for an expected entry

// reload makes the guardian apply the journal's version. It fails if an error kept any part of that
// version from being applied.
func (c *Pusher) reload(ctx context.Context, want uint64) error {
	ctx, cancel := context.WithTimeout(ctx, reloadTime)
	defer cancel()
	out, err := c.host.Reload(ctx)
	switch {
	case err != nil:
		return err
	case c.host.ActiveConfig().Version != want:
		return errors.New(cmp.Or(out.Refused, "the daemon runs another version"))
	case len(out.Mistakes) > 0:
		return errors.New(strings.Join(out.Mistakes, "; "))
	}
	return nil
}

const reloadTime = 150 * time.Second // timeout for a reload on a busy machine

func (c *Pusher) report(ctx context.Context, o *configOrder) client.ConfigReport {
	r := client.ConfigReport{Node: c.set.Name, Runs: c.host.ActiveConfig()}
	j, err := c.disk.Journal()
	if err != nil {
		r.Error = err.Error()
	}
	r.Detached = j.Detached != nil
	if x := c.confirm.Load(); x != nil && x.push == o.Push {
		r.ConfirmMS = max(x.until.Left(c.set.Now()), 0).Milliseconds()
	}
	r.OnTrial = j.Trial != nil && j.Trial.Push == o.Push && r.Runs.Version == j.Version
	if j.WentBack != nil && j.WentBack.Push == o.Push {
		r.Back = j.WentBack.Why
	}
	if o.Votes {
		r.NotVoting = c.set.NotVoting()
	}
	if o.Brief {
		return r
	}
	snap := c.snapshot(ctx)
	r.AgeMS = max(time.Since(snap.At).Milliseconds(), 0)
	r.HandingOver = snap.HandingOver
	for i := range snap.Instances {
		x := reportedInstance(&snap.Instances[i], &snap)
		r.Instances = append(r.Instances, x)
		for _, tracker := range x.Failing {
			if !slices.Contains(r.Failing, tracker) {
				r.Failing = append(r.Failing, tracker)
			}
		}
	}
	failing, pending := c.set.Failing(ctx, o.Push)
	r.Failing = append(r.Failing, failing...)
	r.Pending = append(pendingScripts(&snap), pending...)
	if c.set.Clouds != nil {
		addProviderChecks(&r, c.set.Clouds)
	}
	return r
}

// manyInstances is the number above which a report uses the last periodic snapshot, at most a
// second old, to spare the vrrp process.
const manyInstances = 100

func (c *Pusher) snapshot(ctx context.Context) ipc.Snapshot {
	snap := c.set.Last()
	if len(snap.Instances) <= manyInstances {
		ctx, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		if now, err := c.host.Snapshot(ctx); err == nil {
			snap = now
		}
	}
	if c.set.WithScripts != nil {
		snap.Instances = c.set.WithScripts(snap.Instances)
	}
	return snap
}

// handOverTime is the timeout for a handover, and switchTime for one that a cloud provider has to
// carry out. Both leave most of rollout.Apply for the reload.
const (
	handOverTime = 5 * time.Second
	switchTime   = time.Minute
)

// handOver temporarily gives this node's instances to other nodes. Instances without a backup stay.
func (c *Pusher) handOver(ctx context.Context, cause string, limit time.Duration) {
	asking, cancel := context.WithTimeout(ctx, handOverTime)
	defer cancel()
	snap, err := c.host.Snapshot(asking)
	if err != nil {
		return
	}
	members, within := c.currentMembers(ctx, &snap), handOverTime
	var left []string
	for i := range snap.Instances {
		if x := &snap.Instances[i]; x.IsMaster() && host.HasBackup(members, x) {
			if left = append(left, x.Name); x.Routed {
				within = switchTime
			}
		}
	}
	ctx, cancel = context.WithTimeout(ctx, within)
	defer cancel()
	c.leaves.Store(true)
	var end atomic.Pointer[time.Time]
	end.Store(new(time.Now().Add(within + limit)))
	defer func() { end.Store(new(time.Now().Add(handOverTime + limit))) }()
	err = host.AdjustAndMove(ctx, c.host, c.set.Clouds, host.Trial, func(i *ipc.InstanceStatus) host.Override {
		if time.Now().After(*end.Load()) {
			return host.Override{}
		}
		return host.Leave(i, cause)
	}, host.Resignation{Instances: left, Cause: cause})
	if err != nil {
		c.log.Warn("this node could not hand over its addresses before trying a version", "err", err)
		return
	}
	for !c.taken(left) {
		if !clock.Wait(ctx, 50*time.Millisecond) {
			return
		}
	}
}

// gossipTime is how long a piece of gossip that a new member has missed takes to be sent again.
const gossipTime = 6 * time.Second

// currentMembers returns the members, once their gossip says which of them can take over each held instance.
func (c *Pusher) currentMembers(ctx context.Context, snap *ipc.Snapshot) []mesh.Node {
	ctx, cancel := context.WithTimeout(ctx, gossipTime)
	defer cancel()
	for {
		members := c.host.Members()
		isOpen := func(i ipc.InstanceStatus) bool { return i.IsMaster() && host.MayHideBackup(members, &i) }
		if !slices.ContainsFunc(snap.Instances, isOpen) || !clock.Wait(ctx, 50*time.Millisecond) {
			return members
		}
	}
}

// taken reports whether, according to gossip, other nodes hold all these instances.
func (c *Pusher) taken(names []string) bool {
	held := map[string]bool{}
	for _, n := range c.host.Members() {
		for _, x := range n.Digest.Instances {
			held[x.Name] = held[x.Name] || x.IsMaster()
		}
	}
	return !slices.ContainsFunc(names, func(name string) bool { return !held[name] })
}

// takeBack lets this node hold the instances that it handed over again.
func (c *Pusher) takeBack(ctx context.Context) {
	if !c.leaves.Swap(false) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	if err := c.host.Adjust(ctx, host.Trial, nil, host.Resignation{}); err != nil {
		c.log.Warn("the vrrp process has not yet been notified that this node may hold its addresses again", "err", err)
	}
}
