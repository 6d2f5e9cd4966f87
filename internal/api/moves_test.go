package api

import (
	"testing"

	"github.com/keepmesh/keepmesh/mesh"
)

func TestGossipConfirmsOnlyAnUnambiguousHolder(t *testing.T) {
	held := mesh.Instance{Name: "VI_1", VRID: 1, State: "MASTER", VIPs: []string{"10.0.0.100/24"}}
	for name, c := range map[string]struct {
		other mesh.Instance
		want  string
	}{
		"a backup":        {mesh.Instance{Name: "VI_1", VRID: 1, State: "BACKUP", VIPs: held.VIPs}, "lb1"},
		"a second holder": {held, ""},
		"another name":    {mesh.Instance{Name: "web", VRID: 1, State: "BACKUP", VIPs: held.VIPs}, ""},
		"a namesake":      {mesh.Instance{Name: "VI_1", VRID: 2, State: "BACKUP"}, ""},
	} {
		view := mesh.View{Nodes: []mesh.Node{
			{Name: "lb1", Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{held}}},
			{Name: "lb2", Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{c.other}}},
		}}
		for _, what := range []string{"VI_1", "10.0.0.100"} {
			if _, got := gossipedHolder(&view, what); got != c.want {
				t.Errorf("%s, asked for %s: got %q, want %q", name, what, got, c.want)
			}
		}
	}
}
