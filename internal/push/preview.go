package push

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// switchPlan is a detach, reattach or release that has passed its checks.
type switchPlan struct {
	members []effects.Member
	next    map[string]*config.Config // the configuration of each node that switches
}

// preview returns what a switch would do, or the error with which it would be refused.
func (c *Pusher) preview(ctx context.Context, q *client.ConfigSwitch) (client.ConfigPreview, error) {
	j, err := c.disk.Journal()
	if err != nil {
		return client.ConfigPreview{}, err
	}
	out := client.ConfigPreview{Kind: q.Kind, Version: j.Version}
	if q.Kind == client.SwitchRelease && j.Detached != nil && !q.All {
		out.Kind = client.SwitchReattach
	}
	var plan switchPlan
	switch out.Kind {
	case client.SwitchDetach:
		plan, err = c.planDetach(ctx, q.Force)
	case client.SwitchReattach:
		if h, _, unsure := c.fresh(ctx, "the active version is unknown"); unsure == nil {
			out.Version = h.Kept
		}
		plan, err = c.planReattach(ctx, cmp.Or(q.Node, c.set.Name), out.Version)
	case client.SwitchRelease:
		var h versions.Head
		if h, _, err = c.releasable(ctx); err == nil {
			out.Version = h.Kept
			plan, err = c.planRelease(ctx, q.Force)
		}
	default:
		err = fmt.Errorf("%q is not a kind of switch; use detach, reattach or release", q.Kind)
	}
	if err != nil {
		return out, err
	}
	var reachable []string
	for _, m := range plan.members {
		if next := plan.next[m.Name]; next != nil {
			out.Checks = append(out.Checks, client.ConfigCheck{Node: m.Name, Effects: c.effectsOf(cmp.Or(m.Runs, &config.Config{}), next, false)})
		}
		if m.Answers {
			reachable = append(reachable, m.Name)
		} else if out.Kind == client.SwitchRelease {
			out.Away = append(out.Away, m.Name)
		}
	}
	reports := c.reports(ctx, pollTime, reachable, configOrder{})
	out.Lost = plan.lost(reports)
	out.LostServers = plan.lostServers(reports)
	return out, nil
}

// planDetach fails if this node has no file, or if running it would give an address two holders. An
// unreachable member counts with the configuration that it runs, or will run on its return.
func (c *Pusher) planDetach(ctx context.Context, force bool) (switchPlan, error) {
	const cannot = "this node is not detached"
	_, own, err := c.readOwn(ctx, &mesh.Node{Name: c.set.Name})
	if err != nil {
		return switchPlan{}, fmt.Errorf("%s: %w", cannot, err)
	}
	if own.Empty() {
		return switchPlan{}, fmt.Errorf("%s: %s is missing or empty; write it first (`keepmesh config show --secrets` prints the active configuration)", cannot, c.set.Text().OwnFile)
	}
	next := c.readBy(c.set.Name, own)
	plan := switchPlan{c.members(ctx, own), map[string]*config.Config{c.set.Name: next}}
	if err := clashError(effects.ByItself(plan.members, c.set.Name, next), "change the file of this node first"); err != nil && !force {
		return plan, fmt.Errorf("%s: %w", cannot, err)
	}
	return plan, nil
}

// planReattach fails unless the named node is reachable and detached.
func (c *Pusher) planReattach(ctx context.Context, name string, version uint64) (switchPlan, error) {
	plan := switchPlan{members: c.members(ctx, nil)}
	if _, err := memberNamed(c.set.View(), name); err != nil {
		return plan, fmt.Errorf("no member has the name %q; `keepmesh cluster members` lists them", name)
	}
	switch r := c.reports(ctx, pollTime, []string{name}, configOrder{Brief: true})[0]; {
	case r.Silent:
		return plan, fmt.Errorf("%s is unreachable; run this command on %[1]s", name)
	case !r.Detached:
		return plan, notDetached(name)
	case version == 0:
		return plan, nil // it keeps its own file
	}
	text, err := c.history.text(version)
	plan.next = map[string]*config.Config{name: c.readBy(name, text)}
	return plan, err
}

// planRelease fails if a reachable node cannot run its own file, or if the files would give an
// address two holders.
func (c *Pusher) planRelease(ctx context.Context, force bool) (switchPlan, error) {
	nodes := slices.DeleteFunc(c.set.View().Nodes, func(n mesh.Node) bool { return n.Role == mesh.Witness || n.Status != mesh.Alive })
	type file struct {
		text *config.Bundle
		err  error
	}
	files := host.Parallel(nodes, func(n mesh.Node) file {
		packed, text, err := c.readOwn(ctx, &n)
		if err == nil {
			err = c.validateOwn(ctx, &n, packed)
		}
		return file{text, err}
	})
	plan := switchPlan{c.members(ctx, nil), map[string]*config.Config{}}
	own := map[string]*config.Config{}
	for _, m := range plan.members {
		at := slices.IndexFunc(nodes, func(n mesh.Node) bool { return n.Name == m.Name })
		if at < 0 || !m.Answers {
			continue
		}
		own[m.Name] = c.readBy(m.Name, files[at].text)
		if m.Detached {
			continue // it keeps running what it has loaded
		}
		if err := files[at].err; err != nil && !force {
			return plan, fmt.Errorf("%s, because %s cannot run its own file (%w); fix that file first, or add --force", cannotRelease, m.Name, err)
		}
		plan.next[m.Name] = own[m.Name]
	}
	err := clashError(effects.Clashes(effects.Apart(plan.members, own)), "push a configuration that all share, or change the files first")
	if err != nil && !force {
		return plan, fmt.Errorf("%s: %w", cannotRelease, err)
	}
	return plan, nil
}

// readOwn returns a member's own file, packed and unpacked.
func (c *Pusher) readOwn(ctx context.Context, n *mesh.Node) ([]byte, *config.Bundle, error) {
	ctx, cancel := context.WithTimeout(ctx, proposeTime)
	defer cancel()
	f, err := c.ownFile(ctx, n)
	if err != nil {
		return nil, nil, err
	}
	text, err := versions.Unpack(f.Packed)
	return f.Packed, text, err
}

// validateOwn returns the first error that a member finds in its own file, and not in its active configuration.
func (c *Pusher) validateOwn(ctx context.Context, n *mesh.Node, packed []byte) error {
	ctx, cancel := context.WithTimeout(ctx, checkTime)
	defer cancel()
	q := &validateRequest{Packed: packed, Own: true}
	var result client.ConfigCheck
	if n.Name == c.set.Name {
		result = c.check(q)
	} else if err := c.peers.call(ctx, n, "/v1/config/check", q, &result); err != nil {
		return err
	}
	if at := slices.IndexFunc(result.Problems, func(p client.ConfigProblem) bool { return p.Refuses }); at >= 0 {
		return errors.New(result.Problems[at].Text)
	}
	return nil
}

func clashError(clashes []effects.Clash, advice string) error {
	var reason []string
	for _, x := range clashes {
		if x.Stays {
			reason = append(reason, fmt.Sprintf("%s and %s would both hold %s (%s: %s)", x.One, x.Other, x.Address, x.Instance, x.Why))
		}
	}
	if len(reason) == 0 {
		return nil
	}
	if more := len(reason) - 3; more > 0 {
		reason = append(reason[:3], fmt.Sprintf("%d more", more))
	}
	return fmt.Errorf("%s: %s; --force proceeds anyway", strings.Join(reason, "; "), advice)
}
