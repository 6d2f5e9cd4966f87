package operator

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

type planned struct {
	plan      failover.Plan
	what      string
	force     bool
	anyTarget bool // the operator named no node
	until     clock.Deadline
}

const (
	planTime = 10 * time.Minute // how long a plan stays valid
	maxPlans = 100
)

func (o *Operator) remember(plan *failover.Plan, want *client.Failover) {
	now := o.set.Now()
	o.mu.Lock()
	defer o.mu.Unlock()
	for id, p := range o.plans {
		if p.until.Passed(now) || len(o.plans) >= maxPlans {
			delete(o.plans, id)
		}
	}
	plan.ID = strings.ToLower(rand.Text()[:8])
	o.plans[plan.ID] = planned{*plan, want.What, want.Force, want.To == "", now.In(planTime)}
}

// agreed returns the plan for a request. If the request names an earlier plan, that plan must still
// be accurate.
func (o *Operator) agreed(s *status.Status, want *client.Failover) (planned, error) {
	if want.Plan == "" {
		plan, err := failover.New(s, want.What, want.To, want.Force)
		return planned{plan: plan, what: want.What, force: want.Force, anyTarget: want.To == ""}, err
	}
	o.mu.Lock()
	seen, ok := o.plans[want.Plan]
	o.mu.Unlock()
	if !ok || seen.until.Passed(o.set.Now()) {
		return planned{}, host.Errorf(http.StatusConflict, "plan %s does not exist here or is older than %s; make a new one", want.Plan, planTime)
	}
	plan, err := failover.New(s, seen.what, seen.plan.Moves[0].To, seen.force)
	if err == nil {
		err = seen.plan.Differs(&plan)
	}
	if no, ok := errors.AsType[*failover.Refusal](err); ok {
		return planned{}, &failover.Refusal{Code: http.StatusConflict, Why: fmt.Sprintf("the plan is outdated: %s", no.Why), Try: "run the command again for a new one"}
	}
	plan.ID = want.Plan
	seen.plan = plan
	return seen, err
}

const (
	// holdTime is the default for how long an instance stays on its new holder.
	holdTime  = time.Hour
	moveTime  = 2 * arriveTime
	trialTime = moveTime + arriveTime // lifetime of a step that is not confirmed
	// timeout for the holder's reply, even if no node takes over
	resignTime = arriveTime + arriveTime/5
	asideTime  = time.Second // timeout for a backup's reply
)

// failover moves instances. Once started, it finishes even if the caller disconnects.
func (o *Operator) failover(ctx context.Context, want *client.Failover) (client.Moved, error) {
	defer o.noteMove()
	out := client.Moved{Done: []client.HandedOver{}}
	if want.Hold < 0 {
		return out, host.Errorf(http.StatusBadRequest, "hold is %s, which is negative; give a duration in nanoseconds, or 0 for an hour", want.Hold)
	}
	s := host.StatusForDecision(ctx, o.host)
	request, err := o.agreed(&s, want)
	out.Plan = request.plan
	if err != nil {
		return out, err
	}
	if want.DryRun {
		o.remember(&out.Plan, want)
		return out, nil
	}
	want.What, want.Force = request.what, request.force
	var refused []string
	for {
		err := o.transfer(ctx, &s, want, &out)
		if reply, ok := errors.AsType[*host.Error](err); !ok || reply.Code != targetRefused {
			return out, err
		}
		refused = append(refused, out.Moves[0].To)
		next, ok := nextPlan(&s, &request, refused)
		if !ok || !request.anyTarget || len(out.Done) > 0 {
			return out, host.Errorf(http.StatusBadGateway, "%s", err)
		}
		next.ID, next.Notes = out.Plan.ID, append(next.Notes, fmt.Sprintf("the move to %s failed (%v)", out.Moves[0].To, err))
		out.Plan = next
	}
}

