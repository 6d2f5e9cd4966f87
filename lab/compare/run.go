package compare

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"
)

// Case is an event in one situation: a row of the table.
type Case struct {
	Event    Event
	Holder   Node
	Topology Topology
}

// String names the case.
func (c Case) String() string {
	return fmt.Sprintf("%s (%s holds, %s)", c.Event.Name, c.Holder, c.Topology)
}

// Cases returns every possible combination of the given events, holders and topologies.
func Cases(events []Event, holders []Node, topologies []Topology) (cases []Case) {
	for _, t := range topologies {
		for _, h := range holders {
			for _, e := range events {
				if t == Racks || !e.racks {
					cases = append(cases, Case{Event: e, Holder: h, Topology: t})
				}
			}
		}
	}
	return cases
}

// Options configures Run.
type Options struct {
	Bin      string   // the absolute path of keepmesh
	Systems  []System // without Keepalived, nothing is compared
	Labs     int      // how many sites of each system run at once; at least 1 is used
	Attempts int      // how often a sample is tried if it stalls or fails; at least 1 is used
	Logs     string   // the directory for each sample's timeline and logs; empty: they are discarded
	// Progress, if not nil, is called after each attempt, possibly from several goroutines at once.
	Progress func(Case, System, Result)
}

// Result is the last attempt of one system at one case.
type Result struct {
	Outcome
	Err       error // why there is no outcome
	Discarded int   // earlier attempts that stalled or failed
}

// Row is a case with the result of each system.
type Row struct {
	Case
	Results map[System]Result
}

// stagger is the time between the starts of a system's first sites, which cost the most CPU.
const stagger = 1500 * time.Millisecond

// Run measures the cases on all systems side by side, and returns one row for each. The error is
// about the cleanup; a sample that fails has its own.
func Run(ctx context.Context, cases []Case, o Options) ([]Row, error) {
	rows := make([]Row, len(cases))
	for i, c := range cases {
		rows[i] = Row{Case: c, Results: map[System]Result{}}
	}
	var mu sync.Mutex // guards the results and errs
	var errs []error
	var workers sync.WaitGroup
	for _, system := range o.Systems {
		queue := make(chan *Row, len(rows))
		for i := range rows {
			queue <- &rows[i]
		}
		close(queue)
		for n := range max(1, min(o.Labs, len(cases))) {
			workers.Go(func() {
				time.Sleep(time.Duration(n) * stagger)
				w := worker{Options: o, system: system}
				for row := range queue {
					result := w.measure(ctx, row.Case)
					mu.Lock()
					row.Results[system] = result
					mu.Unlock()
				}
				err := w.closeSite()
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, err)
			})
		}
	}
	workers.Wait()
	return rows, errors.Join(errs...)
}

// worker measures one case after the other on one system.
type worker struct {
	Options
	system System
	site   *site // left by the previous sample for reuse, or nil
}

// measure repeats a sample until one counts. If all attempts stall or fail, it returns the one that
// stalled least.
func (w *worker) measure(ctx context.Context, c Case) (best Result) {
	for attempt := range max(1, w.Attempts) {
		outcome, err := w.attempt(ctx, c)
		result := Result{Outcome: outcome, Err: err, Discarded: attempt}
		if w.Progress != nil && ctx.Err() == nil {
			w.Progress(c, w.system, result)
		}
		isBetter := attempt == 0 || best.Err != nil || err == nil && outcome.Stall < best.Stall
		if isBetter {
			best = result
		}
		best.Discarded = attempt
		if err == nil && !outcome.Stalled() {
			break
		}
	}
	return best
}

func (w *worker) attempt(ctx context.Context, c Case) (o Outcome, err error) {
	if ctx.Err() != nil {
		return o, ctx.Err()
	}
	want := layout{system: w.system, holder: c.Holder, topology: c.Topology, wiring: c.Event.wiring}
	if w.site != nil && w.site.layout != want {
		if err := w.closeSite(); err != nil {
			return o, err
		}
	}
	if w.site == nil {
		if w.site, err = newSite(ctx, w.Bin, want); err != nil {
			return o, err
		}
	}
	reports := len(w.site.journal.since(0))
	o, err = w.site.measure(ctx, c.Event)
	err = errors.Join(err, w.saveLog(c, o))
	unchanged := !w.site.modified && len(w.site.journal.since(0)) == reports
	if reusable := err == nil && o.Settled && unchanged; !reusable {
		err = errors.Join(err, w.closeSite())
	}
	return o, err
}

func (w *worker) closeSite() error {
	if w.site == nil {
		return nil
	}
	err := w.site.close()
	w.site = nil
	return err
}

var notInFileName = regexp.MustCompile(`[^\w.]+`)

// saveLog writes a sample's timeline and the daemons' output to one file.
func (w *worker) saveLog(c Case, o Outcome) error {
	if w.Logs == "" {
		return nil
	}
	var text strings.Builder
	fmt.Fprintf(&text, "%s, %s\n%s\n", c, w.system, strings.Join(o.Timeline, "\n"))
	for _, n := range w.site.nodes() {
		fmt.Fprintf(&text, "\n== %s\n%s", n.name, n.log())
	}
	if w.site.witness != nil {
		text.WriteString("\n== witness\n" + w.site.witness.Output())
	}
	if err := os.MkdirAll(w.Logs, 0o755); err != nil {
		return err
	}
	name := notInFileName.ReplaceAllString(fmt.Sprint(c, " ", w.system), "-") + time.Now().Format("-150405.log")
	return os.WriteFile(filepath.Join(w.Logs, name), []byte(text.String()), 0o644)
}
