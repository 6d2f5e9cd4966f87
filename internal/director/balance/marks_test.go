package balance

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

func TestMarksFollowTheirKeywords(t *testing.T) {
	const text = "global_defs {\n nftables_ipvs mine\n nftables_ipvs_priority 7\n nftables_ipvs_start_fwmark 77\n nftables_counters\n}\n"
	c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
	if c == nil {
		t.Fatal(problems)
	}
	if got, want := markSettingsOf(&c.Global), (netif.Tables{Name: "mine", Priority: 7, Counters: true}); got != want {
		t.Errorf("the table is %+v, want %+v", got, want)
	}
	if give := new(marks).allocator(c); give == nil || give("web", lvs.TCP) != 77 || give("web", lvs.UDP) != 78 {
		t.Error("the first marks are not 77 and 78")
	}
	c.Global = config.Global{}
	if new(marks).allocator(c) != nil {
		t.Error("marks are allocated without nftables_ipvs")
	}
}
