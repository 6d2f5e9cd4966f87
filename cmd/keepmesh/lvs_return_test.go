package main

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestAnUndrainIsCompleteWhenTheHolderSendsClients(t *testing.T) {
	wait := returnWait{Drained: &client.Drained{Servers: []client.DrainedServer{{Real: "r", Virtual: "v"}}}, wasUndrained: map[int]bool{}}
	up := status.RealServer{Name: "r", Alive: true, InTable: true, Weight: 1, EffectiveWeight: 1}
	drained := status.RealServer{Name: "r", Alive: true, InTable: true, Weight: 1, Drain: &status.Drain{}}
	for _, step := range []struct {
		server    status.RealServer
		uncounted string
		want      string
	}{
		{drained, "", "r of v is still drained on lb1"},
		{status.RealServer{Name: "r", Weight: 1, Reason: "refused"}, "", "r of v is down (refused)"},
		{up, "nobody holds it", "the holder of v is unknown"},
		{up, "", ""},
		{drained, "", "error: r of v has been drained again"},
		{status.RealServer{Name: "r", Alive: true, InTable: true}, "", "error: r of v has weight 0"},
		{status.RealServer{Name: "other"}, "", "error: r of v is not in the holder's configuration"},
	} {
		v := status.VirtualServer{Name: "v", Node: "lb1", Kernel: status.KernelOK, Uncounted: step.uncounted, RealServers: []status.RealServer{step.server}}
		got, err := wait.obstacle(&status.LVS{VirtualServers: []status.VirtualServer{v}})
		if err != nil {
			got = "error: " + err.Error()
		}
		if !strings.HasPrefix(got, step.want) || (got == "") != (step.want == "") {
			t.Errorf("got %q, want %q", got, step.want)
		}
	}
}

func TestAnUndrainSkipsServicesWithoutWeight(t *testing.T) {
	wait := returnWait{Drained: &client.Drained{Servers: []client.DrainedServer{{Real: "r", Virtual: "a"}, {Real: "r", Virtual: "b"}}}, wasUndrained: map[int]bool{}}
	service := func(name string, weight int, isAlive bool) status.VirtualServer {
		r := status.RealServer{Name: "r", Alive: isAlive, InTable: isAlive, Weight: weight, EffectiveWeight: weight}
		return status.VirtualServer{Name: name, Kernel: status.KernelOK, RealServers: []status.RealServer{r}}
	}
	for name, c := range map[string]struct {
		a, b         status.VirtualServer
		waits, fails bool
	}{
		"the other is up":      {a: service("a", 0, true), b: service("b", 1, true)},
		"the skipped one down": {a: service("a", 0, false), b: service("b", 1, true)},
		"the other is down":    {a: service("a", 0, true), b: service("b", 1, false), waits: true},
		"none remains":         {a: service("a", 0, true), b: service("b", 0, true), fails: true},
	} {
		got, err := wait.obstacle(&status.LVS{VirtualServers: []status.VirtualServer{c.a, c.b}})
		if (got != "") != c.waits || (err != nil) != c.fails {
			t.Errorf("%s: got %q and %v", name, got, err)
		}
	}
}
