package guest

import (
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// With track_checks, clients keep the connections to the server that both directors reach, and get the other
// server back.
func TestDirectorsFollowTheRealServers(t *testing.T) {
	c := prepareDirectors(t, keepmesh, "keep_connections", recipeService(t, "lvs-dr", 80, ""), recipeService(t, "lvs-nat", 81, ""))
	for n, v := range c.services { // each second of waiting is expensive in the emulator
		c.services[n].text = strings.NewReplacer("retry 2", "retry 0", "delay_loop 2", "delay_loop 1").Replace(v.text)
	}
	c.instanceOptions = "nopreempt\ntrack_checks"
	for _, h := range []*lab.Host{c.d1, c.d2} {
		c.launch(h)
		c.holds(c.d1)
	}
	c.copied(c.d1, 0)
	before := &trial{clients: c.open(idle), server: 12}
	before.abandonServer()

	c.failingChecks.Store(checkOf{"s12", "10.2.0.1"}, true)
	c.holds(c.d2)
	if lost, all := before.clients.finish(); len(lost) > 0 || len(all) == 0 {
		t.Errorf("of %d connections, the move lost %s", len(all), tally(lost))
	}
	if got := c.serversInUse(); got != "s11 s12" {
		t.Errorf("after the move, clients reach %q, want both servers", got)
	}

	c.powerOff(c.d2)
	c.holds(c.d1)
	if got := c.serversInUse(); got != "s11" {
		t.Errorf("through the worse director, clients reach %q, want s11", got)
	}
}

// serversInUse returns the real servers that serve new connections.
func (c *directors) serversInUse() string {
	c.t.Helper()
	lost, all := c.open(idle).finish()
	if len(lost) > 0 {
		c.t.Errorf("new connections fail: %s", tally(lost))
	}
	servers := map[string]bool{}
	for _, f := range all {
		servers[f.server] = true
	}
	return strings.Join(slices.Sorted(maps.Keys(servers)), " ")
}
