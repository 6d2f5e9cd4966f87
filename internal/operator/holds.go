package operator

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// keepOrder raises a node's priority for some instances, so that it takes them when their holder
// resigns, and keeps them. Without For it ends earlier holds; with a Since, only that hold.
type keepOrder struct {
	Holds []status.Hold `json:"holds"`
	For   time.Duration `json:"for"` // relative, because clocks differ
	// Then marks a move in progress, and is how long the instances will stay once a second order
	// confirms their arrival.
	Then    time.Duration `json:"then,omitempty"`
	Arrived bool          `json:"arrived,omitempty"` // confirms a move; rejected if the move was cancelled
	Pause   time.Duration `json:"pause,omitempty"`   // suspends an earlier hold instead of ending it
	// Unforced means that the hold must not make up for the checks that fail now.
	Unforced bool `json:"unforced,omitempty"`
}

// keep is the new holder's part. It returns once the priority has risen.
func (o *Operator) keep(ctx context.Context, order *keepOrder) error {
	ctx, cancel := context.WithTimeout(ctx, applyTime)
	defer cancel()
	now, node := o.set.Now(), o.name()
	previous := map[string]hold{}
	news := map[string]string{}
	if err := o.isMoving(order); err != nil {
		return err
	}
	snap, _ := o.set.Last()
	if order.For > 0 && !order.Arrived { // a change of priority alone sends no snapshot
		var err error
		if snap, err = o.host.Snapshot(ctx); err != nil {
			return err
		}
	}
	failures := snap.Failures()
	err := o.edit(func(s *state) {
		for _, h := range order.Holds {
			before, had := s.Holds[h.Instance]
			if had {
				previous[h.Instance] = before
			}
			switch {
			case order.For > 0:
				x := hold{Hold: h, span: spanOf(now, order.For), Moving: order.Then > 0}
				x.Node, x.Since, x.Until = node, now.Wall, now.Wall.Add(order.For)
				if !order.Unforced {
					x.Accepted = override.FailuresOf(failures[h.Instance])
				}
				if i := snap.Named(h.Instance); i != nil {
					x.FileBonus = fileBonus(i)
				}
				if had && before.By == h.By && (before.Moving || before.Paused != nil) {
					x.Since, x.Began = before.Since, before.Began // the same move
					x.Accepted, x.FileBonus = before.Accepted, before.FileBonus
				} else {
					news[h.Instance] = fmt.Sprintf("%s moves it here for %s", h.By, phrase.Duration(max(order.For, order.Then)))
				}
				s.Holds[h.Instance] = x
			case !had || !h.Since.IsZero() && !same(h.Since, before.since(now)):
			case order.Pause > 0:
				before.Paused = new(now.In(order.Pause))
				s.Holds[h.Instance] = before
			default:
				delete(s.Holds, h.Instance)
			}
		}
	})
	if err != nil {
		return err
	}
	o.mu.Lock()
	for _, h := range order.Holds {
		delete(o.aside, h.Instance)
	}
	o.mu.Unlock()
	if err := o.apply(ctx, host.Resignation{}); err != nil {
		if order.For > 0 {
			o.restore(order.Holds, previous)
		}
		return err
	}
	for instance, text := range news {
		o.host.Event(reasoncode.HoldChanged, instance, text)
	}
	return nil
}

// raiseTime is how long the priority of Raise lasts. It covers the demotion scripts and the election.
const raiseTime = 4 * time.Second

// Raiser sends orders to the Operators of other nodes. It needs no Operator on this one, so the
// services that the Operator calls can use it.
type Raiser struct {
	Host host.Host
	Node func() string // returns this node's name
}

// Raise gives a backup the highest priority for a moment, so that it follows this node. It serves
// track_checks. The hold of a manual failover stays as it is.
func (r Raiser) Raise(ctx context.Context, node string, instances []string) error {
	ctx, cancel := context.WithTimeout(ctx, 2*asideTime)
	defer cancel()
	var there status.Node
	if err := r.Host.Call(ctx, node, "/v1/node", nil, &there); err != nil {
		return err
	}
	order := keepOrder{For: raiseTime}
	for i := range xslices.Refs(there.Instances) {
		isKept := slices.ContainsFunc(there.Holds, func(h status.Hold) bool { return h.Instance == i.Name })
		if slices.Contains(instances, i.Name) && !isKept {
			order.Holds = append(order.Holds, status.Hold{Node: node, Instance: i.Name, Amount: max(failover.Highest-i.Priority, 0), By: r.Node()})
		}
	}
	if len(order.Holds) == 0 {
		return nil
	}
	return r.Host.Call(ctx, node, "/v1/node/keep", order, nil)
}

// isMoving returns an error if the order confirms a move that is no longer expected.
func (o *Operator) isMoving(order *keepOrder) error {
	_, holds := o.Now()
	for _, h := range order.Holds {
		if order.Arrived && !slices.ContainsFunc(holds, func(x status.Hold) bool { return x.Instance == h.Instance }) {
			return host.Errorf(http.StatusConflict, "%s was cancelled meanwhile", h.Instance)
		}
	}
	return nil
}

// same reports whether two times are readings of the same instant.
func same(a, b time.Time) bool { return a.Sub(b).Abs() < 2*time.Second }

// timeout for reverting a change; the vrrp process catches up later
const undoTime = 2 * time.Second

func (o *Operator) restore(changed []status.Hold, previous map[string]hold) {
	err := o.edit(func(s *state) {
		for _, h := range changed {
			if before, had := previous[h.Instance]; had {
				s.Holds[h.Instance] = before
			} else {
				delete(s.Holds, h.Instance)
			}
		}
	})
	if err != nil {
		o.log.Warn("a failed order could not be undone and lasts until it expires", "err", err)
	}
	ctx, cancel := context.WithTimeout(o.life, undoTime)
	defer cancel()
	_ = o.apply(ctx, host.Resignation{}) // retried with the next snapshot
}

