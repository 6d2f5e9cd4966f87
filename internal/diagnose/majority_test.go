package diagnose

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestRecoveryIsNamedOnceTheMajorityStaysLost(t *testing.T) {
	const advice = "If lb1 and lb3 are permanently lost, run `keepmesh cluster recover` on lb2. Risk:"
	for name, c := range map[string]struct {
		lan        status.Sign
		leaderless time.Duration
		want       bool
	}{
		"just lost":                {status.Silent, time.Second, false},
		"stays lost":               {status.Silent, time.Minute, true},
		"a firewall is in the way": {status.Answers, time.Minute, false},
	} {
		for _, policy := range []string{"availability", "quorum"} {
			in := silent(false, status.Signs{Port: status.Silent, LAN: c.lan})
			in.Leaderless, in.Self.Instances[0].Policy = c.leaderless, policy
			s := Assemble(in)
			var explained strings.Builder
			s.Explain(&explained, &s.Instances[0])
			for _, text := range []string{strings.Join(s.Warnings, "\n"), explained.String()} {
				staleHolder := c.want && policy == "quorum" && strings.Contains(text, "may still hold")
				if strings.Contains(text, advice) != c.want || staleHolder {
					t.Errorf("%s, %s:\n%s", name, policy, text)
				}
			}
		}
	}
}

// Right after a recovery Raft has a quorum, while leases still need the votes of the lost nodes.
func TestStatusDoesNotContradictItselfAfterARecovery(t *testing.T) {
	own := inst("BACKUP", 100, "10.0.0.2")
	own.Policy, own.Verdict, own.VerdictText = "quorum", verdictNoQuorum, "no quorum: 1 of 2 voters answer"
	in := Input{
		Self: node("lb2", "bb", true, own), Cluster: "edge", Now: now, Voters: []string{"lb2"},
		Quorum: status.Quorum{Have: true, Leader: "lb2", Voters: 1, Alive: 1}, Members: []status.Member{{Name: "lb2", Status: "alive"}},
	}
	in.Self.Voters = []ipc.VoterState{{Node: "lb2"}, {Node: "lb1"}}
	s := Assemble(in)
	var text strings.Builder
	s.Write(&text)
	if strings.Contains(text.String(), "no quorum") || !strings.Contains(strings.Join(s.Warnings, "\n"), retiringText) {
		t.Error(text.String())
	}
}

func TestRecoveryIsNamedOnAPairOnlyForLeases(t *testing.T) {
	for policy, want := range map[string]bool{"availability": false, "quorum": true} {
		in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
		in.Quorum.Voters = 2
		in.Leaderless = time.Minute
		in.Self.Instances[0].Policy = policy
		if text := strings.Join(Assemble(in).Warnings, "\n"); strings.Contains(text, "cluster recover") != want {
			t.Errorf("%s:\n%s", policy, text)
		}
	}
}

func TestLostQuorumNamesStandaloneFirstAndRecoveryOnlyIfTheOthersMayBeGone(t *testing.T) {
	hearsHolder := func(in *Input) {
		in.Self.Instances[0].Heard = []ipc.Heard{{Source: "10.0.0.1", Wire: ipc.WireLAN, Priority: 150, AgeMS: 2000}}
	}
	for name, c := range map[string]struct {
		change               func(*Input)
		standalone, recovery bool
	}{
		"the hosts are off":        {func(*Input) {}, true, true},
		"a daemon is down":         {func(in *Input) { in.Others[0].Signs.Port = status.Refuses }, true, true},
		"a daemon replies":         {func(in *Input) { in.Others[0].Signs.Port = status.Answers }, true, false},
		"the bind address is lost": {func(in *Input) { in.LostBind = netip.MustParseAddr("10.0.0.2") }, true, false},
		"the holder advertises":    {hearsHolder, false, false},
		"no address needs a lease": {func(in *Input) { in.Self.Instances[0].Policy = "availability" }, false, true},
		"a holder without a lease advertises": {func(in *Input) {
			hearsHolder(in)
			in.Self.Instances[0].Policy = "availability"
		}, false, false},
	} {
		in := silent(false, status.Signs{Port: status.Silent, LAN: status.Silent})
		in.Leaderless, in.Self.Instances[0].Policy = time.Minute, "quorum"
		c.change(&in)
		text := strings.Join(Assemble(in).Warnings, "\n")
		standalone, recovery := strings.Index(text, "cluster standalone"), strings.Index(text, "cluster recover")
		if (standalone >= 0) != c.standalone || (recovery >= 0) != c.recovery || (c.recovery && standalone > recovery) {
			t.Errorf("%s:\n%s", name, text)
		}
	}
}

// Gossip and Raft use only bind, while leases also cross the LANs.
func TestVotesOverALANCountWhileTheClustersNetworkIsDown(t *testing.T) {
	s := withWitness().dies("w", time.Minute).dies("lb2", time.Minute)
	s.Leaderless = time.Minute
	if _, text := printed(s.Input); strings.Contains(text, "cluster recover") || strings.Contains(text, "given up") {
		t.Errorf("status says\n%s", text)
	}
	s.ballots = map[[2]*status.Node]*ballot{}
	if votes := s.poll(&s.Self, nil); !votes.passes() {
		t.Errorf("the forecast says: %s", votes.failure())
	}
}

func TestStandaloneIsNamedIfRunningVotersDoNotVote(t *testing.T) {
	for name, change := range map[string]func(*site){
		"rebooted with a full disk": func(s *site) { s.Quorum.Alive = 2 },
		"without its data":          func(s *site) { s.Quorum.Voters, s.Quorum.Alive, s.Self.Voters = 0, 0, nil },
	} {
		s := withWitness()
		s.Quorum.Have, s.Leaderless = false, time.Minute
		s.inst("lb1").State = "BACKUP"
		for n := range s.Self.Voters {
			s.Self.Voters[n].State = ipc.VoterRefusing
		}
		change(s)
		if warnings := strings.Join(Assemble(s.Input).Warnings, "\n"); !strings.Contains(warnings, "keepmesh cluster standalone") {
			t.Errorf("%s: the warnings are\n%s", name, warnings)
		}
	}
}
