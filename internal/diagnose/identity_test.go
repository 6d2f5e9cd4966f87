package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestFirewallBetweenAllNodesIsOneAlarmThatComesFirst(t *testing.T) {
	blocked := func(age time.Duration) *site {
		s := withWitness().dies("w", age).dies("lb2", age)
		s.Leaderless = age
		s.inst("lb1").State, s.inst("lb1").Left = "BACKUP", now.Add(-age)
		for n := range s.Others {
			s.Others[n].Signs = status.Signs{Address: "10.0.0.9:7946", Port: status.Silent, LAN: status.Answers}
		}
		return s
	}
	_, all := printed(blocked(time.Minute).Input)
	_, first, _ := strings.Cut(all, "! ")
	first, _, _ = strings.Cut(first, "! ")
	if !strings.Contains(first, "Allow TCP 7946") || !strings.Contains(first, "w has the same problem") || strings.Count(all, "Only ARP gets a reply") != 1 {
		t.Errorf("status prints %s", all)
	}

	identities := func(age time.Duration) (out string) {
		for _, a := range Assemble(blocked(age).Input).Alarms {
			out += string(a.Cause) + " " + a.Subject + "; "
		}
		return out
	}
	early, late := identities(time.Minute), identities(time.Hour)
	if early != late || !strings.Contains(early, "port_blocked lb2; port_blocked w; ") {
		t.Errorf("the alarms are %q, and later %q", early, late)
	}
}

// The node was removed, or has lost its key. It still hears the holder's adverts.
func TestNodeOutsideItsClusterPredictsNoTakeover(t *testing.T) {
	s := withWitness()
	own := s.inst("lb1")
	own.State, own.Master = "BACKUP", "10.0.0.2"
	own.Heard = []ipc.Heard{{Source: "10.0.0.2", Wire: "lan", Priority: 200, AgeMS: 100}}
	s.Others, s.Members = nil, nil
	s.Voters, s.Self.Voters = nil, nil
	s.Quorum = status.Quorum{State: "off: this node was removed"}
	got := Assemble(s.Input)
	if f := got.Instances[0].Failover; got.Service.State != status.NoSpare || f == nil || f.Successor != "" || !strings.Contains(f.Blocked, "gets no lease") {
		t.Errorf("the verdict is %+v, and the forecast %+v", got.Service, f)
	}
}

func TestNodeDoesNotComplainOfItsOwnVote(t *testing.T) {
	s := withWitness()
	s.Self.Voters = []ipc.VoterState{{Node: "lb1", State: ipc.VoterRefusing}}
	if _, all := printed(s.Input); strings.Contains(all, "lb1 does not vote for lb1") {
		t.Errorf("status prints %s", all)
	}
}
