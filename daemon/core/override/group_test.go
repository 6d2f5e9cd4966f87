package override

import "testing"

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