// nextPlan returns the plan for the next node in the order of succession that a cloud provider has
// not refused.
func nextPlan(s *status.Status, request *planned, refused []string) (failover.Plan, bool) {
	for _, p := range failover.Instances(s, request.what)[0].Places(s) {
		if slices.Contains(refused, p.Node) {
			continue
		}
		if plan, err := failover.New(s, request.what, p.Node, request.force); err == nil {
			return plan, true
		}
	}
	return failover.Plan{}, false
}

// transfer carries out the plan in out, or reverts it.
func (o *Operator) transfer(ctx context.Context, s *status.Status, want *client.Failover, out *client.Moved) error {
	x := o.newTransfer(want, out.Moves[0].To, out)
	for _, i := range failover.Instances(s, want.What) {
		x.add(s, i)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), moveTime+x.providerTime)
	defer cancel()
	x.prepare(s)
	if err := x.endTargetDelay(ctx, s); err != nil {
		return err
	}
	err := x.run(ctx, s)
	x.aside(context.WithoutCancel(ctx), 0)
	if _, isSilent := errors.AsType[silentError](err); isSilent {
		return o.goBack(ctx, s, out.Done, want.By, x.undo(ctx, err))
	}
	if err != nil {
		return x.undo(ctx, err)
	}
	return nil
}

type transfer struct {
	o            *Operator
	by           string
	hold         time.Duration
	force        bool
	to           string
	out          *client.Moved
	providerTime time.Duration // extra time for a cloud provider; 0 if none is involved

	instances map[string]*status.Instance // those that move, by this node's name for them
	selectors map[string]string           // find them in a later status; see status.Status.Selector

	// A hold has its node's name for the instance, and the lists have this node's.
	holds    []status.Hold       // for the new holder
	previous []status.Hold       // from earlier failovers, on nodes that no longer hold
	held     []status.Hold       // on the current holders; they end with the resignation
	holders  map[string][]string // instances by holder
	backups  map[string][]string // instances by the other nodes that could take them
}

func (o *Operator) newTransfer(want *client.Failover, to string, out *client.Moved) *transfer {
	return &transfer{
		o: o, by: want.By, hold: cmp.Or(want.Hold, holdTime), force: want.Force, to: to, out: out,
		instances: map[string]*status.Instance{}, selectors: map[string]string{},
	}
}

// add includes an instance of s in the transfer.
func (x *transfer) add(s *status.Status, i *status.Instance) {
	x.instances[i.Name] = i
	x.selectors[i.Name] = s.Selector(i)
	if i.Cloud != nil {
		x.providerTime = switchTime
	}
}

func (x *transfer) prepare(s *status.Status) {
	x.holders, x.backups = map[string][]string{}, map[string][]string{}
	for _, m := range x.out.Moves {
		x.holds = append(x.holds, status.Hold{Node: x.to, Instance: x.nameOn(x.to, m.Instance), Amount: m.Amount, By: x.by})
		if !m.Foreign {
			x.holders[m.From] = append(x.holders[m.From], m.Instance)
		}
		for _, p := range x.instances[m.Instance].Places(s) {
			if p.Live && p.IsBackup() && p.Node != x.to && p.Node != m.From {
				x.backups[p.Node] = append(x.backups[p.Node], m.Instance)
			}
		}
	}
	for _, h := range s.Holds {
		at := slices.IndexFunc(x.out.Moves, func(m failover.Move) bool {
			return x.nameOn(h.Node, m.Instance) == h.Instance && !slices.Contains(s.NamesakeNodes(x.instances[m.Instance]), h.Node)
		})
		switch {
		case at < 0 || h.Node == x.to:
		case h.Node == x.out.Moves[at].From:
			x.held = append(x.held, h)
		default:
			x.previous = append(x.previous, h)
		}
	}
}

// nameOn returns a node's name for an instance. As in keepalived, each node may use another one.
func (x *transfer) nameOn(node, instance string) string { return x.instances[instance].NameOn(node) }

func (x *transfer) namesOn(node string, instances []string) []string {
	return xslices.Map(instances, func(instance string) string { return x.nameOn(node, instance) })
}

