package mtu

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/mesh"
)

// gossip is the Host of one node. The values of all nodes are shared, by node name.
type gossip struct {
	self   string
	values map[string][]byte
}

func (g gossip) Members() []mesh.Node                { return nil }
func (g gossip) PeerValues(string) map[string][]byte { return g.values }

func (g gossip) Publish(_ string, value []byte) error {
	g.values[g.self] = value
	return nil
}

func newMonitor(self string, values map[string][]byte) *Monitor {
	return New(gossip{self, values}, self, slog.New(slog.DiscardHandler))
}

func TestTheOtherEndLearnsOfALossByGossip(t *testing.T) {
	values := map[string][]byte{}
	prober, other, bystander := newMonitor("lb1", values), newMonitor("lb2", values), newMonitor("lb3", values)
	lb1 := &mesh.Node{UUID: "1", Name: "lb1"}
	for _, size := range []int{1500, 0} {
		prober.setLost("lb2", size)
		prober.publish()
		if got := other.Suspect(lb1, time.Now()); got != size {
			t.Errorf("lb2 sees a lost size of %d, want %d", got, size)
		}
		if got := bystander.Suspect(lb1, time.Now()); got != 0 {
			t.Errorf("lb3 sees a lost size of %d on a healthy path", got)
		}
	}
	if values["lb1"] != nil {
		t.Errorf("a node without findings gossips %q", values["lb1"])
	}
}

func TestSlowMemberIsProbedEarly(t *testing.T) {
	w := newMonitor("lb1", map[string][]byte{})
	n, now := &mesh.Node{UUID: "2", Name: "lb2"}, time.Now()
	w.due(n.UUID, now)
	now = now.Add(2 * retryInterval)
	if w.Suspect(n, now); !w.isSuspect(n) || !w.due(n.UUID, now) {
		t.Error("the slow member has to wait for its turn")
	}
	w.record(n, 1500, now)
	if w.Suspect(n, now) != 1500 || w.due(n.UUID, now) || !w.due(n.UUID, now.Add(retryInterval)) {
		t.Error("the loss is not reported, or not checked again after retryInterval")
	}
}

func TestProbeScheduleAndAlarms(t *testing.T) {
	w := newMonitor("lb1", map[string][]byte{})
	now := time.Now()
	if !w.due("2", now) || w.due("2", now.Add(probeInterval-1)) || !w.due("2", now.Add(probeInterval)) {
		t.Error("a member is not probed at once and then every five minutes")
	}
	w.setLost("lb3", 1500)
	w.setLost("lb2", 1500)
	w.setLost("lb4", 9000)
	w.setLost("lb4", 0) // fixed
	all := w.Alarms()
	if len(all) != 1 || !strings.Contains(all[0].Text, "between lb1 and lb2, lb3: packets of 1500 bytes") {
		t.Errorf("alarms: %v", all)
	}
	w.forget([]mesh.Node{{UUID: "2", Name: "lb2", Status: mesh.Dead}})
	if all := w.Alarms(); len(all) != 0 || !w.due("2", now) {
		t.Errorf("a node that is dead is remembered: %v", all)
	}
}
