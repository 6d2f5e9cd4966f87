package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// settled returns a cluster under quorum and quick in which lb1 holds.
func settled(t *testing.T, list []Node, seed uint64) *Cluster {
	t.Helper()
	c, err := New(list, Options{Seed: seed})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	pass(t, c, 15*time.Second+time.Duration(seed)*77*time.Millisecond)
	return c
}

// expectOneMove lets five seconds pass, and checks that only the named node has taken the first
// address, and within the limit.
func expectOneMove(t *testing.T, c *Cluster, to string, limit time.Duration) {
	t.Helper()
	since := c.Now()
	pass(t, c, 5*time.Second)
	moves := slices.DeleteFunc(c.Tenures(), func(x Tenure) bool { return x.Address != c.Addresses()[0] || x.From < since })
	if len(moves) != 1 || moves[0].Node != to || moves[0].From-since > limit {
		t.Errorf("since %v it was held by %v, want only %s within %v", since, moves, to, limit)
	}
}

// The service fails on all nodes and comes back, and their checks notice that one after the other.
func TestNodeThatLeavesFaultClaimsAFreeLease(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		order []string
		to    string
		limit time.Duration // after the last of them has recovered
	}{
		"the best one is first":     {[]string{"lb1"}, "lb1", 10 * ms},
		"the best one is last":      {[]string{"lb3", "lb2", "lb1"}, "lb1", 10 * ms},
		"the best one stays broken": {[]string{"lb3", "lb2"}, "lb2", 270 * ms},
	} {
		for _, policy := range []string{"quick", "quorum"} {
			t.Run(policy+", "+name, func(t *testing.T) {
				s := settled(t, nodes(t, 3, policy, one), 1)
				suffer(t, s, "all loses link:eth0")
				pass(t, s, 500*ms)
				for _, node := range c.order {
					pass(t, s, 100*ms)
					if got := s.Holders(s.Addresses()[0]); len(got) > 0 {
						t.Fatalf("%v did not wait for %s", got, node)
					}
					suffer(t, s, node+" regains link:eth0")
				}
				expectOneMove(t, s, c.to, c.limit)
			})
		}
	}
}

// The instances start together while the voters are still starting. The voters may begin to vote
// between the timers of two nodes, and with nopreempt a wrong first holder would stay.
func TestBestNodeIsTheFirstHolder(t *testing.T) {
	for seed := range uint64(60) {
		c, err := New(nodes(t, 3, "quick", one), Options{Seed: seed})
		if err != nil {
			t.Fatal(err)
		}
		suffer(t, c, "all loses link:eth0")
		pass(t, c, 2200*time.Millisecond+time.Duration(seed)*13*time.Millisecond)
		suffer(t, c, "all regains link:eth0")
		expectOneMove(t, c, "lb1", 4*time.Second)
		c.Close()
	}
}

// A backup leaves FAULT just after the holder has fallen silent.
func TestNodeThatLeavesFaultBecomesAnHeir(t *testing.T) {
	s := settled(t, nodes(t, 3, "quick", one), 1)
	suffer(t, s, "lb2,lb3 loses link:eth0")
	pass(t, s, time.Second)
	suffer(t, s, "lb1 dies")
	pass(t, s, 150*time.Millisecond)
	suffer(t, s, "lb2 regains link:eth0")
	expectOneMove(t, s, "lb2", 250*time.Millisecond)
}

// A free lease does not mean a free address if the holder needs no lease.
func TestNodeThatLeavesFaultRespectsAHolderWithoutALease(t *testing.T) {
	list := nodes(t, 4, "quick", one)
	list[0] = nodes(t, 1, "", one)[0]
	s := settled(t, list, 1)
	suffer(t, s, "lb2,lb3,lb4 loses link:eth0")
	suffer(t, s, "lb2,lb3,lb4 adverts filtered for 5s")
	pass(t, s, 5*time.Second)
	since := s.Now()
	suffer(t, s, "lb2 regains link:eth0")
	pass(t, s, 5*time.Second)
	if shifts := s.Shifts(since); len(shifts) > 0 {
		t.Error(shifts)
	}
}

func TestElectionSkipsADeadMember(t *testing.T) {
	for _, dead := range []string{"lb2", "lb5"} {
		s := settled(t, nodes(t, 5, "quick", one), 1)
		suffer(t, s, dead+" dies")
		pass(t, s, 10*time.Millisecond)
		suffer(t, s, "lb1 loses link:eth0")
		expectOneMove(t, s, map[string]string{"lb2": "lb3", "lb5": "lb2"}[dead], 70*time.Millisecond)
	}
}

