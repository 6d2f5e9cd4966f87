package cluster

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestHeartbeatsGoToAnHeirWithoutAVote(t *testing.T) {
	uuid := func(n int) string { return fmt.Sprintf("%02x", n) + strings.Repeat("0", 30) }
	node := func(n int, state string, priority int, speed string) mesh.Node {
		return mesh.Node{UUID: uuid(n), Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{
			{VRID: 51, VIPs: []string{"10.0.0.100/24"}, State: state, Effective: priority, Speed: speed},
		}}}
	}
	voters := &lease.Set{Voters: []lease.NodeID{{1}, {2}, {3}}}
	for name, c := range map[string]struct {
		change func(n []mesh.Node)
		want   int
	}{
		"the heir has no vote":    {func([]mesh.Node) {}, 4},
		"it is in FAULT":          {func(n []mesh.Node) { n[2] = node(4, "FAULT", 150, "quick") }, 0},
		"it is dead":              {func(n []mesh.Node) { n[2].Status = mesh.Dead }, 0},
		"a voter is better":       {func(n []mesh.Node) { n[1] = node(2, "BACKUP", 151, "quick") }, 0},
		"this node does not hold": {func(n []mesh.Node) { n[0] = node(1, "BACKUP", 200, "quick") }, 0},
		"it uses VRRP's timers":   {func(n []mesh.Node) { n[0] = node(1, "MASTER", 200, "vrrp") }, 0},
		"it needs no lease":       {func(n []mesh.Node) { n[0] = node(1, "MASTER", 200, "") }, 0},
	} {
		view := mesh.View{Self: uuid(1), Nodes: []mesh.Node{
			node(1, "MASTER", 200, "quick"), node(2, "BACKUP", 100, "quick"), node(4, "BACKUP", 150, "quick"), node(5, "BACKUP", 50, "quick"),
		}}
		c.change(view.Nodes)
		want := ""
		if c.want != 0 {
			want = uuid(c.want)
		}
		if got := strings.Join(followers(&view, voters), " "); got != want {
			t.Errorf("%s: heartbeats go to %q, want %q", name, got, want)
		}
	}
}