// ownName is the inverse of nameOn, for an instance that moves.
func (x *transfer) ownName(node, name string) string {
	for _, m := range x.out.Moves {
		if x.nameOn(node, m.Instance) == name {
			return m.Instance
		}
	}
	return name
}

// resignation returns the order by which a node hands instances over to the new holder.
func (x *transfer) resignation(node string, instances []string) resignOrder {
	return resignOrder{
		Instances: x.namesOn(node, instances), Cause: "failover to " + x.to + " by " + x.by,
		To: x.to, NamesAtTarget: x.namesOn(x.to, instances), Force: x.force,
	}
}

// run moves the instances, and keeps them at the new holder unless they are silent there.
func (x *transfer) run(ctx context.Context, before *status.Status) error {
	if err := x.move(ctx); err != nil {
		return err
	}
	if !x.force {
		if err := x.o.findSilent(ctx, before, x.out.Done); err != nil {
			return err
		}
	}
	return x.confirm(ctx)
}

// move raises the new holder's priority, and then makes the old holders resign.
func (x *transfer) move(ctx context.Context) error {
	if err := x.o.host.Call(ctx, x.to, "/v1/node/keep", keepOrder{Holds: x.holds, For: trialTime + x.providerTime, Then: x.hold, Unforced: !x.force}, nil); err != nil {
		return err
	}
	x.aside(ctx, trialTime+x.providerTime)
	// An earlier failover must not pull the instances back.
	for _, h := range x.previous {
		if err := x.o.host.Call(ctx, h.Node, "/v1/node/keep", keepOrder{Holds: []status.Hold{{Instance: h.Instance}}, Pause: trialTime + x.providerTime}, nil); err != nil {
			return err
		}
	}
	if err := x.resign(ctx); err != nil {
		return err
	}
	return x.arrived(ctx)
}

// resign makes all holders hand over in parallel, because cloud providers can be slow.
func (x *transfer) resign(ctx context.Context) error {
	nodes := slices.Sorted(maps.Keys(x.holders))
	done, failed := make([][]client.HandedOver, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for n, node := range nodes {
		all.Go(func() { done[n], failed[n] = x.resignAt(ctx, node) })
	}
	all.Wait()
	for n, node := range nodes {
		if failed[n] != nil {
			continue
		}
		for _, h := range done[n] {
			h.Instance, h.To = x.ownName(node, h.Instance), x.to
			x.out.Done = append(x.out.Done, h)
		}
		for _, h := range x.held {
			if h.Node == node {
				x.previous = append(x.previous, h)
			}
		}
	}
	return errors.Join(failed...)
}

// resignAt makes one holder hand over. If its reply is lost, the new holder's state decides.
func (x *transfer) resignAt(ctx context.Context, node string) (done []client.HandedOver, err error) {
	answer, cancel := context.WithTimeout(ctx, resignTime+x.providerTime)
	defer cancel()
	err = x.o.host.Call(answer, node, "/v1/node/resign", x.resignation(node, x.holders[node]), &done)
	if reply, ok := errors.AsType[*host.Error](err); ok && (reply.Code == http.StatusGatewayTimeout || reply.Code == http.StatusConflict) {
		waitCtx, cancel := context.WithTimeout(ctx, arriveTime)
		defer cancel()
		if x.arrived(waitCtx) != nil {
			return nil, err
		}
		for _, name := range x.namesOn(node, x.holders[node]) {
			done = append(done, client.HandedOver{Instance: name, From: node, Problem: err.Error()})
		}
		return done, nil
	}
	return done, err
}

// strayTimeout is how long to wait for the new holder before checking whether another node took
// over.
const strayTimeout = time.Second

func (x *transfer) arrived(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, moveTime) // the providers have switched by now
	defer cancel()
	order := heldOrder{Within: strayTimeout}
	for _, h := range x.holds {
		order.Instances = append(order.Instances, h.Instance)
	}
	for unreachable := false; ; {
		missing, err := x.o.missing(ctx, x.to, &order)
		if err == nil && missing == "" {
			return nil
		}
		if missing == "" {
			missing = order.Instances[0]
		}
		missing = x.ownName(x.to, missing)
		if ctx.Err() != nil && unreachable {
			return fmt.Errorf("%s became unreachable before it took %s; keepmesh status shows which node holds it now", x.to, missing)
		}
		if ctx.Err() != nil {
			return fmt.Errorf("%s has not taken %s within %s; keepmesh explain %s shows why", x.to, missing, moveTime, missing)
		}
		if unreachable = err != nil; !unreachable {
			x.moveOn(ctx, missing)
			continue
		}
		clock.Wait(ctx, strayTimeout) // the node is unreachable for now
	}
}

