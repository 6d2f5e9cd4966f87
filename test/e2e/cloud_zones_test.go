package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// documentedPolicy returns the IAM policy in the manual that allows an action.
func documentedPolicy(t *testing.T, action string) string {
	t.Helper()
	manual, err := os.ReadFile("../../docs/clouds.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range regexp.MustCompile("(?s)```json\n(.*?)```").FindAllSubmatch(manual, -1) {
		if policy := string(m[1]); strings.Contains(policy, action) {
			return strings.TrimSpace(policy)
		}
	}
	t.Fatalf("docs/clouds.md has no policy with %s", action)
	return ""
}

// A planned move and a failover between two zones, against moto with the documented policies. moto
// runs in the router's namespace, under the interpreter that KEEPMESH_MOTO names.
func TestAWSAcrossZones(t *testing.T) {
	python := os.Getenv("KEEPMESH_MOTO")
	if python == "" {
		t.Skip("make soak installs moto")
	}
	script, err := os.ReadFile("testdata/moto_vpc.py")
	if err != nil {
		t.Fatal(err)
	}
	for name, way := range map[string]struct{ options, action, key, policy string }{
		"route":         {"route TABLES", "ec2:ReplaceRoute", cloudVIP + "/32", "quorum"},
		"default route": {"route TABLES destination 0.0.0.0/0", "ec2:ReplaceRoute", "0.0.0.0/0", "availability"},
		"Elastic IP":    {"eip " + cloudVIP, "ec2:AssociateAddress", "eip", "availability"},
	} {
		t.Run(name, func(t *testing.T) {
			c := newRoutedFleet(t, fleetOptions{conf: clouded("")}, func(n int) string {
				return fmt.Sprintf("aws %s endpoint http://%s:5000 metadata http://%[2]s:%d\n    fencing_policy %s", way.options, cloudRouter, 8000+n, way.policy)
			})
			c.write(c.router, "/etc/keepmesh/moto_vpc.py", 0o644, string(script))
			args := []string{python, "-B", "/etc/keepmesh/moto_vpc.py", cloudRouter, cloudVIP, documentedPolicy(t, way.action)}
			for _, m := range c.nodes {
				args = append(args, macOf(c.run(m.Host, "ip", "-o", "link", "show", "dev", "eth0").Stdout))
			}
			moto, err := c.router.Start(lab.Cmd{Argv: args})
			if err != nil {
				t.Fatal(err)
			}
			ready, err := moto.WaitOutput(deadline(t, 3*time.Minute), regexp.MustCompile(`ready (\S+)\n`))
			if err != nil {
				t.Fatal(err)
			}
			web := &http.Client{Transport: &http.Transport{DialContext: c.router.DialContext}, Timeout: waitTimeout}
			arrives := func(node string) {
				t.Helper()
				var at map[string]string
				c.eventually("moto to have it at "+node, func() bool {
					res, err := web.Get("http://" + cloudRouter + ":8000/at")
					if err != nil {
						return false
					}
					defer res.Body.Close()
					return json.NewDecoder(res.Body).Decode(&at) == nil && at[way.key] == node
				}, func() string { return fmt.Sprint(at) })
				c.assign(node)
				c.served(node)
			}
			for _, m := range c.nodes {
				m.conf = strings.Replace(m.conf, "TABLES", ready[1], 1)
				c.start(m)
			}
			arrives("n1")
			for _, m := range c.nodes[1:] {
				c.cluster(m, "hear n1 by the mesh", hearsByMesh)
			}
			if code, text := c.cli(c.node(1), "preflight"); code != 0 {
				t.Errorf("preflight exits with %d: %s", code, text)
			}
			if code, text := c.cli(c.node(1), "failover", fleetName, "--to", "n2"); code != 0 {
				t.Fatalf("failover exits with %d: %s", code, text)
			}
			arrives("n2")
			c.powerOff(c.node(2))
			arrives("n1")
		})
	}
}
