package e2e

import (
	"encoding/json"
	"strings"
	"testing"
)

// A program can follow a failover in events --json without reading any text.
func TestEventsCarryReasonCodes(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.moved(f.node(1), "maintenance", "on")
	f.holds(fleetVIP, "n2")
	f.happened(f.node(2), "BACKUP -> MASTER")
	_, out := f.cli(f.node(3), "events", "--json")
	seen := map[string]bool{}
	for line := range strings.Lines(out) {
		var e struct{ Node, Kind, Reason, From, To string }
		if err := json.Unmarshal([]byte(line), &e); err != nil {
			t.Fatalf("%v in %q", err, line)
		}
		if e.Reason == "" || e.Reason == "unspecified" || e.Kind == "" || (e.Kind == "state") != (e.To != "") {
			t.Errorf("incomplete event: %s", line)
		}
		seen[strings.TrimSpace(e.Node+" "+e.Reason+" "+e.From+" "+e.To)] = true
	}
	for _, want := range []string{"n1 startup INIT BACKUP", "n1 maintenance_started", "n1 handover MASTER BACKUP", "n2 master_resigned BACKUP MASTER", "n3 member_alive"} {
		if !seen[want] {
			t.Errorf("no event %q in\n%s", want, out)
		}
	}
}
