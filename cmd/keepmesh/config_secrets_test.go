package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/effects"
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
			{Node: "older", Effects: versions.Effects{Changes: []string{`+ vrrp_script own: script "/bin/true xanadu3"`}}},
		}
		var out strings.Builder
		hideArguments(&out, nodes, secrets)
		printChanges(&out, nodes)
		if got := out.String(); !strings.Contains(got, want) || strings.Contains(got, "xanadu") != secrets {
			t.Errorf("with secrets %t, got:\n%s", secrets, got)
		}
	}
}

func TestPlanInJSONHasArgumentsOnlyOnRequest(t *testing.T) {
	change := versions.Effects{Changes: []string{`+ script "/bin/true xanadu"`}, Redacted: map[int]string{0: `+ script "/bin/true ..."`}}
	runDir := fakeDaemon(t, func(w http.ResponseWriter, _ *http.Request) {
		_ = json.NewEncoder(w).Encode(client.ConfigAnswer{Checks: []client.ConfigCheck{{Node: "lb1", Effects: change}}})
	})
	for _, secrets := range []bool{false, true} {
		var out strings.Builder
		cmd := planCommand()
		cmd.SetIn(strings.NewReader("global_defs {\n}\n"))
		cmd.SetOut(&out)
		cmd.SetArgs([]string{"--json", "--run-dir", runDir, fmt.Sprint("--secrets=", secrets), "-"})
		if err := cmd.Execute(); err != nil || strings.Contains(out.String(), "xanadu") != secrets {
			t.Errorf("with secrets %t, got the error %v and:\n%s", secrets, err, &out)
		}
	}
}
