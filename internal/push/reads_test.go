package push

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
)

// A node keeps the short name with which it read its configuration until a new one arrives. The new
// configuration must say which of two members it means.
func TestNewConfigurationsDisambiguateShortNames(t *testing.T) {
	text := config.Bundle{Name: "c", Files: []config.BundleFile{{Path: "c", Text: "vrrp_instance V {\n@web3 priority 7\n}\n"}}}
	x := Text{Name: "web3.a.example", NodeID: "web3", DataDir: t.TempDir()}
	if got := x.Reads(text); got != "web3" {
		t.Errorf("alone it reads as %q", got)
	}
	if err := configstore.In(x.DataDir).SetOthers([]string{"web3.b.example"}); err != nil {
		t.Fatal(err)
	}
	if got := x.Reads(text); got != x.Name {
		t.Errorf("beside another web3 it reads as %q", got)
	}
	x.NodeID = "old" // it was renamed
	text.Files[0].Text = "vrrp_instance V {\n@old priority 7\n}\n"
	if got := x.Reads(text); got != "old" {
		t.Errorf("with a previous name it reads as %q", got)
	}
}
