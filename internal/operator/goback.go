package operator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// silentError says that clients reached an instance before a planned move, and do not reach it afterwards.
type silentError struct {
	address  string
	instance string
	holder   string // empty if no member has taken over
}

func (e silentError) Error() string {
	if e.holder == "" {
		return fmt.Sprintf("no host replies for %s (%s) on the LAN after the move", e.address, e.instance)
	}
	return fmt.Sprintf("%s (%s) does not reply on the LAN at its new holder %s, whose port may be dead or filter the address", e.address, e.instance, e.holder)
}

// findSilent returns a silentError for the first instance that a move has cut off from the LAN, or nil.
func (o *Operator) findSilent(ctx context.Context, before *status.Status, done []client.HandedOver) error {
	if !slices.ContainsFunc(done, func(h client.HandedOver) bool { return h.Silent != "" }) {
		return nil
	}
	after := host.StatusForDecision(ctx, o.host)
	for _, h := range done {
		was, now := movedInstance(before, &after, &h)
		if h.Silent == "" || now == nil {
			continue
		}
		// A backup with a dead port ends the verification, so earlier replies on that LAN count too.
		if !isVerified(was) && !h.OnSharedLAN {
			continue
		}
		// On some LANs the previous holder cannot hear its successor, although a verification gets through.
		isOnlyUnheard := h.Reached.IsZero() && isVerified(now)
		if now.Owner != h.From && !isOnlyUnheard {
			return silentError{address: h.Silent, instance: h.Instance, holder: now.Owner}
		}
	}
	return nil
}

func isVerified(i *status.Instance) bool { return i.Verified != nil && i.Verified.By != "" }

// movedInstance finds the instance of a handover in an earlier and a later status. now is nil if either lacks it.
func movedInstance(before, after *status.Status, h *client.HandedOver) (was, now *status.Instance) {
	for _, was := range before.Named(h.Instance) {
		found := after.Named(before.Selector(was))
		if was.Owner == h.From && len(found) > 0 {
			return was, found[0]
		}
	}
	return nil, nil
}

// goBack returns the instances of a failed move to their previous holders, with the holds that those had
// before. It returns the error for the operator, which begins with reason.
func (o *Operator) goBack(ctx context.Context, before *status.Status, done []client.HandedOver, by string, reason error) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*moveTime)
	defer cancel()
	after := host.StatusForDecision(ctx, o.host)
	returns := map[string]*transfer{} // by previous holder
	for _, h := range done {
		_, now := movedInstance(before, &after, &h)
		if now == nil || now.Owner == "" || now.Owner == h.From {
			continue // no member has to resign
		}
		if returns[h.From] == nil {
			returns[h.From] = o.newTransfer(&client.Failover{By: by, Hold: trialTime, Force: true}, h.From, new(client.Moved))
		}
		x := returns[h.From]
		x.add(&after, now)
		x.out.Moves = append(x.out.Moves, failover.Move{Instance: now.Name, From: now.Owner, To: h.From})
	}
	var failed error
	for _, node := range slices.Sorted(maps.Keys(returns)) {
		failed = errors.Join(failed, returns[node].moveBack(ctx, before, &after))
	}
	if failed != nil {
		return host.Errorf(client.StatusUndone, "%w. Moving it back has failed too (%w), so check `keepmesh status`", reason, failed)
	}
	o.awaitVerified(ctx, before, done)
	return host.Errorf(client.StatusUndone, "%w. The move was undone; find the cause with `keepmesh preflight`", reason)
}

// verifyPoll is how often awaitVerified reads the status.
const verifyPoll = 200 * time.Millisecond

// awaitVerified waits until the instances that have gone back are verified again, for at most arriveTime.
// Otherwise a script that repeats the command at once would find an unverified address, and keep the move.
func (o *Operator) awaitVerified(ctx context.Context, before *status.Status, done []client.HandedOver) {
	ctx, cancel := context.WithTimeout(ctx, arriveTime)
	defer cancel()
	for {
		after := o.host.Status(ctx)
		isPending := func(h client.HandedOver) bool {
			was, now := movedInstance(before, &after, &h)
			return now != nil && isVerified(was) && !isVerified(now)
		}
		if !slices.ContainsFunc(done, isPending) || !clock.Wait(ctx, verifyPoll) {
			return
		}
	}
}

// moveBack is a transfer that leaves only the holds from before the failed move.
func (x *transfer) moveBack(ctx context.Context, before, after *status.Status) error {
	x.prepare(after)
	x.previous, x.held = nil, nil // the failed move's own undo restores them
	err := x.move(ctx)
	x.aside(context.WithoutCancel(ctx), 0)
	var earlier, ended []status.Hold
	for _, h := range x.holds {
		at := slices.IndexFunc(before.Holds, func(b status.Hold) bool { return b.Node == h.Node && b.Instance == h.Instance })
		if at >= 0 {
			earlier = append(earlier, before.Holds[at])
		} else {
			ended = append(ended, h)
		}
	}
	x.holds, x.previous = ended, earlier
	return x.undo(ctx, err)
}

// wentBack reports whether an error means that a move was undone. Another attempt would cause another outage.
func wentBack(err error) bool {
	reply, ok := errors.AsType[*host.Error](err)
	return ok && reply.Code == client.StatusUndone
}
