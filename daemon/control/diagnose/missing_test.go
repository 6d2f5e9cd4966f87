package diagnose

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestMissingNodesAreNamed(t *testing.T) {
	for name, c := range map[string]struct {
		in   Input
		want string
		code int
	}{
		"a stopped voter":    {Input{Absent: []Absent{{Name: "lb3", Voter: true}}, Quorum: status.Quorum{Have: true, Voters: 5, Alive: 4, FailureTolerance: 1}}, "lb3 is missing", 1},
		"a stopped observer": {Input{Absent: []Absent{{Name: "lb4", Voter: false}}, Quorum: status.Quorum{Have: true, Voters: 3, Alive: 3, FailureTolerance: 1}}, "lb4 is missing", 0},
		"a second failure":   {Input{Absent: []Absent{{Name: "lb3", Voter: true}}, Others: []status.Node{{Name: "lb1"}}, Quorum: status.Quorum{Voters: 3, Alive: 1}}, "Bring back lb1 and lb3", 1},
	} {
		c.in.Self = status.Node{Name: "lb2", Live: true}
		s := Assemble(c.in)
		if !slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, c.want) }) || s.Code() != c.code {
			t.Errorf("%s: code %d and %q, want %d and %q", name, s.Code(), s.Warnings, c.code, c.want)
		}
	}
}

func TestAdviceFitsTheCause(t *testing.T) {
	for want, x := range map[string]status.Node{
		"have different cluster keys": {Live: true, KeyIDs: []string{"b"}, Signs: status.Signs{UDP: status.Silent}},
		"do not trust each other":     {Signs: status.Signs{Port: status.Answers, Untrusted: true}},
		"Check its cable":             {Signs: status.Signs{Port: status.Unrouted, DownLink: "eth0"}},
		"paused":                      {Signs: status.Signs{Port: status.Silent, LAN: status.Silent}},
		"1500 bytes are lost":         {Late: true, Signs: status.Signs{Port: status.Answers, LostSize: 1500}},
	} {
		x.Name = "lb1"
		s := Assemble(Input{Self: status.Node{Name: "lb2", Live: true, KeyIDs: []string{"a"}}, Others: []status.Node{x}})
		if len(s.Warnings) != 1 || !strings.Contains(s.Warnings[0], want) {
			t.Errorf("got %q, want only %q", s.Warnings, want)
		}
	}
}

func TestHeadlineCountsMissingNodes(t *testing.T) {
	for name, in := range map[string]Input{
		"gossip has forgotten one": {Absent: []Absent{{Name: "lb3", Voter: true}}, Quorum: status.Quorum{Have: true, Voters: 3, Alive: 2}},
		"one has just stopped":     {Absent: []Absent{{Name: "lb3", Voter: true}}, Members: []status.Member{{Name: "lb3", Status: status.MemberLeft}}},
		"one has never started":    {Quorum: status.Quorum{State: "forming", Expected: 3}},
	} {
		in.Cluster, in.Self = "edge", status.Node{Name: "lb2", Live: true}
		in.Members = append(in.Members, status.Member{Name: "lb1", Status: status.MemberAlive}, status.Member{Name: "lb2", Status: status.MemberAlive})
		s := Assemble(in)
		var text strings.Builder
		s.Write(&text)
		if !strings.Contains(text.String(), ". edge: 2 of 3 nodes, ") {
			t.Errorf("%s:\n%s", name, &text)
		}
	}
}
