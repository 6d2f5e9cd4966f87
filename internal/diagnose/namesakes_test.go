package diagnose

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// twoPairs returns lb1 and lb2 with 10.0.0.100, and lb3 and lb4 with 10.0.0.101. Both pairs use the name VI_1.
func twoPairs() (nodes []status.Node) {
	for n, state := range []string{"MASTER", "BACKUP", "MASTER", "BACKUP"} {
		i := inst(state, 150-50*(n%2), fmt.Sprint("10.0.0.", n+1))
		i.VRID, i.VIPs = 51+n/2, []string{fmt.Sprintf("10.0.0.%d/24", 100+n/2)}
		name := fmt.Sprint("lb", n+1)
		nodes = append(nodes, node(name, name, true, i))
	}
	return nodes
}

// addGroup puts a node's instance into the sync group VG, with a second one.
func addGroup(n *status.Node, second string) {
	i := n.Instances[0]
	i.Name, i.VRID = second, i.VRID+10
	i.VIPs = []string{fmt.Sprintf("10.0.1.%d/24", i.VRID)}
	n.Instances = append(n.Instances, i)
	n.Groups = []ipc.GroupStatus{{Name: "VG", State: i.State, Members: []string{"VI_1", second}}}
}

func seenFrom(nodes []status.Node, at int, absent ...Absent) status.Status {
	in := Input{Self: nodes[at], Others: slices.Delete(slices.Clone(nodes), at, at+1), Cluster: "edge", Now: now, Absent: absent}
	in.Quorum = status.Quorum{Have: true, Leader: "lb1", Voters: 3, Alive: 3, FailureTolerance: 1}
	for _, n := range nodes {
		in.Members = append(in.Members, status.Member{Name: n.Name, Status: status.MemberAlive})
	}
	return Assemble(in)
}

func TestTwoPairsMayUseOneName(t *testing.T) {
	for groups, want := range map[int][2]string{
		0: {"VI_1 lb2", "VI_1 lb4"},
		2: {"VI_1 lb2 VI_2 lb2", "VI_1 lb4"},
		4: {"VI_1 lb2 VI_2 lb2", "VI_1 lb4 VI_2 lb4"},
	} {
		nodes := twoPairs()
		for n := range groups {
			addGroup(&nodes[n], "VI_2")
		}
		for at := range nodes {
			s := seenFrom(nodes, at)
			if len(s.Alarms) > 0 {
				t.Errorf("with a group on %d nodes, %s has the alarms %q", groups, s.Node, s.Warnings)
			}
			for n, address := range []string{"10.0.0.100", "10.0.0.101"} {
				plan, err := failover.New(&s, address, "", false)
				var got []string
				for _, m := range plan.Moves {
					got = append(got, m.Instance, m.To)
				}
				if strings.Join(got, " ") != want[n] {
					t.Errorf("with a group on %d nodes, %s plans %v (%v) for %s, want %s", groups, s.Node, got, err, address, want[n])
				}
			}
			_, err := failover.New(&s, "VI_1", "", false)
			if text := fmt.Sprint(err); !strings.Contains(text, "10.0.0.100 (held by lb1)") || !strings.Contains(text, "10.0.0.101 (held by lb3)") {
				t.Errorf("the ambiguous name gives %v", err)
			}
			if err := failover.Followed(&s, "VI_1"); err != nil {
				t.Errorf("the instance of %s has no successor: %v", s.Node, err)
			}
		}
	}
}

func TestOneNameWithTwoVRIDsNeedsOwnAddressesAndBackups(t *testing.T) {
	sameAddress := twoPairs()
	for n := range sameAddress {
		sameAddress[n].Instances[0].VIPs = []string{"10.0.0.100/24"}
	}
	for name, c := range map[string]struct {
		status   status.Status
		hasAlarm bool
	}{
		"the same address":     {seenFrom(sameAddress, 0), true},
		"no backup":            {seenFrom(twoPairs()[:3], 0), true},
		"a backup has stopped": {seenFrom(twoPairs()[:3], 0, Absent{Name: "lb4", Role: status.RoleVoter}), false},
	} {
		if got := slices.ContainsFunc(c.status.Alarms, func(a status.Alarm) bool { return a.Cause == status.CauseRouterIDsDiffer }); got != c.hasAlarm {
			t.Errorf("%s: got %q", name, c.status.Warnings)
		}
	}
}

func TestTimelineOmitsTheOtherRouterOfItsName(t *testing.T) {
	s := seenFrom(twoPairs(), 0)
	var log []events.Event
	for n, holder := range []string{"lb1", "lb3"} {
		log = append(log, events.Event{At: now.Add(time.Duration(n-10) * time.Minute), Node: holder, Kind: reasoncode.KindState, Instance: "VI_1", From: ipc.Backup, To: ipc.Master})
	}
	for n, course := range Courses(&s, now.Add(-time.Hour), recordOf(log)) {
		if slices.ContainsFunc(course.Stretches, func(x status.Stretch) bool { return x.Node != s.Instances[n].Owner }) {
			t.Errorf("the router of %s has the timeline %+v", s.Instances[n].Owner, course.Stretches)
		}
	}
}
