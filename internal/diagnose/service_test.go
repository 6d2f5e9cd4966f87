package diagnose

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// site builds the input of lb1, which holds, with its backup lb2.
type site struct{ Input }

func pair() *site {
	s := &site{tracking(ipc.Check{}, "MASTER up", "BACKUP up")}
	s.Members, s.Voters = s.Members[:2], []string{"lb1", "lb2"}
	s.Quorum = status.Quorum{Have: true, Leader: "lb1", State: "leader", Voters: 2, Alive: 2}
	return s
}

// withWitness returns a pair under fencing_policy quorum, with the witness w.
func withWitness() *site {
	s := pair()
	s.Others = append(s.Others, node("w", "ww", true))
	s.Members = append(slices.Clone(s.Members), status.Member{Name: "w", Status: status.MemberAlive, Role: status.RoleWitness})
	s.Voters = append(s.Voters, "w")
	s.Quorum.Voters, s.Quorum.Alive = 3, 3
	s.Quorum.FailureTolerance = 1
	for _, name := range []string{"lb1", "lb2"} {
		s.inst(name).Policy = "quorum"
		for _, voter := range s.Voters {
			s.node(name).Voters = append(s.node(name).Voters, ipc.VoterState{Node: voter, State: ipc.VoterVoting})
		}
	}
	return s
}

func (s *site) inst(name string) *ipc.InstanceStatus { return &s.node(name).Instances[0] }

func (s *site) loseVote() {
	s.Quorum.Alive--
	s.Quorum.FailureTolerance = 0
	s.Quorum.Have = s.Quorum.Alive > s.Quorum.Voters/2
}

func (s *site) dies(name string, ago time.Duration) *site {
	x := s.node(name)
	x.Live = false
	x.AsOf, x.Lost = now.Add(-ago), now.Add(-ago)
	x.Signs = status.Signs{Port: status.Silent, LAN: status.Silent}
	s.loseVote()
	return s
}

// stops stops lb2 in order. It gives up its vote and stays a member.
func (s *site) stops(m *status.Maintenance) *site {
	s.Others = s.Others[1:]
	s.Members[1].Status = status.MemberLeft
	s.Absent = []Absent{{Name: "lb2", Role: status.RoleVoter, Maintenance: m}}
	s.Quorum.Voters, s.Quorum.Alive = 1, 1
	return s
}

func (s *site) fails(name, state string, ago time.Duration) *site {
	i := s.inst(name)
	i.State, i.Checks[0].AgeMS = state, ago.Milliseconds()
	i.Terms = []ipc.Term{{Tracker: "script:chk", State: ipc.TrackerDown, Fault: state == "FAULT"}}
	return s
}

func (s *site) weighs(weight int, patience string) *site {
	for _, name := range []string{"lb1", "lb2"} {
		s.inst(name).Checks[0].Weight, s.inst(name).Patience = weight, patience
	}
	return s
}

func (s *site) flawed(name string, reason reasoncode.Code) *site {
	x := s.node(name)
	x.Flaws = []status.Flaw{{Reason: reason, Instances: []string{"VI_1"}, Check: "chk"}}
	x.Alarms = []status.Alarm{{Severity: status.Warning, Kind: status.OfService, Reason: reason, Text: "details"}}
	return s
}

func (s *site) with(change func(*site)) *site {
	change(s)
	return s
}

