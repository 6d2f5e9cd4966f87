package sim

import (
	"fmt"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
)

// tally counts the events that all searches have covered, by name.
type tally struct {
	sync.Mutex
	counts map[string]int
}

var met tally

func (m *tally) add(more map[string]int) {
	m.Lock()
	defer m.Unlock()
	if m.counts == nil {
		m.counts = map[string]int{}
	}
	for what, n := range more {
		m.counts[what] += n
	}
}

func (m *tally) String() string {
	m.Lock()
	defer m.Unlock()
	var lines []string
	for what, n := range m.counts {
		lines = append(lines, fmt.Sprintf("%9d %s", n, what))
	}
	slices.SortFunc(lines, func(a, b string) int { return strings.Compare(b, a) })
	return strings.Join(lines, "\n")
}

// wantedVariable makes TestSoak look only for this finding, starting at seed 1 so that the search is
// repeatable. It makes no more runs than TestSearch if the scenario sets their number.
const wantedVariable = "KEEPMESH_WANTED"

// soak is a search that cycles through the scenarios until a deadline.
type soak struct {
	scenarios   []*scenario
	until       time.Time
	wanted      string
	maxFindings int    // findings per scenario, after which the scenario is skipped
	runs        uint64 // the total number of runs; 0: until the deadline

	sync.Mutex
	first, next uint64
	found       map[*scenario]int
}

// turn returns the next scenario and seed, or nil when the search is over.
func (s *soak) turn() (*scenario, uint64) {
	s.Lock()
	defer s.Unlock()
	if s.runs != 0 && s.next >= s.runs {
		return nil, 0
	}
	for range s.scenarios {
		x, seed := s.scenarios[s.next%uint64(len(s.scenarios))], s.first+s.next
		s.next++
		if s.found[x] < s.maxFindings && time.Now().Before(s.until) {
			return x, seed
		}
	}
	return nil, 0
}

func (s *soak) run(t *testing.T) {
	for {
		x, seed := s.turn()
		if x == nil {
			return
		}
		if what := search(t, x, seed, observers{}); what != "" && strings.Contains(what, s.wanted) {
			s.Lock()
			s.found[x]++
			s.Unlock()
			t.Errorf("KEEPMESH_SCENARIO=%s KEEPMESH_SEED=%d: %s", x.name, seed, what)
		}
	}
}

// TestSoak searches with new seeds for the duration in KEEPMESH_SOAK, and logs what it has covered.
// KEEPMESH_SCENARIO selects one scenario. KEEPMESH_SEED runs a single
// seed and prints its trace.
func TestSoak(t *testing.T) {
	limit, err := time.ParseDuration(os.Getenv("KEEPMESH_SOAK"))
	only, one := os.Getenv("KEEPMESH_SCENARIO"), os.Getenv("KEEPMESH_SEED")
	if err != nil && one == "" {
		t.Skip("make soak runs this")
	}
	s := &soak{until: time.Now().Add(limit), wanted: os.Getenv(wantedVariable), maxFindings: 10, first: uint64(time.Now().UnixNano()) % 1_000_000_000, found: map[*scenario]int{}}
	if s.wanted != "" {
		s.first = 1
	}
	for k := range scenarios {
		x := &scenarios[k]
		switch only {
		case x.name:
			s.scenarios = []*scenario{x}
			if s.wanted != "" {
				s.maxFindings = 1
				s.runs = uint64(x.runs)
			}
		case "":
			s.scenarios = append(s.scenarios, slices.Repeat([]*scenario{x}, max(x.turns, 1))...)
		}
	}
	if one != "" {
		seed, err := strconv.ParseUint(one, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		for _, x := range s.scenarios {
			t.Log(x.name, search(t, x, seed, observers{log: func(at time.Duration, text string) { fmt.Printf("%10.4f %s\n", at.Seconds(), text) }}))
		}
		return
	}
	t.Run("search", func(t *testing.T) {
		for range runtime.GOMAXPROCS(0) {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				s.run(t)
			})
		}
	})
	t.Logf("%d runs from seed %d on have covered:\n%s", s.next, s.first, met.String())
}
