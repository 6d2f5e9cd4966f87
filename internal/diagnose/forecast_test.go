package diagnose

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// leasedCluster has three voters under quorum. lb1 holds with the shortest lease, and lb2 is asked.
func leasedCluster() (in *Input, lb1, lb2, lb3 *status.Node) {
	in = new(three())
	lb1, lb2, lb3 = &in.Others[1], &in.Self, &in.Others[0]
	for _, n := range []*status.Node{lb1, lb2, lb3} {
		n.Live, n.Instances[0].Policy = true, "quorum"
		for _, name := range []string{"lb1", "lb2", "lb3"} {
			n.Voters = append(n.Voters, ipc.VoterState{Node: name, State: ipc.VoterVoting})
		}
	}
	lb1.Instances[0].TermMS, lb1.Instances[0].LeaseMS = 300, 280
	return in, lb1, lb2, lb3
}

func TestForecast(t *testing.T) {
	for _, c := range []struct {
		name      string
		degrade   func(in *Input, lb1, lb2, lb3 *status.Node)
		want      string
		tolerance int
		warns     bool
		pending   string
	}{
		{name: "healthy", degrade: func(*Input, *status.Node, *status.Node, *status.Node) {}, want: ": lb2 takes over within 0.4 s.", tolerance: 1},
		{
			name: "a voter is down", degrade: func(_ *Input, _, _, lb3 *status.Node) { lb3.Live = false },
			want: ", no node takes over: lb3 is unreachable, and 2 of 3 voters are needed.", pending: "lb3",
		},
		{
			name: "a voter is down, and the successor has an earlier release",
			degrade: func(in *Input, _, lb2, lb3 *status.Node) {
				lb3.Live, lb2.Voters, in.Voters = false, nil, []string{"lb1", "lb2", "lb3"}
			},
			want: ", no node takes over: lb3 is unreachable, and 2 of 3 voters are needed.", pending: "lb3",
		},
		{
			name: "a voter keeps refusing",
			degrade: func(_ *Input, _, lb2, lb3 *status.Node) {
				lb2.Voters[2].State, lb3.Voters[2].State = ipc.VoterRefusing, ipc.VoterRefusing
			},
			want: ", no node takes over: lb3 has not agreed on the set of voters", pending: "lb3 does not vote for lb2",
		},
		{
			name: "a voter has not been seen to vote", degrade: func(_ *Input, _, lb2, _ *status.Node) { lb2.Voters[2].State = ipc.VoterStarting },
			want: ": lb2 takes over within 6.3 s.", pending: "lb3",
		},
		{
			name: "a link is lossy", degrade: func(_ *Input, lb1, _, _ *status.Node) { lb1.Voters[2].Lossy = true },
			want: ": lb2 takes over within 3.6 s. High packet loss between lb1 and lb3", tolerance: 1, pending: "packet loss",
		},
		{
			name: "loss keeps a voter from reporting", degrade: func(_ *Input, _, _, lb3 *status.Node) { lb3.Live, lb3.Signs.Lossy = false, true },
			want: ": lb2 takes over within 3.6 s. High packet loss between lb1 and lb3", tolerance: 1, pending: "lb3",
		},
		{
			name: "a voter has just started",
			degrade: func(_ *Input, _, _, lb3 *status.Node) {
				lb3.Voters[2] = ipc.VoterState{Node: "lb3", State: ipc.VoterStarting, WaitMS: 5000}
			},
			want: ": lb2 takes over within 5.3 s. lb3 has just started and does not vote yet.", tolerance: 1, pending: "votes in 5.0 s",
		},
		{
			name: "a voter has just started, and Raft has not confirmed its set of voters",
			degrade: func(_ *Input, _, _, lb3 *status.Node) {
				lb3.Voters[2] = ipc.VoterState{Node: "lb3", State: ipc.VoterStarting, WaitMS: 5000, NeedsSet: true}
			},
			want: ": lb2 takes over within 12.3 s. lb3 has just started and does not vote yet.", tolerance: 1, pending: "votes in 5.0 s",
		},
		{
			name: "the first lease has ended, but not the voters' promise", degrade: func(_ *Input, lb1, _, _ *status.Node) { lb1.Instances[0].ReservedMS = 800 },
			want: ": lb2 takes over within 1.0 s. An earlier, longer lease is still in effect.", tolerance: 1,
		},
		{
			name: "the first lease is still in effect", degrade: func(_ *Input, lb1, _, _ *status.Node) {
				lb1.Instances[0].LeaseMS, lb1.Instances[0].ReservedMS = 1000, 1700
			},
			want: ": lb2 takes over within 1.9 s. An earlier, longer lease is still in effect.", tolerance: 1,
		},
		{
			name: "the third node does not grant leases yet",
			degrade: func(_ *Input, lb1, lb2, lb3 *status.Node) {
				lb1.Voters, lb2.Voters, lb3.Voters = lb1.Voters[:2], lb2.Voters[:2], lb3.Voters[:2]
			},
			want: ", no node takes over: 2 of 2 voters are needed.", pending: "only 2 of 3 voters grant leases so far",
		},
		{
			name: "the best backup does not reach a voter", degrade: func(_ *Input, _, lb2, _ *status.Node) { lb2.Voters[2].State = ipc.VoterUnreachable },
			want: ": lb3 takes over within 0.4 s.", tolerance: 1, pending: "voter lb3 does not reply to lb2",
		},
		{
			name: "the best backup does not receive the renewals yet", degrade: func(_ *Input, _, lb2, _ *status.Node) { lb2.Instances[0].NoHeir = true },
			want: ": lb3 takes over within 0.4 s.", tolerance: 1,
		},
		{
			name: "no backup receives the renewals yet",
			degrade: func(_ *Input, _, lb2, lb3 *status.Node) {
				lb2.Instances[0].NoHeir, lb3.Instances[0].NoHeir = true, true
			},
			want: ": lb2 takes over within 3.6 s. lb2 does not follow the short lease", tolerance: 1,
		},
		{
			name: "the backups do not reach each other",
			degrade: func(_ *Input, _, lb2, lb3 *status.Node) {
				lb2.Voters[2].State, lb3.Voters[1].State = ipc.VoterUnreachable, ipc.VoterUnreachable
			},
			want: ", no node takes over: lb2 gets no reply from lb3 on UDP", warns: true, pending: "no node takes over",
		},
		{
			name: "a voter is behind the floating address",
			degrade: func(_ *Input, _, _, lb3 *status.Node) {
				lb3.Gateways = map[string][]netip.Addr{"lb2": {netip.MustParseAddr("10.0.0.100")}}
			},
			want: ", no node takes over: lb2 reaches lb3 only through 10.0.0.100 on lb1, and", warns: true, pending: "no node takes over",
		},
		{
			name: "a voter is behind another router too",
			degrade: func(_ *Input, _, _, lb3 *status.Node) {
				lb3.Gateways = map[string][]netip.Addr{"lb2": {netip.MustParseAddr("10.0.0.100"), netip.MustParseAddr("10.1.0.1")}}
			},
			want: ": lb2 takes over within 0.4 s.", tolerance: 1,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			in, lb1, lb2, lb3 := leasedCluster()
			c.degrade(in, lb1, lb2, lb3)
			s := Assemble(*in)
			i := &s.Instances[0]
			if got := explainText(&s, i); !strings.Contains(got, "\nIf lb1 dies now"+c.want) {
				t.Errorf("explain says %q", got)
			}
			if promised := i.Replaced != nil; promised != (i.Failover.Successor != "") || promised && i.Replaced.WithinMS != i.Failover.WithinMS {
				t.Errorf("status says %+v, and explain %+v", i.Replaced, i.Failover)
			}
			if s.Quorum.FailureTolerance != c.tolerance {
				t.Errorf("survives the loss of %d", s.Quorum.FailureTolerance)
			}
			if warns := slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "no node takes over") }); warns != c.warns {
				t.Errorf("warnings: %q", s.Warnings)
			}
			if pending := strings.Join(s.Pending(), "\n"); (pending == "") != (c.pending == "") || !strings.Contains(pending, c.pending) {
				t.Errorf("status --wait waits for %q", pending)
			}
		})
	}
}

