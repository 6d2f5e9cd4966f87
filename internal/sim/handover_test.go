package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/vrrp"
)

// database returns an instance with extra lines.
func database(name string, vrid int, address, lines string) string {
	return fmt.Sprintf("vrrp_instance %s {\nstate BACKUP\ninterface eth0\nvirtual_router_id %d\npriority PRIORITY\n%s\nvirtual_ipaddress {\n%s/24\n}\n}\n",
		name, vrid, lines, address)
}

const (
	withScripts = "notify /bin/true"
	dbAddress   = "10.0.0.100"
	// electionTime bounds the time from the start of the scripts to the successor's takeover.
	electionTime = 10 * time.Millisecond
)

var (
	loneDB    = database("DB", 51, dbAddress, withScripts)
	bystander = database("WEB", 52, "10.0.0.101", withScripts)
	dbGroup   = "vrrp_sync_group G {\ngroup {\nWEB\nDB\n}\n}\n"
)

// handoverRun is a cluster of three nodes in which lb1 holds everything.
type handoverRun struct {
	*Cluster
	t      *testing.T
	policy string
	lines  []string // of the log
}

func newHandoverRun(t *testing.T, policy, conf string, seed uint64) *handoverRun {
	t.Helper()
	r := &handoverRun{t: t, policy: policy}
	log := func(at time.Duration, text string) { r.lines = append(r.lines, fmt.Sprint(at, " ", text)) }
	var err error
	if r.Cluster, err = New(nodes(t, 3, policy, conf), Options{Seed: seed, Log: log}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Close)
	pass(t, r.Cluster, 8*time.Second+r.upTo(time.Second))
	r.lines = nil
	return r
}

// reload gives one node another configuration.
func (r *handoverRun) reload(node int, conf string) {
	r.t.Helper()
	next := nodes(r.t, 3, r.policy, conf)[node]
	if err := r.Reload(next.Name, next.VRRP); err != nil {
		r.t.Fatal(err)
	}
}

// resign does what `keepmesh failover` and `maintenance` do on the holder.
func (r *handoverRun) resign() {
	r.nodes[0].do(func(p *process) {
		p.speaker.Inject(&vrrp.Adjusted{Instance: p.ids[0], Amount: -100})
		p.speaker.Inject(&vrrp.Revoke{Instance: p.ids[0]})
	})
}

// stallScripts keeps lb1 from starting scripts, and returns the end of that time.
func (r *handoverRun) stallScripts(d time.Duration) time.Duration {
	r.nodes[0].scriptsStalled = r.now + d
	return r.now + d
}

// takenOver checks that lb2, and no other node, has taken the database over within a span of time.
func (r *handoverRun) takenOver(earliest, latest time.Duration) {
	r.t.Helper()
	tenures := slices.DeleteFunc(r.Tenures(), func(x Tenure) bool { return x.Address != netip.MustParseAddr(dbAddress) })
	if len(tenures) != 2 || tenures[1].Node != "lb2" || tenures[1].From < earliest || tenures[1].From > latest {
		r.t.Errorf("the holders were %v, want lb1 and then lb2 from between %v and %v:\n%s", tenures, earliest, latest, strings.Join(r.lines, "\n"))
	}
}

// alarms returns the nodes that have warned of two primaries.
func (r *handoverRun) alarms() (names []string) {
	for _, line := range r.lines {
		if strings.Contains(line, "Two nodes may be primary") {
			names = append(names, strings.TrimSuffix(strings.Fields(line)[1], ":"))
		}
	}
	return names
}

// handovers are the ways in which lb1 gives the database to lb2.
var handovers = []struct {
	name, conf string
	begin      func(r *handoverRun)
	keepsWEB   bool // lb1 continues to hold that instance
}{
	{"failover", loneDB + bystander, (*handoverRun).resign, true},
	{"failover of a group", loneDB + bystander + dbGroup, (*handoverRun).resign, false},
	{"fault", loneDB, func(r *handoverRun) { suffer(r.t, r.Cluster, "lb1 loses link:eth0") }, false},
	{"stop", loneDB, func(r *handoverRun) { suffer(r.t, r.Cluster, "lb1 stops") }, false},
	{"stop with only notify_stop", database("DB", 51, dbAddress, "notify_stop /bin/true"), func(r *handoverRun) { suffer(r.t, r.Cluster, "lb1 stops") }, false},
	{"preemption", loneDB, func(r *handoverRun) {
		r.reload(1, strings.Replace(loneDB, "PRIORITY", "250", 1))
		for len(r.Holders(netip.MustParseAddr(dbAddress))) > 0 {
			r.nodes[0].scriptsStalled += time.Millisecond
			pass(r.t, r.Cluster, time.Millisecond)
		}
	}, false},
	{"removal", loneDB + bystander, func(r *handoverRun) { r.reload(0, bystander) }, true},
	{"removal of the last instance", loneDB, func(r *handoverRun) { r.reload(0, "") }, false},
	{"removal from a group", loneDB + bystander, func(r *handoverRun) {
		r.reload(0, loneDB+bystander+dbGroup)
		pass(r.t, r.Cluster, 0)
		r.reload(0, bystander)
	}, true},
	{"reload during the wait", loneDB + bystander, func(r *handoverRun) {
		r.resign()
		r.after(300*time.Millisecond, func() { r.reload(0, bystander+strings.Replace(loneDB, "PRIORITY", "100", 1)) })
	}, true},
	{"restart during the wait", loneDB + bystander, func(r *handoverRun) {
		r.reload(0, strings.Replace(loneDB, "PRIORITY", "100", 1)+bystander)
		r.resign()
		r.after(300*time.Millisecond, func() { suffer(r.t, r.Cluster, "lb1 restarts") })
	}, true},
}