// moveOn makes a backup resign that took over before the new holder.
func (x *transfer) moveOn(ctx context.Context, instance string) {
	s := x.o.host.Status(ctx)
	for _, i := range s.Named(x.selectors[instance]) {
		if i.Held == status.ByOne && slices.Contains(x.backups[i.Owner], instance) {
			_ = x.o.host.Call(ctx, i.Owner, "/v1/node/resign", x.resignation(i.Owner, []string{instance}), nil)
			return
		}
	}
}

func (x *transfer) confirm(ctx context.Context) error {
	for tries := 1; ; tries++ {
		now := time.Now()
		err := x.o.host.Call(ctx, x.to, "/v1/node/keep", keepOrder{Holds: x.holds, For: x.hold, Arrived: true, Unforced: !x.force}, nil)
		if err == nil {
			x.out.Until = now.Add(x.hold)
			break
		}
		var reply *host.Error
		if tries == 3 || !errors.As(err, &reply) || reply.Code != http.StatusGatewayTimeout {
			return fmt.Errorf("%s took it but cannot keep it: %w", x.to, err)
		}
	}
	for _, h := range x.previous {
		go x.o.outdate(h.Node, status.Hold{Instance: h.Instance})
	}
	s := x.o.host.Status(ctx)
	for n := range x.out.Done {
		x.out.Done[n].Skew = skewAt(&s, x.selectors[x.out.Done[n].Instance], x.to)
	}
	return nil
}

// undo reverts the orders to the new holder and to the nodes of earlier failovers. On an
// unreachable node they expire.
func (x *transfer) undo(ctx context.Context, reason error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
	defer cancel()
	var late []string
	send := func(node string, order keepOrder) {
		if err := x.o.host.Call(ctx, node, "/v1/node/keep", order, nil); err != nil {
			late = append(late, node)
		}
	}
	ends := make([]status.Hold, len(x.holds))
	for n, h := range x.holds {
		ends[n] = status.Hold{Instance: h.Instance}
	}
	send(x.to, keepOrder{Holds: ends})
	for _, h := range x.previous {
		send(h.Node, keepOrder{Holds: []status.Hold{h}, For: time.Until(h.Until), Unforced: true})
	}
	if len(late) > 0 && reason != nil {
		return fmt.Errorf("%w; %s returns to its configured priority within %s", reason, strings.Join(late, " and "), trialTime)
	}
	return reason
}

// aside keeps the other backups from taking over for the given time, or ends that with 0. A backup
// that is unreachable or does not know the order is ignored.
func (x *transfer) aside(ctx context.Context, limit time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, asideTime)
	defer cancel()
	host.Parallel(slices.Collect(maps.Keys(x.backups)), func(node string) error {
		err := x.o.host.Call(ctx, node, "/v1/node/aside", asideOrder{Instances: x.namesOn(node, x.backups[node]), To: x.to, For: limit}, nil)
		if err != nil {
			x.o.log.Debug("a backup did not lower its priority", "node", node, "err", err)
		}
		return err
	})
}

// skewAt returns a node's Skew_Time, which is its Active_Down_Interval modulo the advert interval.
func skewAt(s *status.Status, instance, node string) time.Duration {
	for _, i := range s.Named(instance) {
		for _, p := range i.Places(s) {
			if p.Node == node && i.AdvertMS > 0 {
				return time.Duration(p.DownMS%i.AdvertMS) * time.Millisecond
			}
		}
	}
	return 0
}