func TestRemovalCountsOnlyReachableVoters(t *testing.T) {
	in, lb1, _, _ := leasedCluster()
	lb1.Voters[2].State = ipc.VoterUnreachable
	s := Assemble(*in)
	if before, after, ok := s.Tolerance("lb2"); !ok || before != 0 || after != -1 {
		t.Errorf("without lb2: %d before, %d after", before, after)
	}
	if _, after, _ := s.Tolerance("lb3"); after != 0 {
		t.Errorf("without lb3: %d after", after)
	}
}

func TestTiesAreBrokenAsTheFailoverWould(t *testing.T) {
	for name, c := range map[string]struct {
		change                  func(in *Input, lb1, lb2, lb3 *status.Node)
		afterResign, afterDeath string
	}{
		"a short lease": {func(*Input, *status.Node, *status.Node, *status.Node) {}, "lb2", "lb2"},
		"a long lease":  {func(_ *Input, lb1, _, _ *status.Node) { lb1.Instances[0].ByTimer = true }, "lb2", "lb2"},
		"no lease": {func(_ *Input, lb1, lb2, lb3 *status.Node) {
			for _, n := range []*status.Node{lb1, lb2, lb3} {
				n.Instances[0].Policy, n.Instances[0].TermMS = "availability", 0
			}
		}, "lb3", "lb3"},
	} {
		in, lb1, lb2, lb3 := leasedCluster()
		lb2.UUID, lb2.Instances[0].Source = "ffffffff", "10.0.0.2"
		lb3.UUID, lb3.Instances[0].Source = "00000001", "10.0.0.3"
		lb3.Instances[0].Effective = lb2.Instances[0].Effective
		c.change(in, lb1, lb2, lb3)
		s := Assemble(*in)
		listed, forecast := s.Instances[0].Places(&s)[1].Node, s.Instances[0].Failover.Successor
		if listed != c.afterResign || forecast != c.afterDeath {
			t.Errorf("%s: %s is listed first and %s is forecast, want %s and %s", name, listed, forecast, c.afterResign, c.afterDeath)
		}
	}
}
