package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/lab/compare"
)

// selection chooses among the cases and systems of the measure "ordinary".
type selection struct {
	systems    []compare.System
	holders    []compare.Node
	topologies []compare.Topology
	labs       int // of each system at once
	attempts   int
}

func (s *selection) defineFlags() {
	subsetFlag(&s.systems, "systems", compare.Systems())
	subsetFlag(&s.holders, "holder", compare.Nodes())
	subsetFlag(&s.topologies, "topology", compare.Topologies())
	flag.IntVar(&s.labs, "labs", 7, "of ordinary and rings, how many labs of each system run at once")
	flag.IntVar(&s.attempts, "attempts", 3, "of ordinary, how often a sample is tried if the machine stalls")
}

// subsetFlag defines a flag that chooses some of the given values. The default is all of them.
func subsetFlag[T ~string](chosen *[]T, name string, all []T) {
	*chosen = all
	flag.Func(name, fmt.Sprintf("of ordinary, run only these of %v, separated by commas", all), func(text string) error {
		words := strings.Split(text, ",")
		for _, word := range words {
			if !slices.Contains(all, T(word)) {
				return fmt.Errorf("%q is not one of %v", word, all)
			}
		}
		*chosen = slices.DeleteFunc(slices.Clone(all), func(v T) bool { return !slices.Contains(words, string(v)) })
		return nil
	})
}

// ordinary compares the README's setups with default keepalived in the events of package compare. It
// prints its own table. The events that need a virtual machine are in test/e2e/guest.
func ordinary(ctx context.Context, b *bench, _ setup) {
	events := slices.DeleteFunc(compare.Events(), func(e compare.Event) bool { return e.NeedsVM() || !b.fault.MatchString(e.Name) })
	cases := compare.Cases(events, b.holders, b.topologies)
	if len(cases) == 0 {
		check(errors.New("no event matches -fault and -topology"))
	}
	rows, err := compare.Run(ctx, cases, compare.Options{
		Bin: b.bin, Systems: b.systems, Labs: b.labs, Attempts: b.attempts, Logs: b.logs,
		Progress: func(c compare.Case, system compare.System, r compare.Result) {
			if r.Err != nil {
				b.progress("%s, %s: %v", c, system, r.Err)
				return
			}
			b.progress("%s, %s: %s", c, system, r)
		},
	})
	check(errors.Join(err, compare.WriteJSON(b.file, rows, b.systems), compare.WriteTable(os.Stdout, rows, b.systems)))
	for _, row := range rows {
		for system, result := range row.Results {
			checkf(result.Err, "%s, %s", row.Case, system)
		}
	}
}
