package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// printed returns the first line of status, and all of it with single spaces.
func printed(in Input) (headline, all string) {
	var text strings.Builder
	s := Assemble(in)
	s.Write(&text)
	headline, _, _ = strings.Cut(text.String(), "\n")
	return headline, strings.Join(strings.Fields(text.String()), " ")
}

func TestStatusSaysWhetherAndHowToFence(t *testing.T) {
	setPolicy := func(policy string, names ...string) func(*site) {
		return func(s *site) {
			for _, name := range names {
				s.inst(name).Policy = policy
			}
		}
	}
	unfenced := func(state status.FenceState, reason string) *site {
		return withWitness().with(setPolicy("availability", "lb1", "lb2")).with(func(s *site) {
			s.Self.DefaultFence = status.DefaultFence{State: state, Reason: reason, HasUnnamed: true}
		})
	}
	addUnfenced := func(s *site) {
		second := inst("MASTER", 150, "10.0.0.1")
		second.Name, second.VRID = "VI_2", 52
		s.Self.Instances = append(s.Self.Instances, second)
	}
	for name, c := range map[string]struct {
		site            *site
		summary, advice string
	}{
		"quorum":                   {withWitness(), ". Fenced. ", ""},
		"a pair":                   {pair(), ". Not fenced. ", "VI_1 is not fenced against split-brain. To fence, join a third node or a witness"},
		"declined":                 {unfenced(status.FenceDeclined, "lb2"), ". Not fenced. ", "remove `policy availability` from the mesh.conf of lb2."},
		"declined by the instance": {unfenced(status.FenceUnneeded, ""), ". Not fenced. ", "remove its `fencing_policy availability`."},
		"about to begin":           {unfenced(status.FencePending, ""), ". Not fenced. ", "Fencing is about to begin."},
		"held back":                {unfenced(status.FenceHeldBack, "it rains. Wait"), ". Not fenced. ", "does not fence by default, because it rains. Wait"},
		"one node without it":      {withWitness().with(setPolicy("availability", "lb2")), ". Not fenced. ", "`fencing_policy quorum` on lb2"},
		"one of two":               {withWitness().with(addUnfenced), ". Partly fenced. ", "VI_2 is not fenced"},
		"on_mesh_loss hold":        {withWitness().with(func(s *site) { s.inst("lb2").HoldsUnleased = true }), ". Not fenced. ", "remove `on_mesh_loss hold`"},
		"standalone": {withWitness().with(setPolicy("availability", "lb1")).with(func(s *site) {
			s.Self.Alarms = []status.Alarm{status.NewAlarm(status.OfMesh, "on").Because(status.CauseStandalone)}
		}), ". Not fenced. ", "when standalone mode ends on lb1"},
		"beside keepalived": {withWitness().with(func(s *site) {
			s.inst("lb2").Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 50, AgeMS: 60000}}
		}), ". Not fenced. ", "a member of the cluster"},
	} {
		headline, all := printed(c.site.Input)
		if !strings.Contains(headline, c.summary) || !strings.Contains(all, c.advice) || strings.Contains(all, "not fenced") != (c.advice != "") {
			t.Errorf("%s: want %q and %q, got %s", name, c.summary, c.advice, all)
		}
		if warns := strings.Contains(all, "but availability on"); warns != (name == "one node without it") {
			t.Errorf("%s: warns of different policies: %t", name, warns)
		}
		if got := Assemble(c.site.Input).Instances[0].Fencing.Fenced; got == (c.summary == ". Not fenced. ") {
			t.Errorf("%s: got Fenced %t", name, got)
		}
	}
}

func TestUnreachableHolderIsNotCalledFenced(t *testing.T) {
	s := withWitness()
	source := s.inst("lb2").Source
	s.dies("lb2", time.Minute)
	s.inst("lb1").State = "BACKUP"
	s.inst("lb1").Heard = []ipc.Heard{{Source: source, Wire: "lan", Priority: 100, AgeMS: 100}}
	if i := Assemble(s.Input).Instances[0]; i.Owner != "lb2" || i.Fencing.Fenced {
		t.Errorf("the holder is %q, with %+v", i.Owner, i.Fencing)
	}
}

func TestNodeInAMinoritySaysThatItHasFencedItself(t *testing.T) {
	cutOff := func() *site {
		s := withWitness().dies("w", time.Minute).dies("lb2", time.Minute)
		s.Leaderless = time.Minute
		s.Self.Voters = []ipc.VoterState{{Node: "lb1", State: ipc.VoterVoting}, {Node: "lb2", State: ipc.VoterUnreachable}, {Node: "w", State: ipc.VoterUnreachable}}
		s.inst("lb1").State, s.inst("lb1").Left = "BACKUP", now.Add(-time.Minute)
		return s
	}
	for name, c := range map[string]struct {
		site *site
		want string
	}{
		"it has left MASTER": {cutOff(), "No holder is known: lb1 has given up its addresses, because it reaches only 1 of 3 voters; lb2 may be serving if the others still reach each other. edge"},
		"its gate is shut": {cutOff().with(func(s *site) {
			s.inst("lb1").State, s.inst("lb1").Shut = "MASTER", true
		}), "No holder is known: lb1 has given up its addresses"},
		"it held last week":  {cutOff().with(func(s *site) { s.inst("lb1").Left = now.AddDate(0, 0, -7) }), "No holder is known: lb1 reaches only 1 of 3 voters"},
		"a daemon is absent": {cutOff().with(func(s *site) { s.node("w").Signs.Port = status.Refuses }), "Not served: "},
	} {
		if headline, _ := printed(c.site.Input); !strings.HasPrefix(headline, c.want) {
			t.Errorf("%s: got %q, want %q", name, headline, c.want)
		}
	}
}

func TestUnreachableHolderMayStillHoldUnlessItIsFenced(t *testing.T) {
	replaced := func(s *site) *site {
		return s.dies("lb2", time.Minute).with(func(s *site) { s.inst("lb2").State = "MASTER" })
	}
	for name, c := range map[string]struct {
		site  *site
		warns bool
	}{
		"not fenced":           {replaced(pair()), true},
		"fenced":               {replaced(withWitness()), false},
		"it was a backup":      {pair().dies("lb2", time.Minute), false},
		"its daemon is absent": {replaced(pair()).with(func(s *site) { s.node("lb2").Signs.Port = status.Refuses }), false},
	} {
		if _, all := printed(c.site.Input); strings.Contains(all, "lb2 may still hold VI_1, which is not fenced") != c.warns {
			t.Errorf("%s: want a warning: %t, got %s", name, c.warns, all)
		}
	}
}

// Only the leader knows the obstacles. Until it has found one, every node waits for the fence.
func TestWaitIsOnlyForAFenceThatIsAboutToBegin(t *testing.T) {
	for leader, waits := range map[status.FenceState]bool{status.FencePending: true, status.FenceHeldBack: false, status.FenceUnneeded: false} {
		s := Assemble(withWitness().with(func(s *site) {
			s.Self.DefaultFence = status.DefaultFence{State: status.FencePending, HasUnnamed: true}
			s.Quorum.Leader = s.Others[0].Name
			s.Others[0].DefaultFence = status.DefaultFence{State: leader, Reason: "it rains"}
		}).Input)
		if pending := s.Pending(); (len(pending) > 0) != waits {
			t.Errorf("the leader reports %s, and status waits for %q", leader, pending)
		}
	}
}