func TestVerdict(t *testing.T) {
	const recently, long = 20 * time.Second, time.Hour
	const good, thin, out = "Served and redundant", "Served without a spare: ", "Not served: "
	maintenance := &status.Maintenance{Since: now.Add(-time.Minute)}
	primaryOnly := func(s *site) { s.inst("lb1").Checks[0].PrimaryOnly, s.inst("lb2").Checks[0].PrimaryOnly = true, true }
	for name, c := range map[string]struct {
		site      *site
		verdict   string
		dependsOn string
		incidents string // of all alarms, without repeats
		code      int
	}{
		"a pair":               {pair(), good, "", "", 0},
		"a pair and a witness": {withWitness(), good, "", "", 0},
		"a replica":            {pair().with(primaryOnly).fails("lb2", "FAULT", long), good, "", "", 0},
		"a weight that moves":  {pair().weighs(-51, ""), good, "", "", 0},
		"a preference beside a check that moves": {pair().weighs(-10, "").with(func(s *site) {
			s.inst("lb1").Checks = append(s.inst("lb1").Checks, ipc.Check{Tracker: "script:web"})
		}), good, "", "", 0},
		"a bonus that moves": {pair().weighs(51, ""), good, "", "", 0},

		"the backup dies":           {pair().dies("lb2", recently), thin + "lb2 is unreachable; there is no backup", "lb1", "node_down/lb2", 1},
		"the backup stops":          {pair().stops(nil), thin + "lb2 is down; there is no backup", "lb1", "node_down/lb2", 1},
		"it stops for maintenance":  {pair().stops(maintenance), thin + "lb2 is down for maintenance; there is no backup", "lb1", "in_maintenance/lb2", 0},
		"its maintenance expires":   {pair().stops(&status.Maintenance{Until: now}), thin + "lb2 is down; there is no backup", "lb1", "node_down/lb2", 1},
		"it is in maintenance":      {pair().with(func(s *site) { s.node("lb2").Maintenance = maintenance }), thin + "lb2 is in maintenance; there is no backup", "", "in_maintenance/lb2", 0},
		"its service is dead":       {pair().fails("lb2", "FAULT", long), thin + "check chk fails on lb2; there is no backup", "lb1", "check_failed/lb2", 1},
		"its weighted check fails":  {pair().weighs(-60, "").fails("lb2", "BACKUP", long), thin + "check chk fails on lb2; there is no backup", "lb1", "check_failed/lb2", 1},
		"its link is down":          {pair().with(func(s *site) { s.inst("lb2").State = "FAULT" }), thin + "lb2 is in FAULT; there is no backup", "lb1", "instance_fault/lb2", 1},
		"it would drop the traffic": {pair().flawed("lb2", reasoncode.TrafficDropped), thin + "vrrp_strict drops the traffic on lb2; there is no backup", "lb1", "traffic_dropped", 1},
		"it lacks an address":       {pair().with(func(s *site) { s.inst("lb1").Excluded = []string{"10.0.0.7/24"} }), thin + "10.0.0.7 is not configured on lb2; there is no backup", "lb1", "instance_mismatch", 1},
		"the witness dies":          {withWitness().dies("w", recently), thin + "w is unreachable; one more failure stops the service", "lb1 lb2", "node_down/w", 1},
		"a keepalived holds, and the witness is dead": {withWitness().dies("w", long).dies("lb2", recently).with(func(s *site) {
			s.inst("lb1").State, s.inst("lb1").Heard = "BACKUP", []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 200}}
		}), thin + "lb2 is unreachable; one more failure stops the service", "", "node_down/lb2 node_down/w", 1},
		"maintenance with a dead witness": {
			withWitness().dies("w", long).with(func(s *site) { s.node("lb2").Maintenance = maintenance }),
			thin + "w is unreachable; one more failure stops the service", "lb1 lb2", "node_down/w", 1,
		},
		"on_mesh_loss hold":          {withWitness().dies("w", recently).with(func(s *site) { s.inst("lb1").HoldsUnleased = true }), thin + "w is unreachable; one more failure stops the service", "lb1", "node_down/w", 1},
		"a witness's backup dies":    {withWitness().dies("lb2", recently), thin + "lb2 is unreachable; there is no backup", "lb1 w", "node_down/lb2", 1},
		"a weight equal to the gap":  {pair().weighs(-50, ""), thin + "the weight of chk moves nothing on lb1; a dead service would keep its address", "", "weight_too_small", 1},
		"a small bonus":              {pair().weighs(2, ""), thin + "the weight of chk moves nothing on lb1; a dead service would keep its address", "", "weight_too_small", 1},
		"a weight under nopreempt":   {pair().weighs(-60, "nopreempt"), thin + "the weight of chk moves nothing on lb1; a dead service would keep its address", "", "weight_too_small", 1},
		"a check that cannot work":   {pair().flawed("lb1", reasoncode.CheckIneffective), thin + "check chk cannot work on lb1; a dead service would keep its address", "", "check_ineffective", 1},
		"the holder drops traffic":   {pair().flawed("lb1", reasoncode.TrafficDropped), out + "vrrp_strict drops the traffic on lb1", "", "traffic_dropped", 2},
		"the holder's check fails":   {pair().weighs(-60, "").fails("lb2", "BACKUP", long).fails("lb1", "MASTER", recently), out + "check chk fails on lb1", "", "check_failed/lb1 check_failed/lb2", 2},
		"both services are dead":     {pair().fails("lb2", "FAULT", long).fails("lb1", "FAULT", recently), out + "nobody holds VI_1 (10.0.0.100); check chk fails on lb1 and lb2", "", "check_failed/lb1 check_failed/lb2", 2},
		"the survivor's service too": {pair().dies("lb2", long).fails("lb1", "FAULT", recently), out + "no holder of VI_1 (10.0.0.100) is known; check chk fails on lb1; lb2 is unreachable", "", "check_failed/lb1 node_down/lb2", 2},
		"the second voter dies": {
			withWitness().dies("w", long).dies("lb2", recently).with(func(s *site) { s.inst("lb1").State = "BACKUP" }),
			"No holder is known: lb1 reaches only 1 of 3 voters; lb2 may be serving if the others still reach each other", "", "node_down/lb2 node_down/w", 2,
		},
	} {
		s := Assemble(c.site.Input)
		var incidents []string
		var stating []status.Alarm
		for _, a := range s.Alarms {
			incidents = append(incidents, a.Incident)
			if a.Service != "" {
				stating = append(stating, a)
			}
		}
		incidents = slices.Compact(slices.Sorted(slices.Values(incidents)))
		if got := s.Service.String(); got != c.verdict || strings.Join(s.Service.DependsOn, " ") != c.dependsOn {
			t.Errorf("%s: %q, which depends on %v; want %q and %s", name, got, s.Service.DependsOn, c.verdict, c.dependsOn)
		}
		if strings.Join(incidents, " ") != c.incidents || s.Code() != c.code || len(incidents) == 1 && len(s.Alarms) != 1 {
			t.Errorf("%s: code %d and incidents %q, want %d and %q: %q", name, s.Code(), incidents, c.code, c.incidents, s.Warnings)
		}
		isStatedOnce := len(stating) == 1 && stating[0].Reason == s.Service.Reason && stating[0].Service == s.Service.State
		if isStatedOnce == (c.verdict == good) {
			t.Errorf("%s: the verdict is stated by %+v", name, stating)
		}
	}
}

