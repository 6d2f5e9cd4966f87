package cluster

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/mesh"
)

func TestTheSlowestSpeedOfLivingMembersCounts(t *testing.T) {
	node := func(name string, status mesh.Status, speeds ...string) mesh.Node {
		n := mesh.Node{UUID: name, Name: name, Status: status, AsOf: time.Unix(1, 0)}
		for k, speed := range speeds {
			n.Digest.Instances = append(n.Digest.Instances, mesh.Instance{VRID: 51 + k, VIPs: []string{fmt.Sprintf("10.0.0.%d/24", 100+k)}, Speed: speed})
		}
		return n
	}
	self := node("lb1", mesh.Alive, "vrrp", "vrrp", "vrrp")
	for _, c := range []struct {
		others []mesh.Node
		want   string
	}{
		{nil, "not known"},
		{[]mesh.Node{node("lb2", mesh.Dead, "3")}, "51 3 lb2"},
		{[]mesh.Node{{UUID: "lb2", Status: mesh.Alive}}, "not known"},
		{[]mesh.Node{node("lb2", mesh.Alive, "quick", "", "of a later release")}, "51 quick lb2"},
		{[]mesh.Node{node("lb2", mesh.Alive, "auto", "vrrp", "quick"), node("lb3", mesh.Suspect, "vrrp", "auto", "auto")}, "51 vrrp lb3, 52 vrrp lb2, 53 auto lb3"},
		{[]mesh.Node{node("lb2", mesh.Dead, "vrrp"), node("lb3", mesh.Left, "vrrp")}, ""},
	} {
		list, known := peerSpeeds(&mesh.View{Self: "lb1", Nodes: append(c.others, self)})
		var got []string
		for _, x := range list {
			got = append(got, fmt.Sprint(x.VRID, " ", x.Speed, " ", x.Node))
		}
		if !known {
			got = append(got, "not known")
		}
		if text := strings.Join(got, ", "); text != c.want {
			t.Errorf("%q, want %q", text, c.want)
		}
	}
}
