package control

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/lab/slow"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed that -seeds runs")
	seedCount = flag.Uint64("seeds", 0, "how many seeds TestMembershipSearch runs, with four episodes each")
)

// searchSize returns the seeds to run, and the number of episodes of each.
func searchSize() (seeds []uint64, episodes int) {
	switch {
	case *seedCount > 0:
		for n := range *seedCount {
			seeds = append(seeds, *firstSeed+n)
		}
		return seeds, 4
	case slow.Requested():
		return []uint64{0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11}, 2
	}
	return []uint64{2, 3, 7}, 1 // a replacement among three, a partition, and an outage of five permanent machines
}

// search applies random episodes to a fleet. Each one begins and ends with a healthy cluster.
type search struct {
	*fleet
	rnd *rand.Rand
}

// shapeOf returns the cluster of a seed. Any 12 seeds in a row have every size, with and without
// bootstrap_expect.
func shapeOf(seed uint64, rnd *rand.Rand) shape {
	s := shape{nodes: 2 + int(seed/2%6), isLeased: rnd.IntN(2) == 0}
	s.hasWitness = s.nodes > 2 && rnd.IntN(2) == 0
	if seed%2 == 0 {
		s.expect = s.nodes
	}
	return s
}

// Machines stop, crash, are cut off, replaced and reverted to snapshots. No acknowledged write is lost,
// a cluster whose majority returns serves again, and one below its size shows the missing nodes. A seed
// fixes the faults, but not the order of goroutines.
func TestMembershipSearch(t *testing.T) {
	seeds, episodes := searchSize()
	for _, seed := range seeds {
		rnd := rand.New(rand.NewPCG(seed, 0))
		runFleet(t, fmt.Sprint("seed=", seed), shapeOf(seed, rnd), func(f *fleet) {
			f.logf("%+v", f.shape)
			f.form()
			s := &search{f, rnd}
			all := []func(){s.outage, s.replacement, s.partition, s.restoration}
			first := int((seed+1)/2 + seed/12) // so that each shape starts with each episode in turn
			for n := range episodes {
				all[(first+n)%len(all)]()
				f.awaitHealth()
			}
		})
	}
}

func (s *search) sleepUpTo(d time.Duration) { time.Sleep(time.Duration(s.rnd.Int64N(int64(d)))) }

// linger waits for a time that is either below or above the timeouts for demotion and expiry.
func (s *search) linger() {
	time.Sleep([]time.Duration{0, 10 * time.Second, 35 * time.Second, 75 * time.Second}[s.rnd.IntN(4)])
	s.sleepUpTo(5 * time.Second)
}

func (s *search) shuffled() []*machine {
	all := slices.Clone(s.machines)
	s.rnd.Shuffle(len(all), func(a, b int) { all[a], all[b] = all[b], all[a] })
	return all
}

func (s *search) majority() int { return len(s.machines)/2 + 1 }

// recoveryBound is how long a majority may need to serve, while the other machines stay away.
const recoveryBound = 30 * time.Second

// recovers checks that machines accept a write and can grant leases within recoveryBound.
func (s *search) recovers(machines []*machine) {
	began := time.Now()
	s.awaitService(machines)
	if took := time.Since(began); took > recoveryBound {
		s.t.Errorf("%s took %s to serve again", machines, took)
	}
}

// keepsMembers returns a check that the cluster, its members and the vote of its witness are unchanged,
// and that it has no fewer voters. The cluster must be healthy at both calls.
func (s *search) keepsMembers() (verify func()) {
	before := s.machines[0].raft()
	return func() {
		after := s.machines[0].raft()
		isSame := func(a, b consensus.Server) bool {
			isWitness := slices.ContainsFunc(s.machines, func(m *machine) bool { return m.name == a.Name && m.mesh.Role == config.Witness })
			return a.UUID == b.UUID && !(isWitness && a.Voter && !b.Voter)
		}
		if after.ClusterID != before.ClusterID || after.Voters < before.Voters || !slices.EqualFunc(before.Servers, after.Servers, isSame) {
			s.t.Fatalf("the cluster was\n%+v\nand is\n%+v", before, after)
		}
	}
}

