package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// followPush is watchPush that ends with the addresses that have no holder.
func followPush(ctx context.Context, out io.Writer, c *client.Client, push *client.ConfigAnswer, undo string) (pushResult, error) {
	result := pushResult{Changed: true, Version: push.Version}
	if err := watchPush(ctx, out, c, push.ID, push.Version, slices.Concat(push.Steps...), undo); err != nil {
		return result, err
	}
	result.Vacancies = vacanciesAfterPush(ctx, c, push.Vacancies)
	printVacancies(out, result.Vacancies, "after")
	return result, nil
}

// watchPush prints the progress of a push until it ends. It tolerates a restart of the daemon. undo is
// printed once the version is active.
func watchPush(ctx context.Context, out io.Writer, c *client.Client, id string, version uint64, nodes []string, undo string) error {
	printed := map[string]string{} // the key of the last line about each subject
	once := func(subject, key, text string) {
		if key != "" && printed[subject] != key {
			printed[subject] = key
			fmt.Fprintf(out, "  %-12s %s\n", subject, text)
		}
	}
	say := func(about, text string) { once(about, text, text) }
	var silent time.Time
	var phase watchPhase
	var stall recordStall
	for {
		now, err := c.Configs(ctx)
		switch {
		case ctx.Err() != nil:
			return fmt.Errorf("push %s continues; follow it with `keepmesh config pending`", id)
		case err != nil:
			if silent.IsZero() {
				silent = time.Now()
			}
			if time.Since(silent) > pushWatchTimeout {
				return fmt.Errorf("this node stopped responding during push %s (%w); follow it with `keepmesh config pending` on another node", id, err)
			}
		case now.Push == nil || now.Push.ID != id:
			if e, ok := now.EntryOfPush(id, version); ok && e.Outcome == versions.Kept {
				for _, name := range nodes {
					say(name, "applied") // nodes may finish between two polls, or before the first
				}
			}
			return ended(out, &now, id, version, undo)
		default:
			silent, nodes = time.Time{}, nil
			for _, n := range now.Push.Nodes {
				nodes = append(nodes, n.Name)
			}
			for _, r := range now.Reports {
				say(r.Node, progress(&r))
			}
			stalled := stall.update(&now, time.Now())
			if stalled > pushWatchTimeout && !slices.ContainsFunc(now.Reports, func(r client.ConfigReport) bool { return r.OnTrial }) {
				return fmt.Errorf("no reachable node runs version %d, and the cluster cannot record the result of push %s (%s); "+
					"see `keepmesh status`, and `keepmesh config history` after the repair", version, id, now.CannotRecord)
			}
			switch state := now.Push.State; {
			case stalled > electionTime:
				say("waiting", "the cluster cannot record the result of this push: "+now.CannotRecord)
				if state != versions.Undoing {
					say("rollback", rollbackReason(now.Reports))
				}
			case state == versions.Confirming:
				left := now.ConfirmLeft()
				once("all", "confirm "+countdown(left), "run it. It is rolled back in "+left.Round(time.Second).String()+" unless you run: keepmesh config confirm")
			case state == versions.Undoing:
				say("rollback", now.Push.Why)
			case state == versions.Trying:
				if subject, left := phase.update(&now, time.Now()); left > 0 {
					once(subject, countdown(left), fmt.Sprintf("watching, %s left", left.Round(time.Second)))
				} else {
					key, text := awaitedChecks(now.Reports)
					once("waiting", key, text)
				}
			}
		}
		clock.Wait(ctx, 300*time.Millisecond)
	}
}

// recordStall measures for how long the cluster has been unable to record the result of a push.
type recordStall struct{ since time.Time }

func (s *recordStall) update(c *client.Configs, now time.Time) time.Duration {
	if c.CannotRecord == "" || s.since.IsZero() {
		s.since = now
	}
	return now.Sub(s.since)
}

// rollbackReason returns why a node has rolled back by itself, or "".
func rollbackReason(reports []client.ConfigReport) string {
	for n := range reports {
		if reports[n].Back != "" {
			return reports[n].Back
		}
	}
	return ""
}

