package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// The counters of end_connections are polled after a move until they cover the listed connections.
const endedPollInterval, endedTimeout = 100 * time.Millisecond, 2 * time.Second

// connectionsOf returns the state of end_connections for the instances that move, by name. It is empty
// if the status is unavailable, which is no reason to fail a move.
func connectionsOf(ctx context.Context, c *client.Client, what string) map[string]*status.EndConnections {
	s, _ := c.Status(ctx)
	out := map[string]*status.EndConnections{}
	for _, i := range failover.Instances(&s, what) {
		if i.Connections != nil {
			out[i.Name] = i.Connections
		}
	}
	return out
}

// printEndedConnections prints what end_connections has done since before the moves.
func printEndedConnections(ctx context.Context, w io.Writer, c *client.Client, what string, moves []failover.Move, before map[string]*status.EndConnections) {
	moves = slices.DeleteFunc(slices.Clone(moves), func(m failover.Move) bool { return before[m.Instance] == nil || before[m.Instance].Listed == 0 })
	if len(moves) == 0 {
		return
	}
	for deadline := time.Now().Add(endedTimeout); ; {
		after, text, complete := connectionsOf(ctx, c, what), "", true
		for _, m := range moves {
			line, done := endedText(m, before[m.Instance], after[m.Instance])
			text, complete = text+line, complete && done
		}
		if complete || time.Now().After(deadline) || !clock.Wait(ctx, endedPollInterval) {
			fmt.Fprint(w, text)
			return
		}
	}
}

// endedText describes one move, and reports whether all listed connections are accounted for.
func endedText(m failover.Move, before, after *status.EndConnections) (line string, complete bool) {
	var parts []string
	complete = true
	add := func(node, format string, counter func(status.EndedConnections) uint64) {
		was, enabled := before.On(node)
		now, reachable := after.On(node)
		if !enabled || !reachable {
			parts = append(parts, node+" does not report end_connections")
			return
		}
		count := counter(now) - min(counter(was), counter(now)) // a restart resets the counters
		parts = append(parts, fmt.Sprintf(format, count, node))
		complete = complete && count >= uint64(before.Listed)
	}
	add(m.From, "%d connections closed on %s", func(n status.EndedConnections) uint64 { return n.Closed })
	add(m.To, "%d clients notified by %s", func(n status.EndedConnections) uint64 { return n.Notified })
	line = m.Instance + ": " + strings.Join(parts, ", ")
	if !complete {
		line += fmt.Sprintf(" so far (%d were listed)", before.Listed)
	}
	return line + "\n", complete
}
