package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// massFailure returns instances that are in FAULT on all nodes, followed by one that is held.
func massFailure(count int) *Status {
	const reason = "script:chk_web is down: exit 1"
	s := &Status{Node: "lb1", Cluster: "edge", AsOf: now}
	for n := range count {
		i := Instance{Name: fmt.Sprint("VI_", n), VIPs: []string{fmt.Sprintf("10.0.0.%d/24", n)}, Held: ByNobody, State: string(ipc.Fault), Reason: reason}
		i.Peers = []Peer{{Node: "lb2", State: i.State, Reason: reason}, {Node: "lb3", State: i.State, Reason: reason}}
		s.Instances = append(s.Instances, i)
		for _, kind := range []string{OfHolder, OfCheck} {
			s.Alarms = append(s.Alarms, Alarm{Severity: Critical, Kind: kind, Instance: i.Name, Text: kind + " of " + i.Name, Try: "keepmesh explain " + i.Name})
		}
	}
	s.Instances = append(s.Instances, Instance{Name: "mail", Held: ByOne, Owner: "lb2"})
	return s
}

func TestMassFailureFitsATerminal(t *testing.T) {
	var terminal, pipe strings.Builder
	s := massFailure(200)
	s.WriteForTerminal(&terminal, width)
	s.Write(&pipe)
	for _, want := range []string{"VI_0 +199", "exit 1", "mail", "keepmesh status | cat", "holder of VI_0. 199 more alarms", "check of VI_0. 199 more alarms"} {
		if !strings.Contains(strings.Join(strings.Fields(terminal.String()), " "), want) {
			t.Errorf("the terminal lacks %q", want)
		}
	}
	if strings.Count(terminal.String(), "\n") >= screenLines || t.Failed() {
		t.Errorf("the terminal shows:\n%s", &terminal)
	}
	if rows := strings.Count(pipe.String(), "\n10.0.0."); rows != 200 {
		t.Errorf("a pipe gets %d rows", rows)
	}
}

func TestStatusThatFitsIsNotFolded(t *testing.T) {
	var terminal, pipe strings.Builder
	s := massFailure(6)
	s.Alarms = nil
	s.WriteForTerminal(&terminal, width)
	s.Write(&pipe)
	if terminal.String() != pipe.String() {
		t.Errorf("the terminal shows:\n%s", &terminal)
	}
}

func TestServerThatOnlyOneNodeMissesIsNotFoldedAway(t *testing.T) {
	var s Status
	for n, nodes := range []string{"lb1 and lb2", "lb1 and lb2", "lb1 and lb2", "lb1 and lb2", "lb2"} {
		s.Alarms = append(s.Alarms, Alarm{Severity: Advice, Kind: OfBalancer, Cause: CauseRealServerDown, RaisedBy: nodes, Text: fmt.Sprint("server ", n)})
	}
	if got := s.foldedAlarms(); got[len(got)-1].Text != "server 4" {
		t.Errorf("got %+v", got)
	}
}

func TestSuspendedVirtualServerIsNotCalledDown(t *testing.T) {
	var text strings.Builder
	s := Status{VirtualServers: []VirtualServer{{Name: "web", State: HealthDown, Suspended: true, Kernel: KernelOK}}}
	s.writeLoadBalancing(&text)
	if !strings.Contains(text.String(), "0 down") || strings.Contains(text.String(), "web has been") {
		t.Errorf("got %s", &text)
	}
}

func TestElectionIsNotCalledAQuorum(t *testing.T) {
	s := Status{Quorum: Quorum{Have: true, Voters: 3, Alive: 2}}
	if got := s.quorumText(); got != ", no leader" {
		t.Errorf("got %q", got)
	}
}
