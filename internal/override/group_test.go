package override

import (
	"maps"
	"slices"
	"strings"
	"testing"
)

var (
	inside  = Instance{Name: "in", Family: 4, VRID: 1, VIPs: []string{"10.0.0.1/24"}}
	outside = Instance{Name: "out", Family: 4, VRID: 2, VIPs: []string{"10.1.0.1/24"}}
)

func live(name string, instances ...Instance) Node {
	return Node{Name: name, IsLive: true, Instances: instances}
}

func storedBy(nodes ...string) []SyncGroup {
	return []SyncGroup{{Name: "G", Instances: []string{"in", "out"}, Nodes: nodes, Version: 3}}
}

func TestPartOfAGroupIsLeftToALiveNodeWithAllOfIt(t *testing.T) {
	self, peers := live("c", inside), []Node{live("a", inside, outside), live("witness")}
	if got := Yields(&self, storedBy("a"), peers); got["in"] != "this node lacks out of the sync group G" {
		t.Errorf("the node yields %q", got)
	}
	peers[0].IsLive = false
	if got := Yields(&self, storedBy("a"), peers); len(got) != 0 {
		t.Errorf("no live node has the whole group, but the node yields %q", got)
	}
}

// The version may omit the instance on that node, be on trial, or have failed to create it.
func TestOnlyAnUnintendedGapYields(t *testing.T) {
	for _, c := range []struct {
		config Config
		want   bool
	}{
		{Config{Version: 3}, false}, {Config{Version: 4}, false}, {Config{Version: 2, IsOnTrial: true}, false},
		{Config{Version: 2}, true}, {Config{Version: 3, Unmade: []string{"out"}}, true},
	} {
		self := live("c", inside)
		self.Config = c.config
		if got := Yields(&self, storedBy("a"), []Node{live("a", inside, outside)}); (len(got) > 0) != c.want {
			t.Errorf("with %+v the node yields %q", c.config, got)
		}
	}
}

func renamed(i Instance, name string) Instance {
	i.Name = name
	return i
}

func TestGroupsAreMatchedByVirtualRouter(t *testing.T) {
	whole, lan := live("a", inside, outside), renamed(inside, "lan")
	dead := Node{Name: "a", Instances: whole.Instances}
	twin := Instance{Name: "out", Family: 4, VRID: inside.VRID, VIPs: outside.VIPs}
	for name, c := range map[string]struct {
		self  Node
		peers []Node
		want  string // the only instance that is left to others
	}{
		"another name":                   {live("c", lan, outside), []Node{whole}, ""},
		"another name and no address":    {live("c", Instance{Name: "lan", Family: 4, VRID: 1}, outside), []Node{whole}, ""},
		"another name and VRID":          {live("c", Instance{Name: "lan", Family: 4, VRID: 9, VIPs: inside.VIPs}, outside), []Node{whole}, ""},
		"a part with another name":       {live("c", lan), []Node{whole}, "lan"},
		"a part with the other's name":   {live("c", renamed(inside, "out")), []Node{whole}, "out"},
		"one VRID on both LANs":          {live("c", lan), []Node{live("a", inside, twin)}, "lan"},
		"the VRID on a third LAN":        {live("c", inside, Instance{Name: "dmz", Family: 4, VRID: 2, VIPs: []string{"10.2.0.1/24"}}), []Node{whole}, "in"},
		"the live peer has another name": {live("c", outside), []Node{dead, live("b", lan, outside)}, "out"},
		"the peer has removed it too":    {live("c", inside), []Node{live("a", inside)}, ""},
		"only a dead peer still has it":  {live("c", inside), []Node{dead, live("b", inside)}, ""},
		"the peer has not gossiped yet":  {live("c", inside), []Node{live("a")}, ""},
		"each node lacks another part":   {live("c", inside), []Node{live("a", outside)}, ""},
		"the node has none of the group": {live("c"), []Node{whole}, ""},
	} {
		got := Yields(&c.self, storedBy("a", "b"), c.peers)
		if yielded := strings.Join(slices.Sorted(maps.Keys(got)), " "); yielded != c.want {
			t.Errorf("%s: the node yields %q, want %q", name, got, c.want)
		}
	}
}
