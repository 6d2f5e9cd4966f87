package host

import (
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/mesh"
)

func TestReplacedNodeIsLeftOut(t *testing.T) {
	view := mesh.View{Nodes: []mesh.Node{
		{Name: "lb1", UUID: "old", Status: mesh.Dead}, {Name: "lb1", UUID: "reset", Status: mesh.Left}, {Name: "lb1", UUID: "new", Status: mesh.Alive}, {Name: "lb2", UUID: "b", Status: mesh.Dead},
	}}
	var got []string
	for _, n := range WithoutReplaced(view).Nodes {
		got = append(got, n.UUID)
	}
	if !cmp.Equal(got, []string{"new", "b"}) {
		t.Errorf("got %v", got)
	}
}

func TestPathsToANode(t *testing.T) {
	first, second := netip.MustParseAddr("10.7.0.2"), netip.MustParseAddr("10.8.0.2")
	for name, c := range map[string]struct {
		wire      mesh.Wire
		want, api []string
	}{
		"no gossip yet": {mesh.Wire{}, []string{"10.7.0.2:7947"}, []string{"10.7.0.2:7946"}},
		"another port":  {mesh.Wire{Port: 9000}, []string{"10.7.0.2:9000"}, []string{"10.7.0.2:7946"}},
		"two paths": {mesh.Wire{Port: 7947, More: []netip.Addr{second}},
			[]string{"10.7.0.2:7947", "10.8.0.2:7947"}, []string{"10.7.0.2:7946", "10.8.0.2:7946"}},
		"the same twice": {mesh.Wire{Port: 7947, More: []netip.Addr{first}}, []string{"10.7.0.2:7947"}, []string{"10.7.0.2:7946"}},
		"more than two":  {mesh.Wire{More: []netip.Addr{second, netip.MustParseAddr("10.9.0.2")}}, []string{"10.7.0.2:7947", "10.8.0.2:7947"}, []string{"10.7.0.2:7946", "10.8.0.2:7946"}},
	} {
		n := mesh.Node{Addr: netip.AddrPortFrom(first, 7946), Digest: mesh.Digest{Wire: c.wire}}
		for what, x := range map[string]struct {
			got  []netip.AddrPort
			want []string
		}{"wire": {PeerLinkAddrs(&n), c.want}, "API": {APIAddrs(&n), c.api}} {
			var got []string
			for _, a := range x.got {
				got = append(got, a.String())
			}
			if diff := cmp.Diff(x.want, got); diff != "" {
				t.Errorf("%s, %s (-want +got):\n%s", name, what, diff)
			}
		}
	}
}

func TestMayHold(t *testing.T) {
	router := func(states ...string) (n mesh.Node) {
		for _, state := range states {
			n.Digest.Instances = append(n.Digest.Instances, mesh.Instance{State: state})
		}
		return n
	}
	for name, c := range map[string]struct {
		node mesh.Node
		want bool
	}{
		"a holder":                   {router("MASTER"), true},
		"a backup of one instance":   {router("FAULT", "BACKUP"), true},
		"a router that starts":       {router("INIT"), true},
		"a router without a report":  {router(), true},
		"a router without a service": {router("FAULT", "FAULT"), false},
		"a router that stops":        {router("STOP"), false},
		"a witness":                  {mesh.Node{Role: mesh.Witness}, false},
	} {
		if got := MayHold(c.node); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