// outage stops or crashes some machines or all, one after the other. Any majority then serves again.
func (s *search) outage() {
	verify := s.keepsMembers()
	for _, m := range s.shuffled()[:1+s.rnd.IntN(len(s.machines))] {
		if s.rnd.IntN(3) == 0 {
			s.crash(m)
		} else if took := s.shutDown(m); took > time.Second {
			s.t.Errorf("%s took %s to stop, although the cluster has no spare node", m, took)
		}
		s.sleepUpTo(2 * time.Second)
	}
	s.linger()
	for _, m := range s.shuffled() {
		if !m.isUp && len(s.running()) < s.majority() {
			s.sleepUpTo(20 * time.Second) // a late boot
			s.boot(m)
		}
	}
	up := s.running()
	s.recovers(up)
	down := without(s.machines, up...)
	if len(down) > 0 {
		s.linger()
		s.verifyListed(up[0], down...)
	}
	for _, m := range down {
		s.boot(m)
	}
	s.awaitHealth()
	verify()
}

// partition splits the cluster in two. Both sides try to write.
func (s *search) partition() {
	verify := s.keepsMembers()
	all := s.shuffled()
	size := 1 + s.rnd.IntN(len(all)/2)
	small, large := all[:size], all[size:]
	heal := s.cut(small...)
	s.linger()
	errSmall, errLarge := s.write(small[0]), s.write(large[0])
	if errSmall == nil && errLarge == nil {
		s.t.Fatal("both sides of a partition accept writes")
	}
	if len(large) >= s.majority() {
		s.recovers(large)
		s.verifyListed(large[0], small...)
	}
	heal()
	s.awaitHealth()
	verify()
}

// restoration reverts a machine to a snapshot that lacks a write, or also a replacement. The operator
// takes some time to reset the machine.
func (s *search) restoration() {
	all := s.shuffled()
	restored := all[0]
	revert := s.snapshot(restored)
	if s.rnd.IntN(2) == 0 {
		s.replace(all[1])
	}
	s.awaitHealth()
	s.crash(restored)
	revert()
	s.sleepUpTo(5 * time.Second)
	s.boot(restored)
	time.Sleep(20 * time.Second)
	s.logf("%s is reset", restored)
	must(s.t, restored.client.Reset(s.t.Context(), true))
}

// replacement replaces one machine, or all at once if the cluster can do that by itself.
func (s *search) replacement() {
	isSmall := len(s.machines) <= 3 // or the old and the new machines would not all get a vote
	if s.expect == 0 || !isSmall || s.needsBothNodes() || s.rnd.IntN(3) > 0 {
		s.replace(s.shuffled()[0])
		return
	}
	old := s.shuffled()
	for _, m := range old {
		s.launch(m.mesh.Role)
	}
	s.awaitReady(s.machines...)
	if took := s.shutDown(old...); took >= ipc.MaxVoteHandover {
		s.t.Errorf("the old machines took %s to stop", took)
	}
	s.giveUp(old...)
}

func (s *search) needsBothNodes() bool { return s.nodes == 2 && s.isLeased }

// replace replaces a machine by one with another name and address.
func (s *search) replace(old *machine) {
	others := without(s.machines, old)
	isOldFirst := s.rnd.IntN(2) == 0
	if isOldFirst {
		s.takeDown(old)
		s.sleepUpTo([]time.Duration{3 * time.Second, 40 * time.Second}[s.rnd.IntN(2)])
	}
	successor := s.launch(old.mesh.Role)
	if isOldFirst && s.needsBothNodes() {
		s.verifyNoRecovery(others[0])
		s.boot(old)
	}
	if old.isUp {
		s.awaitReady(s.machines...)
		s.takeDown(old)
	}
	s.giveUp(old)
	s.awaitService(append(others, successor))
	isSuccession := isOldFirst && s.nodes == 2 && !s.isLeased
	if isSuccession || (s.expect > 0 && !s.needsBothNodes()) {
		return
	}
	s.linger()
	s.verifyListed(others[0], old)
	s.remove(old)
}

func (s *search) takeDown(m *machine) {
	if s.rnd.IntN(2) == 0 {
		s.crash(m)
	} else {
		s.shutDown(m)
	}
}
