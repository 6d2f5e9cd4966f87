package config

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestPools(t *testing.T) {
	instance := func(name string, vrid int, lines string) string {
		return fmt.Sprintf("vrrp_instance %s {\n interface eth0\n virtual_router_id %d\n %s\n virtual_ipaddress {\n 10.0.0.%d\n }\n}\n", name, vrid, lines, vrid)
	}
	group := func(name, lines string) string {
		return fmt.Sprintf("vrrp_sync_group %s {\n group {\n a\n b\n }\n %s\n}\n", name, lines)
	}
	for _, c := range []struct {
		name, text string
		pools      []string
		severity   Severity
		problem    string
	}{
		{name: "default and named", text: instance("a", 1, "spread") + instance("b", 2, "#keepmesh: spread web") + instance("c", 3, ""), pools: []string{"spread", "web", ""}},
		{name: "group", text: instance("a", 1, "") + instance("b", 2, "") + group("g", "spread web"), pools: []string{"web", "web"}},
		{name: "one member", text: instance("a", 1, "") + instance("b", 2, "spread web") + group("g", ""), pools: []string{"web", "web"}},
		{"two pools in a group", instance("a", 1, "spread x") + instance("b", 2, "") + group("g", "spread y"), []string{"y", "y"}, Error, "moves as one unit of pool y"},
		{"same name", instance("a", 1, "") + instance("b", 2, "") + instance("g", 3, "spread") + group("g", "spread"), []string{"", "", "spread"}, Error, "has the same name"},
		{"address owner", instance("a", 1, "spread\n priority 255"), []string{""}, Error, "255 ties the addresses to this host"},
		{"priority", instance("a", 1, "spread\n priority 90"), []string{"spread"}, Note, "is ignored in a pool"},
		{"state MASTER", instance("a", 1, "spread\n state MASTER"), []string{""}, Error, "MASTER without a priority means priority 255"},
		{"off", instance("a", 1, "spread off"), []string{""}, Error, `takes a pool name, not "off"`},
		{"bad name", instance("a", 1, "spread a/b"), []string{""}, Error, "is not a pool name"},
		{"sync daemon", "global_defs {\n lvs_sync_daemon eth0 inst a\n}\n" + instance("a", 1, "spread"), []string{"spread"}, Warning, "every node of a pool has some"},
	} {
		cfg, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: c.text}}}, Options{NodeID: "lb1"})
		var pools []string
		for _, i := range cfg.Instances {
			pools = append(pools, i.Pool)
		}
		if !slices.Equal(pools, c.pools) {
			t.Errorf("%s: pools %q, want %q", c.name, pools, c.pools)
		}
		expected := func(p Problem) bool { return p.Severity == c.severity && strings.Contains(p.Message, c.problem) }
		if c.problem == "" && slices.ContainsFunc(problems, func(p Problem) bool { return p.Severity != Note }) || c.problem != "" && !slices.ContainsFunc(problems, expected) {
			t.Errorf("%s: problems %v, want %q", c.name, problems, c.problem)
		}
	}
}

func TestLoopGetsOneNoteForEachExtension(t *testing.T) {
	text := "$WEB= \\\nvrrp_instance web_${N} { \\\n interface eth0 \\\n virtual_router_id ${N} \\\n spread \\\n end_connections \\\n" +
		" virtual_ipaddress { 10.0.0.${N} } \\\n}\n~SEQ(N, 1, 6) $WEB\n"
	_, problems := Load(Bundle{Name: "k.conf", Files: []BundleFile{{Path: "k.conf", Text: text}}}, Options{NodeID: "lb1"})
	var noted []string
	for _, p := range problems {
		if p.Kind == KindExtension {
			noted = append(noted, p.Keyword)
		}
	}
	if slices.Sort(noted); !slices.Equal(noted, []string{"end_connections", "spread"}) {
		t.Errorf("extensions noted: %q", noted)
	}
}