// eachHandover runs a test for each kind of handover, with a long and with a short lease.
func eachHandover(t *testing.T, stall time.Duration, check func(r *handoverRun, began, resumed time.Duration)) {
	seeds, policies := uint64(1), []string{"quorum", "quick"}
	if slow.Requested() {
		seeds, policies = 5, append(policies, "0.1")
	}
	for _, c := range handovers {
		for _, policy := range policies {
			t.Run(c.name+", "+policy, func(t *testing.T) {
				for seed := range seeds {
					r := newHandoverRun(t, policy, c.conf, seed)
					since := r.now
					length := stall + r.upTo(stall/3)
					r.stallScripts(length)
					c.begin(r)
					resumed := r.nodes[0].scriptsStalled
					began := resumed - length
					pass(t, r.Cluster, min(length, timing.DemotionTimeout)+time.Second)
					check(r, began, resumed)
					lostWEB := func(x Shift) bool {
						return x.Address != netip.MustParseAddr(dbAddress) && !slices.Equal(x.Nodes, []string{"lb1"})
					}
					if shifts := r.Shifts(since); c.keepsWEB && slices.ContainsFunc(shifts, lostWEB) {
						t.Errorf("the other instance was interrupted: %v", shifts)
					}
				}
			})
		}
	}
}

// The lease is renewed while the scripts have not started, and the best backup takes over as soon as
// they have.
func TestSuccessorWaitsForSlowDemotionScripts(t *testing.T) {
	eachHandover(t, 2*time.Second, func(r *handoverRun, _, resumed time.Duration) {
		r.takenOver(resumed, resumed+electionTime)
		if len(r.twoPrimaries)+len(r.alarms()) > 0 {
			r.t.Errorf("two primaries: %v; alarms on %v", r.twoPrimaries, r.alarms())
		}
	})
}

// notify_stop may be the real demotion, and starts only when `notify` has ended or was killed.
func TestLeaseWaitsForNotifyStopBehindASlowNotify(t *testing.T) {
	const killed = 8*time.Second + 100*time.Millisecond
	for _, c := range []struct {
		lines, fault string
		want         time.Duration
	}{
		{"", "lb1 stops", killed},
		{"", "lb1 loses link:eth0", timing.DemotionTimeout},
		{"notify_backup /bin/true", "lb1 stops", timing.DemotionTimeout},
	} {
		r := newHandoverRun(t, "quorum", database("DB", 51, dbAddress, withScripts+"\nnotify_stop /bin/true\n"+c.lines), 0)
		want := r.now + c.want
		r.stallScripts(killed)
		suffer(t, r.Cluster, c.fault)
		pass(t, r.Cluster, killed+time.Second)
		r.takenOver(want-time.Millisecond, want+electionTime)
	}
}

// The successor raises the alarm too, because the previous holder may be stopping or stalled.
func TestOverdueDemotionScriptsRaiseAnAlarm(t *testing.T) {
	eachHandover(t, time.Minute, func(r *handoverRun, began, _ time.Duration) {
		limit := began + timing.DemotionTimeout
		r.takenOver(limit-time.Millisecond, limit+electionTime)
		if got := r.alarms(); !slices.Equal(got, []string{"lb1", "lb2"}) {
			r.t.Errorf("the alarm was raised on %v, want lb1 and lb2", got)
		}
	})
}

