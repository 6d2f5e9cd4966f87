package main

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/effects"
)

func TestPlanInALogHasArgumentsOnlyOnRequest(t *testing.T) {
	load := func(password string) *config.Config {
		text := "vrrp_script db {\n script \"/bin/true -p" + password + "\"\n}\n"
		c, _ := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
		return c
	}
	for secrets, want := range map[bool]string{true: "-pxanadu2", false: `script "/bin/true ..." (hidden arguments changed)`} {
		nodes := []client.ConfigCheck{
			{Node: "lb1", Effects: effects.Between(load("xanadu1"), load("xanadu2"), false)},
			{Node: "older", Effects: effects.Effects{Changes: []string{`+ vrrp_script own: script "/bin/true xanadu3"`}}},
		}
		var out strings.Builder
		hideArguments(&out, nodes, secrets)
		printChanges(&out, nodes)
		if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "xanadu") != secrets {
			t.Errorf("with secrets %t, got:\n%s", secrets, got)
		}
	}
}
