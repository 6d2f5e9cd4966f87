package control

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/lab/virtual"
	"github.com/keepmesh/keepmesh/reasoncode"
)

var pair = shape{nodes: 2, expect: 2}

// If both sides of a partition recovered, each would grant its own leases.
func TestAPairWithLeasesNeverRecoversAlone(t *testing.T) {
	for name, c := range map[string]struct {
		meshLines     string
		isConfigured  bool // the survivor has such an instance, which its vrrp process has not reported
		peerHasLeases bool
	}{
		"its own instance":    {isConfigured: true},
		"its peer's instance": {peerHasLeases: true},
		"its mesh.conf":       {meshLines: "fencing {\npolicy quorum\n}\n"},
	} {
		runFleet(t, name, pair, func(f *fleet) {
			survivor, peer := f.prepare(config.Voter, c.meshLines), f.prepare(config.Voter, "")
			survivor.hasUnreportedLease = c.isConfigured
			peer.instances = quickInstance(c.peerHasLeases)
			f.boot(survivor)
			f.boot(peer)
			f.awaitHealth()
			time.Sleep(3 * time.Second) // until gossip has the instances
			f.crash(peer)
			f.launch(config.Voter)
			f.verifyNoRecovery(survivor)
		})
	}
}

func TestASuccessorIsNotEnoughForARecovery(t *testing.T) {
	runFleet(t, "the survivor is a witness", shape{nodes: 2, expect: 2, hasWitness: true}, func(f *fleet) {
		f.form()
		f.crash(f.machines[0])
		f.launch(config.Voter)
		f.verifyNoRecovery(f.machines[1])
	})
	runFleet(t, "the peer's daemon replies", pair, func(f *fleet) {
		f.form()
		peer := f.machines[1].p.cluster.Member()
		defer f.machines[1].leaveSilently(f.t) // a stop would announce itself by gossip
		must(f.t, errors.Join(peer.Raft().Shutdown(), peer.Gossip().Shutdown()))
		time.Sleep(5 * time.Second)
		f.launch(config.Voter)
		f.verifyNoRecovery(f.machines[0])
	})
	runFleet(t, "the peer only reboots", pair, func(f *fleet) {
		f.form()
		survivor, peer := f.machines[0], f.machines[1]
		cluster := survivor.raft().ClusterID
		f.shutDown(peer)
		time.Sleep(7 * time.Second)
		f.launch(config.Voter)
		time.Sleep(6 * time.Second)
		f.boot(peer)
		f.awaitService(f.machines)
		if survivor.raft().ClusterID != cluster {
			f.t.Error("the cluster was recovered")
		}
	})
}

// loseFollower crashes the follower of a pair for good, and returns the leader.
func (f *fleet) loseFollower() *machine {
	at := slices.IndexFunc(f.machines, func(m *machine) bool { return m.raft().State == consensus.StateLeader })
	survivor, lost := f.machines[at], f.machines[1-at]
	f.crash(lost)
	f.giveUp(lost)
	return survivor
}

// interruptAdmission boots a new machine, and cuts it off as soon as isFarEnough is true. The partition
// lasts until the survivor has stepped down.
func (f *fleet) interruptAdmission(survivor, successor *machine, isFarEnough func() bool) {
	addr := successor.addr()
	var partition sync.WaitGroup
	partition.Go(func() {
		for !isFarEnough() && survivor.raft().State == consensus.StateLeader {
			time.Sleep(50 * time.Microsecond) // less than the latency of the network
		}
		defer virtual.Cut(addr)()
		time.Sleep(4 * time.Second)
	})
	f.boot(successor)
	partition.Wait()
}

// admitWithoutLog crashes the follower of a pair, and lets the leader append the admission of a new
// machine that never receives it.
func (f *fleet) admitWithoutLog() (survivor, successor *machine) {
	f.form()
	survivor = f.loseFollower()
	successor = f.prepare(config.Voter, "")
	f.interruptAdmission(survivor, successor, func() bool { return len(survivor.raft().Servers) != 2 })
	if len(survivor.raft().Servers) != 3 || successor.raft().LastIndex != 0 {
		f.t.Fatalf("the survivor has %+v, and the successor %+v", survivor.raft(), successor.raft())
	}
	return survivor, successor
}

// admitWithSnapshotOnly is like admitWithoutLog, but the new machine receives a Raft snapshot.
func (f *fleet) admitWithSnapshotOnly() (survivor, successor *machine) {
	f.form()
	f.loseFollower()
	f.launch(config.Voter)
	f.awaitHealth() // the recovery has replaced the log with a snapshot
	survivor = f.loseFollower()
	successor = f.prepare(config.Voter, "")
	snapshots := filepath.Join(successor.mesh.DataDir, "raft", "snapshots")
	f.interruptAdmission(survivor, successor, func() bool {
		found, err := os.ReadDir(snapshots)
		return err == nil && len(found) > 0 && !strings.HasSuffix(found[0].Name(), ".tmp")
	})
	if s := successor.raft(); s.LastIndex == 0 || s.CommitIndex != 0 {
		f.t.Fatalf("the survivor has %+v, and the successor %+v", survivor.raft(), s)
	}
	return survivor, successor
}

func TestASuccessorArrivesJustAfterACrash(t *testing.T) {
	runFleet(t, "it keeps its identity", pair, func(f *fleet) {
		_, successor := f.admitWithoutLog()
		uuid := successor.uuid()
		f.awaitHealth()
		if successor.uuid() != uuid {
			f.t.Error("the blank node was barred")
		}
	})
	runFleet(t, "it is cut off while another one succeeds", pair, func(f *fleet) {
		_, first := f.admitWithoutLog()
		heal := f.cut(first)
		f.awaitReady(f.launch(config.Voter))
		heal()
		f.awaitReady(first)
	})
	runFleet(t, "it has received only a snapshot", pair, func(f *fleet) {
		f.admitWithSnapshotOnly()
		f.awaitHealth()
	})
}

