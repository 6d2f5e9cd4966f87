package failover

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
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

func TestBadUpdateStopsAtTheFirstHost(t *testing.T) {
	const web, disk = "script:web", "script:disk"
	type change func(*status.Status)
	// withTerm changes VI_3 on some nodes.
	withTerm := func(term ipc.Term, nodes ...string) change {
		return func(s *status.Status) {
			i := &s.Instances[2]
			for _, node := range nodes {
				state, terms := &i.State, &i.Terms
				if at := slices.IndexFunc(i.Peers, func(p status.Peer) bool { return p.Node == node }); at >= 0 {
					state, terms = &i.Peers[at].State, &i.Peers[at].Terms
				}
				*terms = append(*terms, term)
				if !term.Fault {
					continue
				}
				*state = "FAULT"
				if node == i.Owner {
					i.Held, i.Owner = status.ByNobody, ""
				}
			}
		}
	}
	fails := func(tracker string, nodes ...string) change {
		return withTerm(ipc.Term{Tracker: tracker, State: ipc.TrackerDown, Fault: true}, nodes...)
	}
	regressed := func(tracker string, nodes ...string) change {
		return func(s *status.Status) {
			for _, node := range nodes {
				s.Regressions = append(s.Regressions, status.Regression{Node: node, Tracker: tracker, Instances: []string{s.Instances[2].NameOn(node)}})
			}
		}
	}
	renamed := func(s *status.Status) { s.Instances[2].Peers[1].LocalName = "other" }
	pending := ipc.Term{Tracker: web, State: ipc.TrackerUnknown, Fault: true}
	weighted := ipc.Term{Tracker: disk, State: ipc.TrackerDown, Amount: -10}
	all := []string{"lb1", "lb2", "lb3"}
	for _, c := range []struct {
		name    string
		changes []change
		waiting string // lb4 is a witness
	}{
		{"an older failure", []change{fails(web, "lb2")}, ""},
		{"a broken host", []change{fails(web, "lb2"), regressed(web, "lb2")}, "lb1 lb3 lb4"},
		{"another name for the instance", []change{renamed, fails(web, "lb2"), regressed(web, "lb2")}, "lb1 lb3 lb4"},
		{"no result yet", []change{withTerm(pending, "lb2"), regressed(web, "lb2")}, "lb1 lb3 lb4"},
		{"it fails here too", []change{fails(web, "lb2", "lb3"), regressed(web, "lb2")}, "lb1 lb4"},
		{"two broken hosts", []change{fails(web, "lb2"), regressed(web, "lb2"), withTerm(weighted, "lb3"), regressed(disk, "lb3")}, "lb1 lb4"},
		{"dead everywhere", []change{fails(web, all...), regressed(web, all...)}, ""},
		{"dead for different reasons", []change{fails(disk, "lb1", "lb3"), fails(web, "lb2"), regressed(web, "lb2")}, ""},
		{"no result anywhere", []change{withTerm(pending, all...)}, "lb1 lb2 lb3"},
		{"a weight fails everywhere", []change{withTerm(weighted, all...), regressed(disk, all...)}, ""},
		{"that excuses nobody", []change{withTerm(weighted, all...), regressed(disk, all...), fails(web, "lb2"), regressed(web, "lb2")}, "lb1 lb3 lb4"},
	} {
		s := rebootable()
		for _, change := range c.changes {
			change(s)
		}
		var waiting []string
		for _, m := range s.Members {
			if CheckReboot(s, m.Name) != nil {
				waiting = append(waiting, m.Name)
			}
		}
		if got := strings.Join(waiting, " "); got != c.waiting {
			t.Errorf("%s: %q wait, want %q", c.name, got, c.waiting)
		}
	}
}
