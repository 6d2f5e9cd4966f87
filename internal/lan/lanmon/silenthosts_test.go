package lanmon

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/netif"
)

// A busy machine sends fewer probes, which must not look like loss.
func TestLossScalesToTheProbesSent(t *testing.T) {
	for _, c := range []struct {
		answers, asked int
		lossy          bool
	}{{12, 12, false}, {11, 12, false}, {5, 5, false}, {4, 12, true}, {2, 5, true}} {
		if got := IsLossy(c.answers, c.asked); got != c.lossy {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

// A member that was slow just before it died must not count as a host that is up.
func TestReplyFromAnEarlierSilenceIsForgotten(t *testing.T) {
	synctest.Test(t, testReplyFromAnEarlierSilenceIsForgotten)
}

func testReplyFromAnEarlierSilenceIsForgotten(t *testing.T) {
	view := mesh.View{Self: "a", Nodes: []mesh.Node{{UUID: "a"}, {UUID: "b", Status: mesh.Alive, Contact: time.Minute}}}
	var s silentHosts
	s.due(&view)
	s.record("b", lan.Record{Sent: time.Now().Add(-3 * time.Second), MACs: map[netif.MAC]int{{2}: 1}})
	if s.due(&view); s.of("b").replied != 1 {
		t.Error("a reply during the current silence is forgotten")
	}
	view.Nodes[1].Contact = 2 * time.Second
	if s.due(&view); s.of("b").replied != 0 {
		t.Error("a reply from before the last contact still counts")
	}
}

func TestHostIsUpOnlyIfItAnsweredTheLastProbe(t *testing.T) {
	s := NewScanner(nil, nil, nil, true, nil)
	s.silent.hosts = map[string]*silentHost{"b": {}}
	for _, replies := range []map[netif.MAC]int{{{2}: 1}, nil} {
		s.silent.record("b", lan.Record{Sent: time.Now(), MACs: replies})
		if sign, _ := s.HostSign(&mesh.Node{UUID: "b"}); (sign == status.Answers) != (replies != nil) {
			t.Errorf("after the replies %v: got %v", replies, sign)
		}
	}
}

func TestReplyInAnOrdinaryGapOfGossipProvesNothing(t *testing.T) {
	s := NewScanner(nil, nil, nil, true, nil)
	s.silent.hosts = map[string]*silentHost{"b": {}}
	s.silent.record("b", lan.Record{Sent: time.Now().Add(-3 * time.Second), MACs: map[netif.MAC]int{{2}: 1}})
	if sign, _ := s.HostSign(&mesh.Node{UUID: "b", Contact: 5 * time.Second}); sign != status.Unasked {
		t.Errorf("got %v", sign)
	}
}
