package clonecheck

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

// search simulates one cluster of two to five voters, and describes any violation that it finds.
func search(seed uint64, r rules, counts map[string]int) string {
	w := newWorld(seed, []int{2, 3, 3, 3, 5}[seed%5], r)
	err := w.run()
	for k, n := range w.counts {
		counts[k] += n
	}
	if err == nil {
		return ""
	}
	return fmt.Sprintf("KEEPMESH_SEED=%d, %d voters: %v\n%s", seed, len(w.ids), err, strings.Join(w.log, "\n"))
}

func TestSearch(t *testing.T) {
	counts := map[string]int{}
	for seed := range uint64(700) {
		if found := search(seed, sound(), counts); found != "" {
			t.Fatal(found)
		}
	}
	t.Log(counts)
	for _, what := range []string{"dies", "leaves", "moves", "is copied", "is renumbered", "and all others move", "superseded", "cut", "vouched"} {
		if counts[what] == 0 {
			t.Errorf("the event \"%s\" never occurred, so the search proves nothing about it", what)
		}
	}
}

// TestSoak tries new seeds for the duration in KEEPMESH_SOAK. KEEPMESH_SEED runs a single seed.
func TestSoak(t *testing.T) {
	counts := map[string]int{}
	if seed, err := strconv.ParseUint(os.Getenv("KEEPMESH_SEED"), 10, 64); err == nil {
		t.Log(search(seed, sound(), counts))
		return
	}
	limit, err := time.ParseDuration(os.Getenv("KEEPMESH_SOAK"))
	if err != nil {
		t.Skip("make soak runs this")
	}
	first := uint64(time.Now().UnixNano()) % 1_000_000_000_000
	seed := first
	for began := time.Now(); time.Since(began) < limit; seed++ {
		if found := search(seed, sound(), counts); found != "" {
			t.Fatal(found)
		}
	}
	t.Logf("%d clusters from seed %d on: %v", seed-first, first, counts)
}

// Every rule is needed: without it, the search finds two majorities.
func TestSearchFindsMutants(t *testing.T) {
	slow.Test(t)
	judge := func(change func(*Application)) func(*Application) Verdict {
		return func(a *Application) Verdict {
			change(a)
			return a.Judge()
		}
	}
	mutants := map[string]func(*rules){
		"a copy needs no majority": func(r *rules) { r.judge = judge(func(a *Application) { a.Vouched = true }) },
		"a copy is taken for the node": func(r *rules) {
			r.judge = judge(func(a *Application) { a.Machine = *a.Former })
		},
		"the original may live": func(r *rules) {
			r.blind = true
			r.answer = func(r *Register, now time.Duration, node string, c Claim, _ Life) Word {
				return r.Answer(now, node, c, Life{Ago: time.Hour, Answered: -1})
			}
		},
		"a word does not bind": func(r *rules) {
			r.answer = func(r *Register, now time.Duration, node string, c Claim, l Life) Word {
				forgetful := Register{Terms: r.Terms, Met: r.Met}
				return forgetful.Answer(now, node, c, l)
			}
		},
		"who was replaced goes on": func(r *rules) { r.superseded = func(*Register, string, uint64) bool { return false } },
		"copies vouch for each other": func(r *rules) {
			r.judge = judge(func(a *Application) {
				for n := range a.Words {
					a.Words[n].Waits = false
				}
			})
		},
		"a voter with two starts has two words": func(r *rules) {
			r.judge = judge(func(a *Application) {
				others := a.others()
				for n := range a.Words {
					used := slices.ContainsFunc(a.Words[:n], func(w Word) bool { return w.Node == a.Words[n].Node })
					if free := slices.DeleteFunc(slices.Clone(others), func(o string) bool {
						return slices.ContainsFunc(a.Words, func(w Word) bool { return w.Node == o })
					}); used && len(free) > 0 {
						a.Words[n].Node = free[0]
					}
				}
			})
		},
	}
	// These seeds find the rare mutants quickly. If one stops doing so, the search continues from
	// there.
	soon := map[string]uint64{
		"a word does not bind":                  3203,
		"copies vouch for each other":           52,
		"a voter with two starts has two words": 2753,
	}
	for name, change := range mutants {
		t.Run(name, func(t *testing.T) {
			r := sound()
			change(&r)
			for seed := soon[name]; seed < soon[name]+20000; seed++ {
				if found := search(seed, r, map[string]int{}); found != "" && !strings.Contains(found, "quiet seconds") {
					t.Logf("found by seed %d", seed)
					return
				}
			}
			t.Error("the search does not find the mutant")
		})
	}
}
