package cluster

import (
	"net/netip"
	"strings"
	"testing"
)

func TestJoinWritesTheSizeButNoDefaultPolicy(t *testing.T) {
	for name, c := range map[string]struct {
		reply      joinResponse
		has, lacks string
	}{
		"a seed list":          {joinResponse{Size: 3, Role: "voter", OnLoss: "release"}, "bootstrap_expect 3\n", "fencing"},
		"a size of one":        {joinResponse{Size: 1, Role: "voter", Policy: "quorum", OnLoss: "release"}, "policy       quorum\n", "bootstrap_expect"},
		"a named availability": {joinResponse{Role: "voter", Policy: "availability", IsPolicyNamed: true, OnLoss: "release"}, "policy       availability\n", "quorum"},
		"an observer":          {joinResponse{Size: 3, Role: "observer"}, "observer", "bootstrap_expect"},
		"only a mesh loss":     {joinResponse{Role: "voter", OnLoss: "hold"}, "on_mesh_loss hold\n", "policy"},
	} {
		file := meshFile{joinResponse: c.reply, Node: "lb2", Bind: netip.MustParseAddr("10.0.0.2")}
		if text := file.text("gossip.key"); !strings.Contains(text, c.has) || strings.Contains(text, c.lacks) {
			t.Errorf("%s: want %q and no %q in\n%s", name, c.has, c.lacks, text)
		}
	}
}
