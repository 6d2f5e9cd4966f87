package push

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/push/effects"
)

func TestAddressesThatASwitchLoses(t *testing.T) {
	instance := func(vrid, priority int, addresses string) string {
		return fmt.Sprintf("vrrp_instance VI_%d {\ninterface eth0\nvirtual_router_id %[1]d\npriority %d\nvirtual_ipaddress {\n%s\n}\n}\n", vrid, priority, addresses)
	}
	load := func(text string) *config.Config {
		c, _ := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{})
		return c
	}
	const one, both = "10.0.0.1/24", "10.0.0.1/24\n10.0.0.2/24"
	// lb1 has priority 200 and holds, and lb2 has 100. Both have both addresses.
	for name, c := range map[string]struct {
		next   map[string]string
		backup string // the state of lb2
		want   string
	}{
		"nothing changes":               {map[string]string{"lb1": instance(1, 200, both)}, "BACKUP", ""},
		"all nodes drop one":            {map[string]string{"lb1": instance(1, 200, one), "lb2": instance(1, 100, one)}, "BACKUP", "10.0.0.2 (VI_1)"},
		"only a backup keeps one":       {map[string]string{"lb1": instance(1, 200, one)}, "BACKUP", "10.0.0.2 (VI_1)"},
		"a backup drops one":            {map[string]string{"lb2": instance(1, 100, one)}, "BACKUP", ""},
		"a backup drops one, and wins":  {map[string]string{"lb2": instance(1, 250, one)}, "BACKUP", "10.0.0.2 (VI_1)"},
		"the holder drops the instance": {map[string]string{"lb1": ""}, "BACKUP", ""},
		"and the backup is in FAULT":    {map[string]string{"lb1": ""}, "FAULT", "10.0.0.1 (VI_1), 10.0.0.2 (VI_1)"},
		"one gets an instance of its own": {
			map[string]string{"lb1": instance(1, 200, one) + instance(2, 200, "10.0.0.2/24"), "lb2": instance(1, 100, one)}, "BACKUP", "",
		},
	} {
		plan := switchPlan{
			members: []effects.Member{{Name: "lb1", Runs: load(instance(1, 200, both))}, {Name: "lb2", Runs: load(instance(1, 100, both))}},
			next:    map[string]*config.Config{},
		}
		for node, text := range c.next {
			plan.next[node] = load(text)
		}
		var reports []client.ConfigReport
		for node, state := range map[string]string{"lb1": "MASTER", "lb2": c.backup} {
			reports = append(reports, client.ConfigReport{Node: node, Instances: []client.ConfigInstance{{Name: "VI_1", State: state, VIPs: strings.Fields(both)}}})
		}
		if got := strings.Join(plan.lost(reports), ", "); got != c.want {
			t.Errorf("%s: %q is lost, want %q", name, got, c.want)
		}
	}
}

func TestVirtualServersThatASwitchLoses(t *testing.T) {
	load := func(text string) *config.Config {
		c, _ := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{})
		return c
	}
	const server = "virtual_server 10.0.0.1 80 {\nprotocol TCP\nreal_server 10.0.0.5 80 {\n}\n}\n"
	for name, c := range map[string]struct {
		instances  []client.ConfigInstance
		next, want string
	}{
		"the holder keeps it":              {[]client.ConfigInstance{{State: "MASTER"}}, server, ""},
		"the holder drops it":              {[]client.ConfigInstance{{State: "MASTER"}}, "", "TCP 10.0.0.1:80"},
		"a backup drops it":                {[]client.ConfigInstance{{State: "BACKUP"}}, "", ""},
		"a director without VRRP drops it": {nil, "", "TCP 10.0.0.1:80"},
	} {
		plan := switchPlan{members: []effects.Member{{Name: "lb1", Runs: load(server)}}, next: map[string]*config.Config{"lb1": load(c.next)}}
		if got := strings.Join(plan.lostServers([]client.ConfigReport{{Node: "lb1", Instances: c.instances}}), ", "); got != c.want {
			t.Errorf("%s: %q is lost, want %q", name, got, c.want)
		}
	}
}
