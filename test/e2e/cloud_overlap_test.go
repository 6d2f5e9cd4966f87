package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// The successor serves clients as a backup while the provider has not confirmed the switch. The
// network has neither multicast nor protocol 112, which preflight accepts.
func TestBothNodesAcceptTrafficDuringAPlannedMove(t *testing.T) {
	t.Parallel()
	c := newCloudFleet(t, fleetOptions{unfenced: true, advert: fast, conf: clouded("")})
	c.run(c.Switch(), "nft", "table bridge cloud { chain c { type filter hook forward priority 0; ip protocol 112 drop; ip daddr 224.0.0.0/4 drop; }; }")
	for _, m := range c.nodes {
		c.start(m)
	}
	c.served("n1")
	for _, m := range c.nodes[1:] {
		c.cluster(m, "hear n1 by the mesh", hearsByMesh)
	}
	if code, text := c.cli(c.node(1), "preflight"); code != 0 {
		t.Errorf("preflight exits with %d: %s", code, text)
	}
	c.mu.Lock()
	c.hung = cloudVIP
	c.mu.Unlock()
	done := make(chan string, 1)
	go func() {
		r, err := c.node(1).Run(deadline(t, 2*waitTimeout), binary, "failover", fleetName, "--to", "n3", "--run-dir", lab.RunDir)
		done <- fmt.Sprint(err, r.Stdout, r.Stderr)
	}()
	c.holds(cloudVIP, "n1", "n3")
	c.run(c.router, "ip", "route", "replace", cloudVIP, "via", "10.7.0.3") // reads still show n1
	c.eventually("the client to reach the backup", c.reached, c.moved)
	c.assign("n3")
	if text := <-done; !strings.HasPrefix(text, "<nil>") || !strings.Contains(text, "the gap was not measured (both nodes accepted traffic") {
		t.Errorf("failover returned %s", text)
	}
	c.served("n3")

	// An overlap that no takeover follows expires.
	c.set("no permission", 0)
	if code, text := c.cli(c.node(3), "failover", fleetName, "--to", "n2"); code == 0 {
		t.Errorf("a refused failover succeeds: %s", text)
	}
	c.served("n3")
}
