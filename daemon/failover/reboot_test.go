package failover

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// rebootable is three, with the witness lb4 and without an obstacle.
func rebootable() *status.Status {
	s := three()
	for n := range s.Members {
		m := &s.Members[n]
		m.Status, m.Release, m.Capability = status.MemberAlive, "1.0", int(capability.Current)
		m.Addr = "10.0.0.1" + m.Name[2:] + ":7946"
		s.Voters = append(s.Voters, status.Voter{Node: m.Name, Running: true, Voting: true})
	}
	return s
}

func TestCheckReboot(t *testing.T) {
	backupsFail := func(s *status.Status) { s.Instances[2].State, s.Instances[2].Peers[1].State = "FAULT", "FAULT" }
	nobodyHolds := func(s *status.Status) { s.Instances[0].Held, s.Instances[0].Owner = status.ByNobody, "" }
	holderFails := func(s *status.Status) {
		s.Instances[0].Service.State, s.Instances[0].FitBackups = status.NotServed, []string{"lb2"}
	}
	lb2Starts := func(s *status.Status) { s.Voters[1].Voting, s.Voters[1].WaitMS = false, 2000 }
	lb2Maintained := func(s *status.Status) { s.Maintenance = []status.Maintenance{{Node: "lb2"}} }
	lb2Serves := func(s *status.Status) {
		server := status.RealServer{Address: "10.0.0.12:80", Alive: true, InTable: true, EffectiveWeight: 1}
		s.VirtualServers = []status.VirtualServer{{Name: "web", RealServers: []status.RealServer{server}}}
	}
	successorLosesStore := func(policy string) func(*status.Status) {
		return func(s *status.Status) {
			s.Instances[0].Fencing.Policy, s.Instances[0].Failover = policy, &status.Failover{Successor: "lb2"}
			s.Alarms = []status.Alarm{{Kind: status.OfStore, Node: "lb2", Text: "lb2: replication to this node has stopped"}}
		}
	}
	for _, c := range []struct {
		name, node string
		change     func(*status.Status)
		want       string
	}{
		{"the holder", "lb1", func(*status.Status) {}, ""},
		{"a witness", "lb4", nobodyHolds, ""},
		{"a dead member", "lb1", func(s *status.Status) { s.Members[3].Status = status.MemberDead }, "lb4 is down"},
		{"a member that only gossip hears", "lb1", func(s *status.Status) { s.Members[3].Release = "" }, "lb4 is down or unreachable"},
		{"a forgotten member", "lb1", func(s *status.Status) { s.AbsentMembers = []status.Member{{Name: "lb5"}} }, "lb5 is down"},
		{"another maintenance", "lb4", lb2Maintained, "lb2 is in maintenance"},
		{"its own maintenance", "lb2", lb2Maintained, ""},
		{"a cluster that forms", "lb3", func(s *status.Status) { s.Quorum.Expected = 5 }, "has not joined"},
		{"clustering is off", "lb3", func(s *status.Status) { s.Members = nil }, "has not joined"},
		{"no successor", "lb1", backupsFail, "no other node of the cluster can take VI_3"},
		{"a successor without a store", "lb1", successorLosesStore(config.PolicyQuorum), "lb2: replication"},
		{"that successor itself", "lb2", successorLosesStore(config.PolicyQuorum), ""},
		{"a successor that needs no lease", "lb1", successorLosesStore(config.PolicyAvailability), ""},
		{"a backup in FAULT", "lb2", backupsFail, ""},
		{"no holder", "lb2", nobodyHolds, "no other node serves VI_1"},
		{"the only healthy node", "lb2", holderFails, "no other node serves VI_1"},
		{"not the only healthy node", "lb3", holderFails, ""},
		{"a voter has just booted", "lb3", lb2Starts, "lb2 has just started"},
		{"it has just booted itself", "lb2", lb2Starts, ""},
		{"a vote is needed", "lb4", func(s *status.Status) { s.Instances[0].Service.DependsOn = []string{"lb4"} }, "would stop being served"},
		{"the last real server", "lb2", lb2Serves, "last healthy real server"},
		{"another node's real server", "lb3", lb2Serves, ""},
	} {
		s := rebootable()
		c.change(s)
		err := CheckReboot(s, c.node)
		if (err == nil) != (c.want == "") || (err != nil && !strings.Contains(err.Error(), c.want)) {
			t.Errorf("%s: got %v, want %q", c.name, err, c.want)
		}
	}
}
