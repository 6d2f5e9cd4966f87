package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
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

// The advice may be followed when a successor with the same name runs.
func TestRemovalAdviceNamesTheIdentity(t *testing.T) {
	for name, in := range map[string]Input{
		"stopped":   {Absent: []Absent{{Name: "lb3", UUID: "12-34", Voter: true}}},
		"forgotten": {Others: []status.Node{{Name: "lb3", UUID: "1234", Unheard: true}}, Members: []status.Member{{Name: "lb3", UUID: "12-34"}}, Voters: []string{"lb3"}},
	} {
		in.Self, in.Quorum = status.Node{Name: "lb2", Live: true}, status.Quorum{Have: true, Voters: 3, Alive: 2}
		if got := strings.Join(Assemble(in).Warnings, "\n"); !strings.Contains(got, "`keepmesh cluster remove 12-34`") {
			t.Errorf("%s: %s", name, got)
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
		"gossip has forgotten one": {Others: []status.Node{{Name: "lb3", Unheard: true}}, Members: []status.Member{{Name: "lb3"}}, Quorum: status.Quorum{Have: true, Voters: 3, Alive: 2}},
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

func TestForgottenMemberIsDiagnosedLikeADeadOne(t *testing.T) {
	s := pair().dies("lb2", time.Hour)
	s.Self.Config.ForOthers = []string{"lb2"}
	s.Others[0] = status.Node{Name: "lb2", Unheard: true, Signs: s.Others[0].Signs}
	says(t, s.Input, "lb2 is unreachable; there is no backup", "silent on the LAN", "both nodes hold", "!not a member", "!last report", "!daemon")
	if got := Assemble(s.Input); len(got.Members) != 1 || len(got.AbsentMembers) != 1 || got.Code() != 1 {
		t.Errorf("members %v, absent %v, code %d", got.Members, got.AbsentMembers, got.Code())
	}
	s.Others[0].Signs.Port = status.Refuses
	says(t, s.Input, "keepmesh is not running there", "!both nodes hold")
}

func TestBlockedWitnessIsNamedWithItsOwnPort(t *testing.T) {
	s := withWitness()
	s.Members[0].Wire = []string{"10.0.0.1:7947"}
	s.Members[2].Addr = "10.0.0.3:7948"
	s.node("lb2").Voters[2].State = ipc.VoterUnreachable
	says(t, s.Input, "from w on UDP 7949")
}

func TestHeadlineWhileANodeBecomesAVoter(t *testing.T) {
	third := func(role string) func(*site) {
		return func(s *site) {
			s.Members = append(slices.Clone(s.Members), status.Member{Name: "lb3", Status: status.MemberAlive, Role: role})
		}
	}
	for want, s := range map[string]*site{
		"2 nodes, quorum held, a node is still becoming a voter": pair().with(func(s *site) { s.Quorum.Voters = 1 }),
		"3 nodes, quorum held, a node is still becoming a voter": pair().with(third(status.RoleVoter)),
		"either voter can run alone":                             pair().with(third(status.RoleObserver)),
		"either node can run alone":                              pair(),
	} {
		var text strings.Builder
		new(Assemble(s.Input)).Write(&text)
		if !strings.Contains(text.String(), want) {
			t.Errorf("want %q in:\n%s", want, &text)
		}
	}
}

func TestMinorityAllowsForForgottenMembers(t *testing.T) {
	in := booted()
	in.JustStarted = false
	in.Leaderless = time.Minute
	says(t, in, "Nobody holds it if lb2 and lb3 are down")
	if got := Assemble(in).Service; !got.InMinority || !strings.Contains(got.Text, "lb2 or lb3 may be serving") {
		t.Errorf("got %+v", got)
	}
	in.Others[0].Signs.Port = status.Refuses
	says(t, in, "nobody holds VI_1")
}
