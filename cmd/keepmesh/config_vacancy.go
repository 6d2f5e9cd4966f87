package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// firstHolderTime returns how long the result of a push waits for the first holders of new instances. That is
// their longest timeout with a margin, within limits. It is 0 if no instance expects a holder.
func firstHolderTime(instances []status.Instance) (wait time.Duration) {
	const margin, minWait, maxWait = 3 * time.Second, 6 * time.Second, time.Minute
	for _, i := range instances {
		if !expectsHolder(i) {
			continue
		}
		downMS := i.DownMS
		for _, p := range i.Peers {
			downMS = max(downMS, p.DownMS)
		}
		wait = max(wait, minWait, time.Duration(downMS)*time.Millisecond+margin)
	}
	return min(wait, maxWait)
}

// printVacancies warns of the addresses without a holder. when is "before" or "after".
func printVacancies(out io.Writer, vacancies []status.Vacancy, when string) {
	for n, v := range vacancies {
		if n == maxChanges {
			fmt.Fprintf(out, "WARNING: %d more instances have no holder; `keepmesh status` lists all\n", len(vacancies)-n)
			return
		}
		fmt.Fprintf(out, "WARNING: %s %s this push; `keepmesh explain %s` shows why\n", v, when, v.Instance)
	}
}

// vacanciesAfterPush returns the addresses that have no holder now. It falls back to those from before
// the push if the daemon does not reply.
func vacanciesAfterPush(ctx context.Context, c *client.Client, before []status.Vacancy) []status.Vacancy {
	began := time.Now()
	s, err := c.Status(ctx)
	for err == nil && time.Since(began) < firstHolderTime(s.Instances) && clock.Wait(ctx, healthPollInterval) {
		s, err = c.Status(ctx)
	}
	if err == nil && len(s.Vacancies()) > 0 {
		s, err = c.StatusForDecision(ctx) // the holder may only be slow to report
	}
	if err != nil {
		return before
	}
	return s.Vacancies()
}

// expectsHolder reports whether an instance has no holder, but a node that is not in FAULT.
func expectsHolder(i status.Instance) bool {
	mayHold := func(state string) bool { return state != "" && ipc.RouterState(state) != ipc.Fault }
	peerMayHold := func(p status.Peer) bool { return p.Live && mayHold(p.State) }
	return i.IsVacant() && (mayHold(i.State) || slices.ContainsFunc(i.Peers, peerMayHold))
}