// A recovery picks the node with the last entry, which may be in a Raft snapshot.
func TestARecoveryCountsTheEntriesOfASnapshot(t *testing.T) {
	runFleet(t, "a node has no log", pair, func(f *fleet) {
		survivor, successor := f.admitWithSnapshotOnly()
		survey, err := survivor.client.Survey(f.t.Context())
		must(f.t, err)
		want := successor.raft().LastIndex
		if got := survey.Find(successor.uuid()); !got.Answers || got.Index != want {
			f.t.Errorf("got %+v, want %s at index %d", survey, successor, want)
		}
	})
}

func TestARestoredSnapshotOverwritesNoPeer(t *testing.T) {
	runFleet(t, "the peer is newer than the snapshot", shape{nodes: 2}, func(f *fleet) {
		f.form()
		restored, old := f.machines[0], f.machines[1]
		revert := f.snapshot(restored)
		f.awaitReady(f.launch(config.Voter))
		f.shutDown(old)
		f.remove(old)
		f.awaitHealth()
		f.crash(restored)
		revert()
		f.boot(restored)
		f.verifyNoRecovery(restored)
		must(f.t, restored.client.Reset(f.t.Context(), true))
		f.awaitHealth()
	})
	runFleet(t, "the peer is down", pair, func(f *fleet) {
		f.form()
		restored, peer := f.machines[0], f.machines[1]
		revert, uuid := f.snapshot(restored), peer.uuid()
		f.awaitService(f.machines)
		time.Sleep(10 * time.Second) // until the peer has saved its commit index
		f.crash(peer)
		f.crash(restored)
		revert()
		f.boot(restored)
		successor := f.launch(config.Voter)
		f.awaitReady(successor)
		f.boot(peer)
		f.awaitAlarm(peer, "was replaced by a peer with an older state")
		if peer.uuid() != uuid {
			f.t.Fatal("the peer was reset")
		}
		// The alarm's advice brings the lost write back.
		f.shutDown(restored, successor)
		time.Sleep(time.Minute)
		if alarms := membershipAlarms(peer); !strings.Contains(alarms, "cluster recover") {
			f.t.Fatalf("the advice has gone after its first step: %s", alarms)
		}
		_, err := peer.client.Recover(f.t.Context())
		must(f.t, err)
		for _, m := range []*machine{restored, successor} {
			const typing = 5 * time.Second
			time.Sleep(typing)
			f.boot(m)
			time.Sleep(typing)
			must(f.t, m.client.Reset(f.t.Context(), true))
			f.awaitReady(m)
		}
		f.awaitHealth()
		f.crash(restored)
		f.crash(successor)
		time.Sleep(time.Minute)
		if alarms := membershipAlarms(peer); strings.Contains(alarms, "older state") {
			f.t.Errorf("the alarm has returned in a later outage: %s", alarms)
		}
	})
}

// awaitAlarm waits until a machine raises an alarm about its membership.
func (f *fleet) awaitAlarm(m *machine, text string) {
	f.t.Helper()
	f.await("an alarm on "+m.name, func() error {
		if alarms := membershipAlarms(m); !strings.Contains(alarms, text) {
			return fmt.Errorf("it has %s", alarms)
		}
		return nil
	})
}

func membershipAlarms(m *machine) string {
	if member := m.p.cluster.Member(); member != nil {
		return fmt.Sprint(member.Alarms())
	}
	return ""
}

func TestAReplacedWitnessLosesItsVote(t *testing.T) {
	runFleet(t, "it stops last", shape{nodes: 3, expect: 3, hasWitness: true, isLeased: true}, func(f *fleet) {
		f.form()
		witness := f.machines[1]
		old := append(without(f.machines, witness), witness)
		f.launch(config.Witness)
		f.launch(config.Voter)
		f.awaitReady(f.machines...)
		for _, m := range old {
			f.shutDown(m)
		}
		f.giveUp(old...)
		f.awaitService(f.machines)
		f.launch(config.Voter)
		f.awaitHealth()
	})
}

func TestAClusterIsLargerThanItsSize(t *testing.T) {
	runFleet(t, "two observers fail", shape{nodes: 2, expect: 2}, func(f *fleet) {
		f.form()
		leader := f.machines[slices.IndexFunc(f.machines, func(m *machine) bool { return m.raft().State == consensus.StateLeader })]
		maintained, failed := f.launch(config.Observer), f.launch(config.Observer)
		f.awaitReady(f.launch(config.Voter), maintained, failed)
		_, err := maintained.client.Maintenance(f.t.Context(), client.Maintenance{On: true})
		must(f.t, err)
		time.Sleep(2 * time.Second)
		f.shutDown(maintained, failed)
		const advice = "raise bootstrap_expect to 3"
		if strings.Contains(membershipAlarms(leader), advice) {
			f.t.Error("the advice comes during a replacement")
		}
		time.Sleep(70 * time.Second)
		f.awaitAlarm(leader, advice)
		f.verifyListed(leader, maintained)
		var expired []string
		must(f.t, leader.client.NodeEvents(f.t.Context(), time.Time{}, false, func(e events.Event) error {
			if e.Reason == reasoncode.MemberRemoved {
				expired = append(expired, e.Text)
			}
			return nil
		}))
		if len(expired) != 1 || !strings.HasPrefix(expired[0], failed.name+" has expired") {
			f.t.Errorf("events: %q", expired)
		}
	})
}
