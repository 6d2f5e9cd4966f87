package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"text/tabwriter"
	"time"
)

// series collects the samples of one quantity of one system: a row of the table.
type series struct {
	Measure string  `json:"measure"`
	Setup   string  `json:"setup"`
	System  string  `json:"system"`
	Unit    string  `json:"unit"`
	N       int     `json:"n"`
	Min     float64 `json:"min"`
	Median  float64 `json:"median"`
	P90     float64 `json:"p90"`
	P99     float64 `json:"p99"`
	Max     float64 `json:"max"`
	// Ratio is this median divided by keepalived's in the same run.
	Ratio *float64 `json:"ratio,omitempty"`
	// RatioRange is the lowest and the highest sample, divided by that median too.
	RatioRange []float64  `json:"ratio_range,omitempty"`
	Thrown     int        `json:"thrown_away"` // samples with stolen time
	StealMS    int        `json:"steal_ms"`    // in the windows thrown away
	Load       [2]float64 `json:"load"`        // minimum and maximum of the 1-minute average
	SnifferMS  float64    `json:"sniffer_late_ms"`
	At         time.Time  `json:"at"`
	Samples    []float64  `json:"samples"`
}

func (s *series) add(v float64) { s.Samples = append(s.Samples, v) }

// window accounts for the time in which a sample was taken, and reports whether the sample counts.
func (s *series) window(w verdict) bool {
	if s.Load[1] == 0 {
		s.Load[0] = w.load
	}
	s.Load[0], s.Load[1] = min(s.Load[0], w.load), max(s.Load[1], w.load)
	if w.spoiled() {
		s.Thrown++
		s.StealMS += int(w.steal.Milliseconds())
		return false
	}
	return true
}

// take adds a sample, unless its window was spoiled.
func (s *series) take(w verdict, v float64) {
	if s.window(w) {
		s.add(v)
	}
}

// note adds a sample that stolen time does not spoil.
func (s *series) note(v float64) { s.take(verdict{load: load()}, v) }

// finish computes the figures; quantiles are by nearest rank.
func (s *series) finish() {
	s.N, s.At = len(s.Samples), time.Now()
	if s.N == 0 {
		return
	}
	sorted := slices.Sorted(slices.Values(s.Samples))
	rank := func(q float64) float64 { return sorted[min(max(int(q*float64(s.N)+0.9999)-1, 0), s.N-1)] }
	s.Min, s.Median, s.P90, s.Max = sorted[0], rank(0.5), rank(0.9), sorted[s.N-1]
	s.P99 = rank(0.99)
	if s.N%2 == 0 {
		s.Median = (sorted[s.N/2-1] + sorted[s.N/2]) / 2
	}
}

// bench is a run: its options and the rows so far.
type bench struct {
	options
	began  time.Time
	file   *os.File
	rows   []*series // reported
	failed []error

	mu   sync.Mutex
	open []*series // of what is being measured
}

func (b *bench) progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, "%7.1f s  %s\n", time.Since(b.began).Seconds(), fmt.Sprintf(format, args...))
}

// row returns the row for a quantity of a system, and creates it on first use.
func (b *bench) row(measure string, setup any, system, unit string) *series {
	b.mu.Lock()
	defer b.mu.Unlock()
	row := &series{Measure: measure, Setup: fmt.Sprint(setup), System: system, Unit: unit}
	at := slices.IndexFunc(b.open, func(s *series) bool { return s.System == system && s.compares(row) })
	if at >= 0 {
		return b.open[at]
	}
	b.open = append(b.open, row)
	return row
}

// compares reports whether two rows measure the same quantity.
func (s *series) compares(o *series) bool { return s.Measure == o.Measure && s.Setup == o.Setup }

// part runs a measure or a part of one, and reports its rows. A failure does not stop the other
// parts.
func (b *bench) part(name string, run func()) {
	before := len(b.failed)
	if err := attempt(run); err != nil {
		b.progress("%s: %v", name, err)
		b.failed = append(b.failed, err)
	}
	if err := attempt(b.report); err != nil {
		b.failed = append(b.failed, err)
	}
	for n := range b.failed[before:] {
		b.failed[before+n] = fmt.Errorf("%s: %w", name, b.failed[before+n])
	}
}

// report finishes the open rows and compares those that measure the same thing with keepalived's.
func (b *bench) report() {
	all := b.open
	b.open = nil
	quantity := map[*series]int{}
	for _, s := range all {
		s.finish()
		quantity[s] = slices.IndexFunc(all, s.compares)
	}
	slices.SortStableFunc(all, func(x, y *series) int {
		return cmp.Or(quantity[x]-quantity[y], strings.Compare(x.System, y.System))
	})
	for _, s := range all {
		for _, other := range all {
			if other.System == keepalived && other.compares(s) && other.Median != 0 && s.N > 0 && other.N > 0 {
				s.Ratio = new(s.Median / other.Median)
				s.RatioRange = []float64{s.Min / other.Median, s.Max / other.Median}
			}
		}
		_, err := b.file.Write(append(must(json.Marshal(s)), '\n'))
		checkf(err, "writing a row")
		b.rows = append(b.rows, s)
	}
}

func table(out io.Writer, rows []*series) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "measure\tsetup\tsystem\tunit\tn\tmin\tmedian\tp90\tp99\tmax\tratio\tthrown\tload")
	for n, s := range rows {
		if n > 0 && !s.compares(rows[n-1]) {
			fmt.Fprintln(w, "\t\t\t\t\t\t\t\t\t\t\t\t")
		}
		ratio := ""
		if s.Ratio != nil && s.System != keepalived {
			ratio = fmt.Sprintf("%.2f (%.2f-%.2f)", *s.Ratio, s.RatioRange[0], s.RatioRange[1])
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%s\t%s\t%s\t%s\t%s\t%s\t%d\t%.1f-%.1f\n", s.Measure, s.Setup, s.System, s.Unit, s.N,
			figure(s.Min), figure(s.Median), figure(s.P90), figure(s.P99), figure(s.Max), ratio, s.Thrown, s.Load[0], s.Load[1])
	}
	_ = w.Flush() // to a terminal or a pipe: nothing could be done about it
}

// figure shows three significant digits or so.
func figure(v float64) string {
	digits := 0
	for a := max(v, -v); a < 100 && digits < 3; a *= 10 {
		digits++
	}
	return fmt.Sprintf("%.*f", digits, v)
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
