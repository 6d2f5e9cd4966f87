package whatif

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestLostCheckMovesTheAddress(t *testing.T) {
	hold := status.Status{Holds: []status.Hold{{Node: "lb1", Instance: "VI", Amount: 50}}}
	maintenance := status.Status{Maintenance: []status.Maintenance{{Node: "lb2"}}}
	for name, c := range map[string]struct {
		weight   string
		status   status.Status
		lb1, lb2 []ipc.Term
	}{
		"fault":       {weight: "0"},
		"reverse":     {weight: "0 reverse"},
		"penalty":     {weight: "-20"},
		"bonus":       {weight: "5", lb1: []ipc.Term{{Tracker: "file:f", Amount: 20, Value: 4}}, lb2: []ipc.Term{{Tracker: "file:f", Amount: 20, Value: 4}}},
		"hold":        {weight: "-20", status: hold, lb1: []ipc.Term{{Tracker: "operator", Amount: 50}}},
		"maintenance": {weight: "-20", status: maintenance, lb2: []ipc.Term{{Tracker: "operator", Amount: -254}}},
	} {
		text := "track_file f {\nfile /run/f\n}\nvrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\n@lb1 priority 110\n" +
			"virtual_ipaddress {\n10.0.0.100/24\n}\ntrack_file {\nf weight " + c.weight + "\n}\n}\n"
		c.status.Instances = []status.Instance{{Name: "VI", Peers: []status.Peer{{Node: "lb1", Live: true, Terms: c.lb1}, {Node: "lb2", Live: true, Terms: c.lb2}}}}
		q := &Question{Mesh: &config.Mesh{}, Faults: []string{"lb1 loses file:f"}}
		for _, node := range []string{"lb1", "lb2"} {
			n := Node{Name: node, Text: config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}}
			n.Present(&c.status)
			q.Nodes = append(q.Nodes, n)
		}
		steps, err := Ask(q)
		if err != nil {
			t.Fatal(name, err)
		}
		if i := steps[1].Instances[0]; fmt.Sprint(i.Before, i.Holders) != "[lb1] [lb2]" {
			t.Errorf("%s: the address goes from %v to %v", name, i.Before, i.Holders)
		}
	}
}

func TestRunningPreemptDelayKeepsTheHolderAtFirst(t *testing.T) {
	q := question("availability", 1)
	files := q.Nodes[0].Text.(config.Bundle).Files
	files[0].Text = strings.Replace(files[0].Text, "advert_int 1", "preempt_delay 60", 1)
	q.Status = &status.Status{Instances: []status.Instance{{Name: "VI_1", Held: status.ByOne, Owner: "lb2"}}}
	if steps, err := Ask(q); err != nil || !slices.Equal(steps[0].Instances[0].Holders, []string{"lb2"}) {
		t.Errorf("%+v, %v", steps, err)
	}
}
