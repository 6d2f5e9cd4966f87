package operator

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/vrrp"
)

var seeds = flag.Uint64("seeds", 100, "the number of files that TestCommandsDisableNoFailover draws")

// Wherever the file alone would leave a failing node for a healthy one, it also does so after any commands
// without --force or --strict.
func TestCommandsDisableNoFailover(t *testing.T) {
	for seed := range *seeds {
		random := rand.New(rand.NewPCG(seed, 0))
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			play(t, []int{100, 100, 100}[:2+random.IntN(2)], func(w *world) {
				s := newScenario(w)
				s.random = random
				s.push()
				for range 12 {
					s.checkHolder()
					draw(random, s.push, s.toggle, s.toggle, s.toggle, s.toggleEverywhere, s.failover, s.failover, s.maintenance)()
				}
			})
		})
	}
}

func draw[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// scenario is a world whose nodes track checks.
type scenario struct {
	*world
	random  *rand.Rand
	tracks  []vrrp.Track
	failing map[*node]uint // bit k is set while tracks[k] fails
	steps   []string
}

func newScenario(w *world, tracks ...vrrp.Track) *scenario {
	s := &scenario{world: w, tracks: tracks, failing: map[*node]uint{}}
	s.updateTrackers()
	return s
}

func (s *scenario) log(format string, args ...any) {
	s.steps = append(s.steps, fmt.Sprintf(format, args...))
}

func (s *scenario) violated(rule string) {
	s.t.Fatalf("%s: %s\n%s", rule, s.summary(), strings.Join(s.steps, "\n"))
}

// settle waits for all preemptions, and returns the holder or nil.
func (s *scenario) settle() (holder *node) {
	time.Sleep(15 * advert)
	synctest.Wait()
	s.change(func() { holder = s.holder() })
	return holder
}

// push draws new priorities and trackers.
func (s *scenario) push() {
	s.tracks = nil
	for k := range 1 + s.random.IntN(2) {
		kind := draw(s.random, "script", "script", "process", "link", "file")
		s.tracks = append(s.tracks, vrrp.Track{
			ID: vrrp.TrackerID(fmt.Sprint(kind, ":", k)), Value: kind == "file",
			Weight: draw(s.random, 0, 2, -2, 20, -20, 60, -60), Reverse: s.random.IntN(4) == 0,
		})
	}
	s.log("push %+v", s.tracks)
	for _, n := range s.nodes {
		s.change(func() { n.own = draw(s.random, 50, 90, 100, 100, 101, 101, 110, 150) })
		s.failing[n] %= 1 << len(s.tracks)
		s.log("  %s has priority %d", n.name, n.own)
	}
	s.updateTrackers()
}

func (s *scenario) setFailing(checks uint, nodes ...*node) {
	for _, n := range nodes {
		s.failing[n] = checks
		s.log("%s fails the checks %02b", n.name, checks)
	}
	s.updateTrackers()
}

func (s *scenario) toggle() {
	n := draw(s.random, s.nodes...)
	s.setFailing(s.failing[n]^1<<s.random.IntN(len(s.tracks)), n)
}

func (s *scenario) toggleEverywhere() { s.setFailing(s.random.UintN(2), s.nodes...) }

// updateTrackers has a real Router compute the effect of each node's trackers.
func (s *scenario) updateTrackers() {
	for _, n := range s.nodes {
		router := vrrp.New()
		plan, err := router.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{{
			Name: "VI_1", Key: vrrp.Key{VRID: 51, Family: 4}, Version: 3, Priority: 100, AdvertInterval: advert, DownTimerAdverts: 3, Trackers: s.tracks,
		}}})
		if err != nil {
			s.t.Fatal(err)
		}
		router.Commit(1, plan)
		for k, track := range s.tracks {
			router.Step(1, resultOf(track, s.failing[n]&(1<<k) != 0))
		}
		s.change(func() { n.trackers = router.Instances()[0].Contributions })
	}
}

// resultOf returns the result with which a tracker passes or fails.
func resultOf(track vrrp.Track, fails bool) *vrrp.TrackerChanged {
	result := &vrrp.TrackerChanged{ID: track.ID, State: vrrp.Up}
	switch {
	case !track.Value && fails != track.Reverse:
		result.State = vrrp.Down
	case track.Value && track.Weight == 0 && fails != track.Reverse:
		result.Value = 1
	case track.Value && track.Weight != 0 && fails:
		result.Value = phrase.Either((track.Weight < 0) != track.Reverse, 1, -1)
	}
	return result
}

func isMaintained(n *node) bool { return n.report().Maintenance != nil }

func (s *scenario) failover() {
	from, to := s.settle(), draw(s.random, s.nodes...)
	_, err := s.nodes[0].failover(client.Failover{To: to.name})
	s.log("failover to %s: %v", to.name, err)
	if from == nil || from == to {
		return
	}
	if err == nil && s.failing[to]&^s.failing[from] != 0 {
		s.violated("the address has moved to a failing node")
	}
	holder := s.settle()
	if err == nil && holder != to && to.report().Instances[0].Effective < failover.Highest {
		s.violated("the address has not stayed")
	}
	areAlike := !slices.ContainsFunc(s.nodes, func(n *node) bool { return s.failing[n] != s.failing[to] })
	if err != nil && areAlike && !isMaintained(to) {
		s.violated("a move between equally healthy nodes was refused")
	}
}

func (s *scenario) maintenance() {
	from, n := s.settle(), draw(s.random, s.nodes...)
	begins := !isMaintained(n)
	_, err := n.maintenance(client.Maintenance{On: begins})
	s.log("maintenance of %s is %v: %v", n.name, begins, err)
	if begins && err == nil && from == n && s.failing[s.settle()]&^s.failing[from] != 0 {
		s.violated("the address has moved to a failing node")
	}
}

// checkHolder fails if the holder's check fails, although the file alone prefers a healthy node to all others.
func (s *scenario) checkHolder() {
	if holder := s.settle(); holder != nil && s.failing[holder] == 0 {
		return
	}
	for _, n := range s.nodes {
		outranks := func(x *node) bool { return x != n && !x.hasFault() && x.priorityWith(0) >= n.priorityWith(0) }
		if s.failing[n] == 0 && !slices.ContainsFunc(s.nodes, outranks) {
			s.violated("the address stays on a failing node")
		}
	}
}