// asideOrder keeps the other backups of a moving instance from taking over before the new holder.
// Without For it ends that.
type asideOrder struct {
	Instances []string      `json:"instances"`
	To        string        `json:"to"`
	For       time.Duration `json:"for"`
}

// aside is an instance that moves between two other nodes, or whose interface is about to go down.
type aside struct {
	to     string
	until  clock.Deadline
	backup bool // this node was a backup when the move began
	// ifdown is the cause if the interface goes down. resignedAt is then when the instance left MASTER, or
	// zero until that is known.
	ifdown     string
	resignedAt time.Time
}

func (o *Operator) standAside(ctx context.Context, order *asideOrder) error {
	ctx, cancel := context.WithTimeout(ctx, applyTime)
	defer cancel()
	o.setAside(order, true)
	return o.apply(ctx, host.Resignation{})
}

func (o *Operator) setAside(order *asideOrder, backup bool) {
	now := o.set.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, name := range order.Instances {
		if order.For <= 0 {
			delete(o.aside, name)
			continue
		}
		o.aside[name] = aside{to: order.To, until: now.In(order.For), backup: backup}
	}
}

// standsAside returns the priority override for an instance that has an aside.
func (o *Operator) standsAside(i *ipc.InstanceStatus, now clock.Time) host.Override {
	o.mu.Lock()
	defer o.mu.Unlock()
	x, ok := o.aside[i.Name]
	// A backup that had to take over after all would otherwise hand a cloud address on.
	tookOver := x.backup && i.Routed && i.IsMaster()
	switch {
	case !ok || tookOver || x.until.Passed(now):
		return host.Override{}
	case x.ifdown != "":
		return x.ifdownOverride(i)
	}
	return host.Leave(i, "moves to "+cmp.Or(x.to, "another node"))
}

// heldOrder asks a node to reply as soon as it holds the instances, or after Within with one that
// it lacks.
type heldOrder struct {
	Instances []string      `json:"instances"`
	Within    time.Duration `json:"within"`
}

type heldAnswer struct {
	Missing string `json:"missing"` // empty if it holds them all
}

func (o *Operator) held(ctx context.Context, order *heldOrder) (heldAnswer, error) {
	limit := time.NewTimer(order.Within)
	defer limit.Stop()
	for {
		snap, news := o.set.Last()
		missing := lacks(snap.Instances, order.Instances)
		if missing == "" {
			return heldAnswer{}, nil
		}
		select {
		case <-news:
		case <-limit.C:
			return heldAnswer{missing}, nil
		case <-ctx.Done():
			return heldAnswer{missing}, ctx.Err()
		}
	}
}

// lacks returns the first instance that is not held, or "".
func lacks(all []ipc.InstanceStatus, names []string) string {
	at := slices.IndexFunc(names, func(name string) bool {
		return !slices.ContainsFunc(all, func(i ipc.InstanceStatus) bool { return i.Name == name && i.IsMaster() })
	})
	if at < 0 {
		return ""
	}
	return names[at]
}

// missing sends a heldOrder to a node.
func (o *Operator) missing(ctx context.Context, node string, order *heldOrder) (string, error) {
	var a heldAnswer
	err := o.host.Call(ctx, node, "/v1/node/held", order, &a)
	return a.Missing, err
}

const outdateTime = trialTime // how long outdate retries

// outdate ends a paused or outdated hold on another node. If that fails, the hold applies again.
func (o *Operator) outdate(node string, h status.Hold) {
	ctx, cancel := context.WithTimeout(o.life, outdateTime)
	defer cancel()
	for {
		err := o.host.Call(ctx, node, "/v1/node/keep", keepOrder{Holds: []status.Hold{h}}, nil)
		if err == nil {
			return
		}
		if !clock.Wait(ctx, time.Second) {
			o.log.Warn("an earlier failover may still apply on another node", "node", node, "instance", h.Instance, "err", err)
			return
		}
	}
}

// Returned ends the holds of a returning node that are older than this node's for the same
// instance. It compares ages, so the clocks may differ.
func (o *Operator) Returned(node string) {
	_, holds := o.Now()
	if len(holds) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(o.life, outdateTime)
	defer cancel()
	var there status.Node
	if err := o.host.Call(ctx, node, "/v1/node", nil, &there); err != nil {
		o.log.Warn("an earlier failover may still apply on a node that has returned", "node", node, "err", err)
		return
	}
	snap, _ := o.set.Last()
	for _, own := range holds {
		instance := snap.Named(own.Instance)
		name := nameAt(&there, instance)
		hasName := func(i ipc.InstanceStatus) bool { return i.Name == own.Instance }
		if instance != nil && name == "" && slices.ContainsFunc(there.Instances, hasName) {
			continue // that node uses the name for another virtual router
		}
		for _, h := range there.Holds {
			if h.Instance == cmp.Or(name, own.Instance) && there.Clock.Sub(h.Since) > time.Since(own.Since) {
				o.outdate(node, status.Hold{Instance: h.Instance, Since: h.Since})
			}
		}
	}
}

// nameAt returns another node's name for an instance of this node, or "" if either lacks it.
func nameAt(there *status.Node, i *ipc.InstanceStatus) string {
	for x := range xslices.Refs(there.Instances) {
		if i != nil && host.IsSameRouter(&mesh.Instance{Name: x.Name, Family: x.Family, VRID: x.VRID, VIPs: x.VIPs}, i) {
			return x.Name
		}
	}
	return ""
}
