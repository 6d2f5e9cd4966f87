package confmerge

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestLostDifferencesAreNamed(t *testing.T) {
	with := func(lines string) *config.Bundle {
		text := "vrrp_instance VI {\n interface eth0\n virtual_router_id 5\n" + lines + "\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
		return &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}
	}
	merged := with("@lb1 priority 100\n@lb2 priority 90\n@lb2 preempt_delay 5")
	for lines, want := range map[string][]string{
		"priority 100":                                         {"lb2: vrrp_instance VI preempt_delay", "lb2: vrrp_instance VI priority"},
		"@lb1 priority 80\n@lb2 priority 120":                  {"lb2: vrrp_instance VI preempt_delay"},
		"@lb2 priority 70\n@lb2 preempt_delay 9\nadvert_int 2": nil,
	} {
		got := LostDifferences(merged, with(lines), "lb1", []string{"lb1", "lb2"})
		if slices.Sort(got); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", lines, got, want)
		}
	}
}
