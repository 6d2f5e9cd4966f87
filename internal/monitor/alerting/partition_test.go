package alerting

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/monitor/incident"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// without returns the status of a node that has lost its peer.
func without(peer string, isServed bool) *status.Status {
	a := status.Alarm{Severity: status.Warning, Kind: status.OfNode, Reason: reasoncode.NodeDown, Node: peer, Incident: "node_down/" + peer}
	if !isServed {
		a.Severity, a.Reason = status.Critical, reasoncode.NoHolder
	}
	return &status.Status{Members: []status.Member{{Name: peer, Status: status.MemberDead}}, Alarms: []status.Alarm{a}}
}

func TestRepairSendsOnlyRealOutages(t *testing.T) {
	for name, x := range map[string]struct {
		aServes, bServes bool
		broken           []string // the nodes that cannot deliver until the repair
		want             []string // after the repair
	}{
		"a backup was cut off":       {true, false, []string{"b"}, []string{"resolved node_down"}},
		"an unfenced holder was":     {true, true, []string{"b"}, []string{"resolved node_down"}},
		"both sides could deliver":   {true, false, nil, []string{"resolved no_holder", "resolved node_down"}},
		"nobody served":              {false, false, []string{"a", "b"}, []string{"firing no_holder", "resolved no_holder"}},
		"both held without a switch": {true, true, []string{"a", "b"}, []string{"firing node_down", "resolved node_down"}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, []string{"a", "b"}, func(c *cluster) {
				a, b := c.nodes["a"], c.nodes["b"]
				c.with(func() {
					c.isSplit, c.broken = true, x.broken
					a.view, b.view = without("b", x.aServes), without("a", x.bServes)
				})
				time.Sleep(30 * time.Second)
				c.with(func() { // the webhook and the status are back before gossip is
					c.broken, c.delivered = nil, nil
					a.view, b.view = nil, nil
					a.journal.Reset()
				})
				b.Apply(b.config()) // so that a retry is due
				time.Sleep(3 * time.Second)
				c.with(func() { c.isSplit = false })
				time.Sleep(3 * time.Minute)
				c.with(func() {
					if got := slices.Compact(slices.Sorted(slices.Values(c.delivered))); !slices.Equal(got, x.want) {
						c.t.Errorf("got %q, want %q", got, x.want)
					}
					if log := a.journal.String(); strings.Contains(log, "alarm firing") {
						c.t.Errorf("an alarm that has ended is logged as firing:\n%s", log)
					}
				})
			})
		})
	}
}

func TestAlternatingErrorsAreLoggedOnce(t *testing.T) {
	var log strings.Builder
	s := New(nil, Settings{Log: slog.New(slog.NewTextHandler(&log, nil))})
	timeout, refused := errors.New("exit 28"), errors.New("exit 7")
	for _, err := range []error{timeout, refused, timeout, refused, nil, timeout} {
		s.noteResult(incident.Program, err)
	}
	if lines := strings.Count(log.String(), "\n"); lines != 3 {
		t.Errorf("got %d lines, want 3:\n%s", lines, &log)
	}
}
