package push

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// All nodes use one fencing policy, because a mix could give an address two holders. The replicated
// log has the cluster's policy and that of each node's mesh.conf. The cluster's changes when all
// present nodes agree on a new one. A file that names none counts as what resolveDefault returns.
const (
	policyKey = "fencing/policy"
	fileKey   = "fencing/file/" // followed by the node's UUID
)

// errNotLed means that a write was not attempted. Retrying without a leader would take CPU time
// from the nodes that are about to admit this one.
var errNotLed = errors.New("there is no leader yet")

// policies keeps the fencing policy of this node in line with the cluster's.
func (c *Pusher) policies() {
	changed := c.set.Store.Watch()
	for goes := true; goes; goes = c.set.Pause() && c.wait(changed, time.After(c.policyInterval())) {
		if err := c.followPolicy(); err != nil {
			c.log.Debug("the fencing policy is not agreed on yet", "err", err)
		}
	}
}

// policyInterval returns how long the loop waits for a change of the log, which does not show the state of the members.
func (c *Pusher) policyInterval() time.Duration {
	if c.leads() && c.DefaultFence().State == status.FencePending {
		return pendingInterval
	}
	return 5 * time.Second
}

func (c *Pusher) followPolicy() error {
	ctx, cancel := context.WithTimeout(c.life, 2*proposeTime)
	defer cancel()
	text := c.set.Text()
	own := declaredPolicy(&text)
	var unheard *status.Alarm
	if warning := c.PolicyWarning(); warning != "" {
		unheard = new(status.NewAlarm(status.OfConfig, warning))
	}
	c.host.Alarm("policy without a majority", unheard)
	if said, _ := c.set.Store.Get(fileKey + c.set.UUID); string(said.Data) != own {
		if !c.set.Store.Led() {
			return errNotLed
		}
		if _, err := c.set.Store.Put(ctx, fileKey+c.set.UUID, []byte(own)); err != nil {
			return err
		}
	}
	c.declared.Store(true)
	var postponed *status.Alarm
	var err error
	if c.leads() {
		postponed, err = c.leadPolicy(ctx, own)
	}
	c.host.Alarm("policy postponed", postponed)
	agreed, there := c.set.Store.Get(policyKey)
	if !there {
		return err
	}
	c.alarmPolicy(own, string(agreed.Data))
	err = errors.Join(err, c.applyPolicy(string(agreed.Data)))
	c.reviewFence(c.life)
	return err
}

// leadPolicy changes the cluster's policy if the nodes agree on a new one. It returns an alarm if a closed port
// postpones that.
func (c *Pusher) leadPolicy(ctx context.Context, own string) (*status.Alarm, error) {
	agreed, there := c.set.Store.Get(policyKey)
	files := []string{own}
	for _, n := range c.host.Members() {
		said, _ := c.set.Store.Get(fileKey + n.UUID)
		files = append(files, string(said.Data))
	}
	hasUnnamed := slices.Contains(files, unnamedPolicy)
	if hasUnnamed {
		policy := c.resolveDefault(ctx, string(agreed.Data))
		files = xslices.Map(files, func(f string) string { return phrase.Either(f == unnamedPolicy, policy, f) })
	}
	next := nextPolicy(string(agreed.Data), files)
	if next == string(agreed.Data) {
		return nil, nil
	}
	// A new cluster has served nothing yet, and the default has had a stricter test.
	if there && next == config.PolicyQuorum && !hasUnnamed {
		err := c.checkVoters(ctx)
		if closed, isClosed := errors.AsType[closedPortError](err); isClosed {
			return new(status.NewAlarm(status.OfConfig, "the cluster postpones the fencing policy quorum, because "+closed.String())), err
		}
		if err != nil {
			return nil, err
		}
	}
	_, err := c.set.Store.CompareAndSwap(ctx, policyKey, agreed.Revision, []byte(next))
	return nil, err
}

// nextPolicy returns the cluster's policy, given those of the present nodes, where "" means
// unknown. A new cluster takes the most common one, and quorum on a tie.
func nextPolicy(agreed string, files []string) string {
	quorum := 0
	for _, f := range files {
		switch f {
		case "":
			return agreed
		case config.PolicyQuorum:
			quorum++
		}
	}
	switch {
	case quorum == len(files), agreed == "" && 2*quorum >= len(files):
		return config.PolicyQuorum
	case quorum == 0, agreed == "":
		return config.PolicyAvailability
	}
	return agreed
}

// PolicyWarning says that mesh.conf declines the fence without effect, because no majority can agree on that.
// It is empty otherwise.
func (c *Pusher) PolicyWarning() string {
	text := c.set.Text()
	declines := declaredPolicy(&text) == config.PolicyAvailability && text.Policy == config.PolicyQuorum
	if !declines || c.set.Store.Status().Quorum {
		return ""
	}
	return "`policy availability` in mesh.conf has no effect yet, because the end of the fence needs a majority. " +
		"To serve until one is back, run `keepmesh cluster standalone` on one node"
}

func (c *Pusher) alarmPolicy(own, agreed string) {
	var alarm *status.Alarm
	if own != agreed && own != unnamedPolicy {
		alarm = new(status.NewAlarm(status.OfConfig,
			fmt.Sprintf("its mesh.conf has the fencing policy %s, but it uses the cluster's policy %s until all reachable nodes have %[1]s and are ready for it", own, agreed)))
	}
	c.host.Alarm("policy", alarm)
}

// applyPolicy stores the policy for the next startup, and activates it.
func (c *Pusher) applyPolicy(agreed string) error {
	if c.set.Text().Policy == agreed {
		if j, err := c.disk.Journal(); err != nil || j.Policy == agreed {
			return err
		}
	}
	ctx, cancel := context.WithTimeout(context.Background(), reloadTime)
	defer cancel()
	c.change.Lock()
	defer c.change.Unlock()
	if err := c.disk.Update(func(j *configstore.Journal) error { j.Policy = agreed; return nil }); err != nil {
		return err
	}
	if c.set.Text().Policy == agreed {
		return nil
	}
	c.host.Event(reasoncode.PolicyAdopted, "", "uses the fencing policy "+agreed+", as agreed by the cluster")
	return c.reload(ctx, c.host.ActiveConfig().Version)
}
