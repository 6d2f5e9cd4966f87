package push

import (
	"context"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/versionlog"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// meetTime is how long a starting node may need to find its peer.
const meetTime = 15 * time.Second

// watchOthers notifies the vrrp process when the others may have changed the configuration without
// this node, and again when this node is known to be current.
func (c *Pusher) watchOthers() {
	again := time.Tick(time.Second)
	wasOutdated, wasUnconfirmed := false, true // the vrrp process starts unconfirmed
	// While this node was down, its peer may have branched too.
	var branchTrustedFrom time.Time
	if c.history.hasBranch() {
		branchTrustedFrom = time.Now().Add(meetTime)
	}
	for away := (configstore.Away{}); c.wait(c.recheck, again); {
		notify := away.Look(c.set.Now().Since, c.set.Store.HearsLeader(), c.isCurrent, func() bool {
			j, err := c.disk.Journal()
			return err == nil && j.Trial != nil
		})
		notify = notify || c.standAgain.Swap(false)
		c.lastPresent.Store(int64(away.Since()))
		trustsBranch := c.history.hasBranch() && time.Now().After(branchTrustedFrom)
		isUnconfirmed := c.host.ActiveConfig().Version > 0 && !trustsBranch && !c.set.Store.Status().Quorum
		isOutdated := c.isOutdated(away.Standing)
		switch {
		case isOutdated:
			c.set.Stands(configstore.Outdated)
		case !notify && !wasOutdated:
		case away.Standing == configstore.Present || c.elsewhere():
			c.set.Stands(away.Standing)
		case wasOutdated:
			c.set.Stands(configstore.Present)
		}
		if isUnconfirmed || wasUnconfirmed || notify {
			c.set.Unconfirmed(isUnconfirmed)
		}
		wasOutdated, wasUnconfirmed = isOutdated, isUnconfirmed
	}
}

// isOutdated reports whether another node is known to have changes that this one lacks.
func (c *Pusher) isOutdated(standing configstore.Standing) bool {
	if h := c.followed.Load(); h != nil && (h.Conflict != 0 || c.lacksActive(h)) {
		return true
	}
	if slices.ContainsFunc([]string{host.UnsharedConfig, host.UnsharedDrains, host.UnsharedMaintenance}, c.history.peerAnnounces) {
		return true
	}
	return standing != configstore.Present && c.awaitsAdmission()
}

// lacksActive reports whether this node runs an older version than the active one, although no
// operator has skipped or detached it.
func (c *Pusher) lacksActive(h *versions.Head) bool {
	if c.host.ActiveConfig().Version >= h.Kept || slices.Contains(h.Without, c.set.Name) {
		return false
	}
	j, err := c.disk.Journal()
	return err == nil && j.Detached == nil
}

// awaitsAdmission reports whether other nodes have a cluster of which this one has no state yet.
func (c *Pusher) awaitsAdmission() bool {
	return c.set.Store.Status().State == consensus.StateForming &&
		slices.ContainsFunc(c.host.Members(), func(n mesh.Node) bool { return n.Consensus.Bootstrapped })
}

// MemberAlive checks at once whether a member that has appeared has changes that this node lacks.
func (c *Pusher) MemberAlive() { c.recheck.Ring() }

// StandAgain sends this node's standing to the vrrp process again.
func (c *Pusher) StandAgain() { c.standAgain.Store(true) }

// isCurrent reports whether a majority confirms that this node runs the active version.
func (c *Pusher) isCurrent() bool {
	check := func(h versions.Head, revision uint64, err error) bool {
		j, problem := c.disk.Journal()
		return err == nil && problem == nil && (revision == 0 || j.IsCurrent(c.agreed(&h, revision), c.host.ActiveConfig().Version))
	}
	if !check(versionlog.Read(c.history.current())) {
		return false
	}
	ctx, cancel := context.WithTimeout(c.life, proposeTime)
	defer cancel()
	return check(c.fresh(ctx, "the active version is unknown"))
}

// elsewhere reports whether the other nodes can form a majority without this one.
func (c *Pusher) elsewhere() bool {
	s := c.set.Store.Status()
	return configstore.Elsewhere(s.Voters, slices.ContainsFunc(s.Servers, func(x consensus.Server) bool { return x.Voter && x.UUID == c.set.UUID }))
}
