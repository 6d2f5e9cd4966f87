package sim

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// These rounds of the failover search disturb the network. A disturbance of less than half of the
// failover time moves nothing, and after a longer one clients are served within that time.

// imperfectRound plays one disturbance, and returns its finding, or "".
func (r *failoverRun) imperfectRound() string {
	holder := r.settledHolder()
	if holder == nil {
		return fmt.Sprintf("nobody holds at %v", r.now)
	}
	began, half := r.now, r.speed.Tolerance()
	switch r.rnd.IntN(6) {
	case 0:
		r.outage(r.between(half/2, half))
	case 1:
		holder.lag = r.between(half/2, half)
		r.log("-- the packets of %s are %v late", holder.Name, holder.lag)
		r.pass(r.between(half, 8*half))
		holder.lag = 0
	case 2:
		r.log("-- 15 %% loss")
		r.drops = 15
		r.pass(20 * half)
		r.drops = 0
	case 3:
		return r.failAfterFlaps(holder)
	default:
		r.outage(r.between(half, []time.Duration{4 * half, 8 * time.Second}[r.rnd.IntN(2)]))
		r.met["long outages"]++
		if !r.servesAfter(r.speed.Time()) {
			return fmt.Sprintf("slow recovery from the outage at %v", began)
		}
		return ""
	}
	r.met["short disturbances"]++
	r.pass(2 * half)
	if r.holder() != holder || r.heldSince(holder) > began {
		return fmt.Sprintf("needless interruption by the disturbance at %v", began)
	}
	return ""
}

// servesAfter reports whether a node serves when some time has passed. At that very moment, one that
// serves may be handing the address to a higher priority.
func (r *failoverRun) servesAfter(d time.Duration) bool {
	const handover = 10 * time.Millisecond
	r.pass(d - handover)
	previous := r.holder()
	r.pass(handover)
	return r.holder() != nil || previous != nil && r.awaitHolder(previous, handover) != nil
}

// settledHolder ends all faults, and returns the holder once all voters vote and preemptions are over.
func (r *failoverRun) settledHolder() *node {
	r.pass(recoveryTime) // a node may still be stopping
	for _, end := range []string{"all heals", "all thaws", "all starts", "all regains link:eth0"} {
		suffer(r.t, r.Cluster, end)
	}
	r.pass(r.between(11*time.Second, 12*time.Second))
	return r.holder()
}

// outage drops all packets for a while.
func (r *failoverRun) outage(length time.Duration) {
	r.log("-- the network is gone for %v", length)
	r.drops = 100
	r.pass(length)
	r.drops = 0
}

// failAfterFlaps lets a backup's link flap, and then the holder fail.
func (r *failoverRun) failAfterFlaps(holder *node) string {
	backup := r.bestBackup()
	for range 1 + r.rnd.IntN(3) {
		length := r.between(time.Millisecond, 2*time.Second)
		suffer(r.t, r.Cluster, fmt.Sprintf("%s cut off for %v", backup.Name, length))
		suffer(r.t, r.Cluster, fmt.Sprintf("%s loses link:eth0 for %v", backup.Name, length))
		r.pass(length + r.scaled(r.between(recoveryTime, 700*time.Millisecond)))
	}
	began, fault := r.now, r.fail(holder)
	if r.awaitHolder(holder, r.scaled(maxFailover)) == nil {
		return fmt.Sprintf("slow failover: %s %s at %v, after the link of %s has flapped", holder.Name, fault, began, backup.Name)
	}
	r.met["failovers"]++
	return ""
}

// Up to 15 % loss, 99 of 100 failovers are on time.
func TestFailoversUnderLoss(t *testing.T) {
	slow.Test(t)
	speeds, runs := []timing.Speed{timing.SpeedQuick}, uint64(30)
	if os.Getenv("KEEPMESH_SOAK") != "" {
		speeds, runs = append(speeds, "0.1", "2"), 200
	}
	for _, speed := range speeds {
		var slow []string
		for seed := range runs {
			r := newFailoverRun(t, &scenario{timed: speed, imperfect: true}, seed, observers{})
			for range failoverRounds {
				holder := r.settledHolder()
				r.drops = 15
				r.pass(r.between(time.Second, 3*time.Second))
				began, fault := r.now, r.fail(holder)
				r.awaitHolder(holder, 10*time.Second)
				limit := r.scaled(maxFailover)
				if fault == "loses link:eth0" {
					limit = min(limit, 300*time.Millisecond) // less than the Skew_Time
				}
				if took := r.now - began; took > limit {
					slow = append(slow, fmt.Sprintf("seed %d, %d nodes: %s %s at %v: %v", seed, len(r.nodes), holder.Name, fault, began, took))
				}
				r.drops = 0
			}
			r.Close()
		}
		total := int(runs) * failoverRounds
		t.Logf("%s: %d of %d failovers were slow:\n%s", speed, len(slow), total, strings.Join(slow, "\n"))
		if len(slow) > total/100 {
			t.Errorf("%s: got %d slow failovers, want at most %d", speed, len(slow), total/100)
		}
	}
}

func TestOnlyHighLossIsReported(t *testing.T) {
	for drops, want := range map[int]bool{0: false, 5: false, 30: true} {
		c := startedPair(t, nodes(t, 3, "quick", one), 1)
		c.closed, c.drops = true, drops
		suffer(t, c, "lb2 freezes for 2s")
		pass(t, c, 10*time.Second)
		if got := c.nodes[0].process.speaker.Quorum.VoterStates()[1].Lossy; got != want {
			t.Errorf("%d %% loss: got lossy %t, want %t", drops, got, want)
		}
	}
}

// An election that waited for a distant member would lose against any backup's claim of the vacancy.
func TestDistantMemberDelaysNoSuccessor(t *testing.T) {
	for seed := range uint64(5) {
		c, err := New(nodes(t, 5, "quick", one), Options{Seed: seed})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		c.nodes[4].lag = 300 * time.Millisecond
		pass(t, c, 20*time.Second)
		suffer(t, c, "lb1 stops")
		if took := timeToTakeOver(t, c); took > 170*time.Millisecond {
			t.Errorf("seed %d: lb2 took over after %v", seed, took)
		}
	}
}

// Among equally distant heirs the worse ones yield. Only the voters' queue lets a slower one go first.
func TestBestHeirWinsWithSlowerPackets(t *testing.T) {
	for seed := range uint64(10) {
		c := settled(t, nodes(t, 5, "quick", withLines(one, "nopreempt")), seed)
		c.nodes[1].lag = 15 * time.Millisecond
		pass(t, c, time.Second)
		suffer(t, c, "lb1 dies")
		expectOneMove(t, c, "lb2", maxFailover)
	}
}

// A deaf holder shortens the promises. Its heirs must be in the voters' queue before those end.
func TestBestHeirReplacesADeafHolder(t *testing.T) {
	for _, observer := range []bool{false, true} {
		t.Run(fmt.Sprint("observer=", observer), func(t *testing.T) {
			for seed := range uint64(10) {
				list := nodes(t, 5, "quick", withLines(one, "nopreempt"))
				list[1].Observer = observer
				c := settled(t, list, seed)
				c.nodes[1].lag = 25 * time.Millisecond
				pass(t, c, time.Second+time.Duration(seed)*4*time.Millisecond)
				block(c.nodes, c.nodes[:1], 1, c.routes.lan, c.routes.mesh)
				expectOneMove(t, c, "lb2", maxFailover)
			}
		})
	}
}
