package cluster

import (
	"testing"

	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/mesh/link"
)

func TestWhichNodeSucceedsALostPeer(t *testing.T) {
	node := func(name, cluster string, role consensus.Role) consensus.Peer {
		return consensus.Peer{UUID: name, Name: name, Role: role, Alive: true, Local: consensus.Local{ClusterID: cluster}}
	}
	blank := node("new", consensus.Blank, consensus.Voter)
	for name, c := range map[string]struct {
		peers []consensus.Peer
		want  string
	}{
		"a new node":               {[]consensus.Peer{blank, {UUID: "lost"}}, "new"},
		"a standby":                {[]consensus.Peer{node("standby", "us", consensus.Voter)}, "standby"},
		"none":                     {nil, ""},
		"an observer":              {[]consensus.Peer{node("new", consensus.Blank, consensus.Observer)}, ""},
		"the peer is alive":        {[]consensus.Peer{blank, node("lost", "us", consensus.Voter)}, ""},
		"another cluster is there": {[]consensus.Peer{blank, node("other", "them", consensus.Voter)}, ""},
	} {
		if got := successorOf("lost", "self", "us", append(c.peers, node("self", "us", consensus.Voter))); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLeaseVotersGainStayingNodesFirst(t *testing.T) {
	uuid := func(n byte) string { return link.FormatUUID([16]byte{n}) }
	servers := []consensus.Server{{UUID: uuid(1), Voter: true}, {UUID: uuid(2), Voter: true, Alive: true}, {UUID: uuid(3), Voter: true, Alive: true}}
	if got := wantedVoters(servers, map[string]uint64{uuid(2): 1}); len(got) != 3 || got[0][0] != 3 {
		t.Errorf("got %v", got)
	}
}