// The voters order the backups of a slow address, although its holder also has a quick one.
func TestBestBackupGetsTheSlowAddress(t *testing.T) {
	for seed := range uint64(20) {
		s := settled(t, nodes(t, 3, "quorum", atSpeeds("vrrp", "quick")), seed)
		suffer(t, s, "lb1 dies")
		expectOneMove(t, s, "lb2", 3700*time.Millisecond)
	}
}

// A partition reaches the lower backup first, so its timer expires long before the best one's. The
// holder has changed to a long lease by then, because a voter was missing.
func TestBestBackupWinsAStaggeredPartition(t *testing.T) {
	for seed := range uint64(20) {
		s := settled(t, nodes(t, 3, "quick", one), seed)
		suffer(t, s, "lb3 cut from lb1")
		pass(t, s, time.Duration(1+seed)*53*time.Millisecond)
		suffer(t, s, "lb2 cut from lb1")
		expectOneMove(t, s, "lb2", 3400*time.Millisecond)
	}
}

// The best heir dies while the voters keep the address for it.
func TestDeadHeirDelaysTheNextOneBriefly(t *testing.T) {
	for seed := range uint64(5) {
		s := settled(t, nodes(t, 5, "quick", one), seed)
		suffer(t, s, "lb1 dies")
		pass(t, s, 300*time.Millisecond)
		suffer(t, s, "lb2 dies")
		expectOneMove(t, s, "lb3", maxFailover-300*time.Millisecond)
	}
}

// A process that replaces a crashed one resigns on the LAN, long after the successor has taken over.
func TestLateResignationOfACrashedHolderMovesNothing(t *testing.T) {
	conf := strings.ReplaceAll(one, "    advert_int", "    nopreempt\n    advert_int")
	for seed := range uint64(20) {
		s := settled(t, nodes(t, 3, "availability", conf), seed)
		suffer(t, s, "lb1 loses its vrrp process")
		expectOneMove(t, s, "lb2", 20*time.Millisecond)
	}
}

// The voter of the crashed holder was not running when its long lease was returned to the others.
func TestVoterForgetsTheLeaseOfItsCrashedProcess(t *testing.T) {
	conf := strings.ReplaceAll(atSpeeds("quick", "vrrp"), "    advert_int", "    nopreempt\n    advert_int")
	s := settled(t, nodes(t, 3, "quick", conf), 1)
	suffer(t, s, "lb1 loses its vrrp process")
	pass(t, s, respawnTime+time.Second)
	suffer(t, s, "lb2 dies")
	expectOneMove(t, s, "lb1", maxFailover)
}

// The best backup has heard neither a regular advert nor Raft's leader since its start.
func TestBackupThatHasJustStartedTakesOver(t *testing.T) {
	conf := strings.ReplaceAll(one, "    advert_int", "    nopreempt\n    advert_int")
	for _, event := range []string{"stops", "crashes", "dies"} {
		for seed := range uint64(3) {
			s := settled(t, nodes(t, 5, "quick", conf), seed)
			suffer(t, s, "lb2 "+event+" for 1s")
			pass(t, s, time.Second+50*time.Millisecond)
			suffer(t, s, "lb1 dies")
			expectOneMove(t, s, "lb2", maxFailover)
		}
	}
}

// The holder dies right after a voter's reboot. That voter votes once its forgotten promises have ended
// and Raft has confirmed the set of voters. The successor reports both, so that status can predict them.
func TestRebootedVoterWaitsForRaft(t *testing.T) {
	const silence = 6 * time.Second
	for _, c := range []struct{ raftDelay, earliest, latest time.Duration }{
		{100 * time.Millisecond, silence, silence + 10*time.Millisecond},
		{7 * time.Second, 7 * time.Second, 7*time.Second + 500*time.Millisecond},
	} {
		s := settled(t, nodes(t, 3, "quick", one), 1)
		s.raftDelay = c.raftDelay
		suffer(t, s, "lb3 dies")
		suffer(t, s, "lb3 starts")
		booted, successor := s.Now(), s.nodes[1]
		pass(t, s, 300*time.Millisecond)
		successor.do(func(p *process) { p.speaker.Quorum.PingVoters() })
		pass(t, s, 10*time.Millisecond)
		if got := successor.process.speaker.Quorum.VoterStates()[2]; got.Wait == 0 || got.NeedsSet != (c.raftDelay > silence) {
			t.Errorf("Raft takes %v: the successor reports %+v", c.raftDelay, got)
		}
		suffer(t, s, "lb1 dies")
		pass(t, s, 8*time.Second)
		all := s.Tenures()
		if last := all[len(all)-1]; last.Node != "lb2" || last.From-booted < c.earliest || last.From-booted > c.latest {
			t.Errorf("Raft takes %v: %s took over %v after the reboot", c.raftDelay, last.Node, last.From-booted)
		}
	}
}