// watchPhase estimates the progress of the two phases in which a push only watches: the canary, and
// all nodes at the end. The daemon does not report their deadlines, so it counts from the moment at
// which this command saw a phase begin.
type watchPhase struct {
	applied int       // nodes that run the new version
	since   time.Time // when that number last changed
}

// update returns what is being watched and for how much longer, or 0 outside those phases.
func (w *watchPhase) update(c *client.Configs, now time.Time) (subject string, left time.Duration) {
	applied := 0
	for _, r := range c.Reports {
		if r.OnTrial {
			applied++
		}
	}
	if applied != w.applied {
		w.applied, w.since = applied, now
	}
	push := c.Push
	switch {
	case push.Options.Now:
		return "", 0
	case applied == len(push.Nodes):
		return "all", max(push.Options.Watch, push.Patience) - now.Sub(w.since)
	case applied == 1:
		return "canary", push.Options.Watch - now.Sub(w.since)
	}
	return "", 0
}

// countdown returns a key that changes whenever the remaining time deserves a new line.
func countdown(left time.Duration) string {
	for _, step := range []time.Duration{5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute} {
		if left <= step {
			return step.String()
		}
	}
	return (left + time.Minute - 1).Truncate(time.Minute).String()
}

// pushWatchTimeout is how long the daemon may be unreachable while a push is followed.
const pushWatchTimeout = 30 * time.Second

func progress(r *client.ConfigReport) string {
	switch {
	case r.Back != "":
		return "rolled back"
	case r.OnTrial:
		return "applied"
	case r.Silent:
		return "is unreachable"
	}
	return ""
}

// maxListedChecks limits the checks that one line of the progress names.
const maxListedChecks = 3

// awaitedChecks names the checks that a push waits for, or returns empty strings. The key changes when the
// first of them is decided.
func awaitedChecks(reports []client.ConfigReport) (key, text string) {
	var checks []string
	for n := range reports {
		for _, check := range reports[n].Awaited {
			checks = append(checks, check+" on "+reports[n].Node)
		}
	}
	if len(checks) == 0 {
		return "", ""
	}
	return checks[0], "for the result of " + phrase.FirstOf(checks, maxListedChecks)
}

func ended(out io.Writer, now *client.Configs, id string, version uint64, undo string) error {
	e, ok := now.EntryOfPush(id, version)
	switch {
	case !ok:
		return fmt.Errorf("push %s has ended, but is not in the history; `keepmesh events` shows its outcome", id)
	case e.Version == now.Conflict:
		return fmt.Errorf("version %d conflicts with version %d from the other node; `keepmesh status` shows how to choose", e.Version, now.Kept)
	case e.Outcome == versions.Kept:
		fmt.Fprintln(out, strings.TrimSpace(fmt.Sprintf("version %d is active. %s", e.Version, undo)))
		return nil
	}
	reason := e.Why
	if isLatest := e.Version == now.History[len(now.History)-1].Version; isLatest && now.Advice != "" {
		reason += ". " + now.Advice
	}
	return fmt.Errorf("version %d was rolled back: %s", e.Version, reason)
}

// undoOf says how to return to the version that a push replaces. It is empty for the nodes' own files.
func undoOf(previous uint64) string {
	if previous == 0 {
		return ""
	}
	return fmt.Sprintf("Undo: keepmesh config rollback %d", previous)
}

// undoOfFirstPush says how to return to what the nodes run now, which is their own files or a
// restored version. Call it before the push.
func undoOfFirstPush(ctx context.Context, c *client.Client, skip []string) string {
	if now, err := c.Configs(ctx); err == nil && now.Runs.Version > 0 {
		return undoOf(now.Runs.Version)
	}
	own, err := fetchNodeFiles(ctx, c, "", skip)
	if err != nil {
		return "" // the push reports an unreachable node
	}
	if len(own.unloaded) > 0 {
		return "It cannot be undone, because the previous configuration was overwritten in the file of " + strings.Join(own.unloaded, ", ") + "."
	}
	return "Undo: keepmesh config release --all"
}