func TestDeadPeerOfAPairIsOneAlarmWithoutQuorum(t *testing.T) {
	in := pair().dies("lb2", time.Minute).Input
	in.Leaderless = time.Minute
	s := Assemble(in)
	var text strings.Builder
	s.Write(&text)
	got := text.String()
	if !strings.HasPrefix(got, "Served without a spare: lb2 is unreachable; there is no backup. Not fenced. edge: 1 of 2 nodes\n") ||
		strings.Count(got, "\n! ") != 1 || !strings.Contains(got, "\n! lb2 is unreachable; there is no backup. ") ||
		strings.Contains(got, "quorum") || strings.Contains(got, "recover") {
		t.Errorf("got\n%s", got)
	}
}

// A master cannot know whether a silent keepalived stands by, so that is no alarm.
func TestVerdictWithoutACluster(t *testing.T) {
	own := inst("MASTER", 100, "10.0.0.2")
	s := Assemble(Input{Self: node("lb2", "", true, own), Now: now})
	if s.Service.State != status.NoSpare || s.Service.Reason != reasoncode.NoBackup || len(s.Alarms) > 0 {
		t.Errorf("the master has %+v and %q", s.Service, s.Warnings)
	}
	own.State, own.Heard = "BACKUP", []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 200, AgeMS: 900}}
	if s := Assemble(Input{Self: node("lb2", "", true, own), Now: now}); s.Service.State != status.Redundant {
		t.Errorf("the backup has %+v", s.Service)
	}
}

func TestVerdictIsThatOfTheWorstInstance(t *testing.T) {
	s := pair()
	for _, x := range []*status.Node{s.node("lb1"), s.node("lb2")} {
		second := x.Instances[0]
		second.Name, second.VRID = "VI_2", 52
		second.VIPs = []string{"10.0.0.101/24"}
		x.Instances = append(x.Instances, second)
	}
	s.node("lb2").Instances[1].State = "FAULT"
	got := Assemble(s.Input)
	if got.Service.Text != "lb2 is in FAULT; there is no backup for VI_2" || got.Instances[0].Service.State != status.Redundant {
		t.Errorf("%+v, and %+v for VI_1", got.Service, got.Instances[0].Service)
	}
}

func TestAdviceForAWitnessNamesItsUnit(t *testing.T) {
	s := withWitness().dies("w", time.Minute)
	s.node("w").Signs = status.Signs{Port: status.Refuses}
	if a := Assemble(s.Input).Alarms[0]; !strings.Contains(a.Try, "keepmesh-witness@") || a.TryOn != "w" {
		t.Errorf("%+v", a)
	}
}

func TestRenumberedNodeBlamesItself(t *testing.T) {
	s := pair().dies("lb2", time.Minute)
	s.node("lb2").Signs = status.Signs{Port: status.Answers}
	s.LostBind = netip.MustParseAddr("10.0.0.1")
	if got := Assemble(s.Input).Warnings; len(got) != 1 || !strings.Contains(got[0], "lb1, which no longer has its bind address 10.0.0.1") {
		t.Errorf("%q", got)
	}
}

// A witness has no instances, and forgets those of the nodes that have stopped.
func TestLoneWitnessReportsAnOutage(t *testing.T) {
	s := Assemble(Input{
		Self: node("w", "ww", true), Cluster: "edge", Now: now, Members: []status.Member{{Name: "w", Role: status.RoleWitness}},
		Absent: []Absent{{Name: "lb1", Voter: true, Since: now.Add(-time.Hour)}, {Name: "lb2", Voter: true, Since: now.Add(-time.Minute)}},
	})
	if a := s.Alarms[0]; s.Service.State != status.NotServed || a.Severity != status.Critical || a.Service != status.NotServed || a.Incident != "node_down/lb2" {
		t.Errorf("%+v, and the worst alarm is %+v", s.Service, a)
	}
}