// Only a live holder with a lease and with scripts for its new state waits.
func TestHandoverWaitsOnlyForScriptsUnderALease(t *testing.T) {
	diesAfter := func(begin func(*handoverRun)) func(*handoverRun) {
		return func(r *handoverRun) {
			begin(r)
			pass(r.t, r.Cluster, time.Second)
			suffer(r.t, r.Cluster, "lb1 dies")
		}
	}
	remove := func(r *handoverRun) { r.reload(0, bystander) }
	for _, c := range []struct {
		name, policy, lines string
		stall               time.Duration
		begin               func(*handoverRun)
		within              time.Duration
	}{
		{"prompt scripts", "quick", withScripts, 0, (*handoverRun).resign, electionTime},
		{"no scripts", "quick", "", time.Minute, (*handoverRun).resign, electionTime},
		{"no script for BACKUP", "quick", "notify_master /bin/true\nnotify_stop /bin/true", time.Minute, (*handoverRun).resign, electionTime},
		{"availability", "availability", withScripts, time.Minute, (*handoverRun).resign, electionTime},
		{"the holder dies during the wait", "quick", withScripts, time.Minute, diesAfter((*handoverRun).resign), timing.SpeedQuick.Time()},
		{"the holder dies after a removal", "quick", withScripts, time.Minute, diesAfter(remove), timing.SpeedQuick.Time()},
	} {
		t.Run(c.name, func(t *testing.T) {
			for seed := range uint64(2) {
				r := newHandoverRun(t, c.policy, database("DB", 51, dbAddress, c.lines), seed)
				r.stallScripts(c.stall)
				c.begin(r)
				began := r.now
				pass(t, r.Cluster, time.Second)
				r.takenOver(began, began+c.within)
			}
		})
	}
}

// A reload gives the addresses to an instance with another VRID and name, which lb2 is to hold.
func TestRenumberedInstanceWaitsForTheScriptsOfItsPredecessor(t *testing.T) {
	for _, policy := range []string{"quorum", "quick"} {
		r := newHandoverRun(t, policy, loneDB, 1)
		renumbered := database("NEW", 70, dbAddress, withScripts)
		r.reload(1, renumbered)
		r.reload(2, renumbered)
		pass(t, r.Cluster, 5*time.Second)
		resumed := r.stallScripts(2 * time.Second)
		r.reload(0, strings.Replace(renumbered, "PRIORITY", "100", 1))
		pass(t, r.Cluster, 3*time.Second)
		r.takenOver(resumed, resumed+electionTime)
	}
}

// The control process demotes the scripts of a lease that has expired in its table.
func TestKeptLeaseStaysValidForTheControlProcess(t *testing.T) {
	r := newHandoverRun(t, "quick", loneDB, 1)
	r.stallScripts(2 * time.Second)
	r.resign()
	pass(t, r.Cluster, time.Second)
	n := r.nodes[0]
	if left := n.scripts["DB"].leaseEnd.Sub(n.clock()); left <= 0 {
		t.Errorf("the published lease expired %v ago", -left)
	}
	if !n.process.speaker.Quorum.IsHandingOver(n.clock()) {
		t.Error("the node does not report the handover")
	}
	pass(t, r.Cluster, 4*time.Second)
	if n.process.speaker.Quorum.IsHandingOver(n.clock()) {
		t.Error("the node still reports the handover")
	}
}

// With short adverts the previous holder's own timer expires during the wait. Its next attempt must not
// overtake the election, wherever the end of the wait falls between two attempts.
func TestPreviousHolderLetsItsSuccessorGoFirst(t *testing.T) {
	r := newHandoverRun(t, "quorum", database("DB", 51, dbAddress, withScripts+"\nversion 3\nadvert_int 0.1\nnopreempt"), 1)
	for _, n := range r.nodes {
		n.lag = 2 * time.Millisecond // an election then takes longer than the steps below
	}
	for extra := range 25 {
		holder := r.nodes[slices.IndexFunc(r.nodes, func(n *node) bool { return len(n.addresses) > 0 })]
		holder.scriptsStalled = r.now + 600*time.Millisecond + time.Duration(extra)*4*time.Millisecond
		holder.do(func(p *process) { p.speaker.Inject(&vrrp.Revoke{Instance: p.ids[0]}) })
		pass(t, r.Cluster, time.Second)
		if got := r.Holders(r.Addresses()[0]); len(got) != 1 || got[0] == holder.Name {
			t.Fatalf("handover %d: %s resigned, and %v holds", extra, holder.Name, got)
		}
	}
}

// Reloads remove the database, add it to the group of a master, and remove that group, all before the
// first demotion has started. The group's lease had taken over the address.
func TestHandoverCoversTheBackupsOfAGroup(t *testing.T) {
	r := newHandoverRun(t, "quorum", loneDB+bystander, 1)
	resumed := r.stallScripts(2 * time.Second)
	for _, conf := range []string{bystander, loneDB + bystander + dbGroup, ""} {
		r.reload(0, conf)
		pass(t, r.Cluster, 100*time.Millisecond)
	}
	pass(t, r.Cluster, 3*time.Second)
	r.takenOver(resumed, resumed+time.Second)
}
