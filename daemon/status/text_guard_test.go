package status

import (
	"strings"
	"testing"
)

// leased returns a healthy cluster under fencing_policy quorum, in which lb1 holds.
func leased(backups []string, voters ...string) *Status {
	s := &Status{Instances: []Instance{{
		Name: "VI_web", VIPs: []string{"10.0.0.100/24"}, Owner: "lb1", FitBackups: backups,
		Fencing: Fencing{Policy: "quorum"}, Service: Service{State: Redundant},
	}}}
	for _, name := range voters {
		s.Voters = append(s.Voters, Voter{Node: name, Running: true})
	}
	return s
}

func TestWarningsBeforeAStopOrARemoval(t *testing.T) {
	const lost, unspared = "VI_web (10.0.0.100) would stop being served", "VI_web (10.0.0.100) would have no spare"
	witnessed := func() *Status { return leased([]string{"lb2"}, "lb1", "lb2", "w") }
	deadWitness, twoInMaintenance := witnessed(), witnessed()
	plain := leased([]string{"lb2"})
	deadWitness.Voters[2].Running = false
	deadWitness.Instances[0].Service = Service{State: NoSpare, Text: "w is down", DependsOn: []string{"lb1", "lb2"}}
	twoInMaintenance.Maintenance = []Maintenance{{Node: "w"}}
	plain.Instances[0].Fencing.Policy = "availability"
	five := leased([]string{"lb2", "lb3"}, "lb1", "lb2", "lb3", "w", "x")
	joinedBy := func(role, state string) *Status {
		s := leased([]string{"lb2", "lb3"}, "lb1", "lb2", "lb3")
		s.Members = []Member{{Name: "lb2", Role: "voter", Status: MemberAlive}, {Name: "lb4", Role: role, Status: state}}
		return s
	}
	byDefault := func(alive int) *Status {
		s := witnessed()
		s.Quorum = Quorum{Voters: 3, Alive: alive}
		s.Members = []Member{{Name: "w", Role: "witness"}}
		s.DefaultFence = DefaultFence{State: FenceActive, Votes: 3, HasUnnamed: true}
		return s
	}
	for name, c := range map[string]struct{ got, want string }{
		"remove the third vote":         {byDefault(3).RemovalWarning("w"), "the cluster would no longer be fenced without w"},
		"remove it without a quorum":    {byDefault(1).fenceEndWarning("w"), ""},
		"stop a backup":                 {witnessed().StopWarning("lb2"), ""},
		"stop it with a dead witness":   {deadWitness.StopWarning("lb2"), lost + " if lb2 stops. Cause: w is down"},
		"stop the dead witness":         {deadWitness.StopWarning("w"), ""},
		"stop a second voter":           {twoInMaintenance.StopWarning("lb2"), lost + " if lb2 stops during the maintenance of w"},
		"stop the first one again":      {twoInMaintenance.StopWarning("w"), ""},
		"remove the witness":            {witnessed().RemovalWarning("w"), unspared},
		"remove the dead witness":       {deadWitness.RemovalWarning("w"), ""},
		"remove the last live voter":    {deadWitness.RemovalWarning("lb2"), lost},
		"remove the backup of a pair":   {plain.RemovalWarning("lb2"), unspared},
		"remove the holder of a pair":   {plain.RemovalWarning("lb1"), unspared},
		"remove an unknown node":        {plain.RemovalWarning("lb9"), ""},
		"remove a holder with no heir":  {leased(nil, "lb1", "w", "x").RemovalWarning("lb1"), lost},
		"remove one of several backups": {five.RemovalWarning("lb2"), ""},
		"remove beside a standby":       {joinedBy("voter", MemberAlive).RemovalWarning("lb1"), "lb4 will vote about 8 s after lb1 is removed"},
		"remove beside a dead standby":  {joinedBy("voter", MemberSuspect).RemovalWarning("lb1"), unspared},
		"remove beside an observer":     {joinedBy("observer", MemberAlive).RemovalWarning("lb1"), unspared},
		"remove the standby":            {joinedBy("voter", MemberAlive).RemovalWarning("lb4"), ""},
		"remove their holder":           {five.RemovalWarning("lb1"), ""},
	} {
		if !strings.HasPrefix(c.got, c.want) || (c.got == "") != (c.want == "") {
			t.Errorf("%s: got %q, want %q", name, c.got, c.want)
		}
	}
}

func TestWarningBeforeADrain(t *testing.T) {
	server := func(address string, isAlive bool) RealServer {
		return RealServer{Name: "[" + address + "]:tcp:80", Address: address + ":80", Alive: isAlive, InTable: true, EffectiveWeight: 1}
	}
	l := LVS{VirtualServers: []VirtualServer{
		{Name: "web", RealServers: []RealServer{server("10.0.0.2", true), server("10.0.0.3", false)}},
		{Name: "api", RealServers: []RealServer{server("10.0.0.2", true), server("10.0.0.4", true)}},
	}}
	for _, c := range []struct {
		real, virtual string
		warns         bool
	}{
		{"10.0.0.2", "", true}, {"10.0.0.2:80", "web", true}, {"[10.0.0.2]:tcp:80", "", true},
		{"10.0.0.2", "api", false}, {"10.0.0.2:81", "", false}, {"10.0.0.3", "", false}, {"10.0.0.4", "", false},
	} {
		if got := l.DrainWarning(c.real, c.virtual); strings.HasPrefix(got, "web would stop being served") != c.warns || !c.warns && got != "" {
			t.Errorf("%s in %q: %q", c.real, c.virtual, got)
		}
	}
}

func TestOnlyARunningVoterDelaysItsRemoval(t *testing.T) {
	s := Status{Quorum: Quorum{Voters: 3, Alive: 2, VotersChanging: true}, Members: []Member{
		{UUID: "running", Role: "voter", Status: MemberAlive},
		{UUID: "dead", Role: "voter", Status: MemberSuspect},
		{UUID: "observer", Role: "observer", Status: MemberAlive},
	}}
	for _, m := range s.Members {
		if got := s.DelaysRemoval(m.UUID); got != (m.UUID == "running") {
			t.Errorf("%s: got %t", m.UUID, got)
		}
	}
	s.Quorum.Alive = 1
	if s.DelaysRemoval("running") {
		t.Error("a removal without a majority waits before it fails")
	}
}
