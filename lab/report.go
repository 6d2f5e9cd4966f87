package lab

import (
	"errors"
	"fmt"
	"math/bits"
	"slices"
	"strings"
	"time"
)

// Interval is a period in which the same hosts answered.
type Interval struct {
	Hosts    []string // in order of creation; empty: nobody
	From, To time.Duration
}

// Length returns the duration of the interval.
func (i Interval) Length() time.Duration { return i.To - i.From }

// String returns the hosts and the length, such as "n1+n2 30 ms".
func (i Interval) String() string {
	who := "nobody"
	if len(i.Hosts) > 0 {
		who = strings.Join(i.Hosts, "+")
	}
	return fmt.Sprintf("%s %d ms", who, i.Length().Milliseconds())
}

// Mark is an annotation of something that was done during a measurement.
type Mark struct {
	At   time.Duration
	What string
}

// Report is the result of a prober's run.
type Report struct {
	From, To      time.Duration
	Probes        int           // of each kind
	DualMS        int           // milliseconds with two or more holders, by ARP
	NoneMS        int           // milliseconds without a holder, by ARP
	Intervals     []Interval    // who held the address, by ARP; no gaps
	Reached       []Interval    // whom the client reached, by ICMP; no gaps
	Outages       []Interval    // those of Reached in which it reached nobody
	LongestOutage time.Duration // of Outages
	MaxLateness   time.Duration // of the prober's own sending
	Lost          uint32        // replies that the prober was too slow to read
	Marks         []Mark
}

// Window returns the part of the report between two times. Probes, MaxLateness and Lost keep the
// values of the whole report.
func (r Report) Window(from, to time.Duration) Report {
	from, to = max(from, r.From), min(to, r.To)
	w := Report{From: from, To: to, Probes: r.Probes, MaxLateness: r.MaxLateness, Lost: r.Lost}
	w.Intervals, w.Reached = clip(r.Intervals, from, to), clip(r.Reached, from, to)
	w.Marks = slices.DeleteFunc(slices.Clone(r.Marks), func(m Mark) bool { return m.At < from || m.At >= to })
	w.count()
	return w
}

func clip(list []Interval, from, to time.Duration) []Interval {
	var kept []Interval
	for _, i := range list {
		i.From, i.To = max(i.From, from), min(i.To, to)
		if i.From < i.To {
			kept = append(kept, i)
		}
	}
	return kept
}

// count derives the sums from the intervals.
func (r *Report) count() {
	var dual, none time.Duration
	for _, i := range r.Intervals {
		switch len(i.Hosts) {
		case 0:
			none += i.Length()
		case 1:
		default:
			dual += i.Length()
		}
	}
	r.DualMS, r.NoneMS = int(dual.Round(time.Millisecond).Milliseconds()), int(none.Round(time.Millisecond).Milliseconds())
	r.Outages, r.LongestOutage = nil, 0
	for _, i := range r.Reached {
		if len(i.Hosts) == 0 {
			r.Outages = append(r.Outages, i)
			r.LongestOutage = max(r.LongestOutage, i.Length())
		}
	}
}

// String shows the totals and the timeline, in ms from the start.
func (r Report) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d ms: two or more holders %d ms, none %d ms, longest outage %d ms, prober late by up to %.1f ms",
		(r.To - r.From).Milliseconds(), r.DualMS, r.NoneMS, r.LongestOutage.Milliseconds(), float64(r.MaxLateness.Microseconds())/1000)
	if r.Lost > 0 {
		fmt.Fprintf(&b, "; it lost %d replies, which look like outages", r.Lost)
	}
	type line struct {
		at   time.Duration
		text string
	}
	var lines []line
	for _, m := range r.Marks {
		lines = append(lines, line{m.At, "* " + m.What})
	}
	for _, i := range r.Intervals {
		lines = append(lines, line{i.From, "held by " + i.String()})
	}
	slices.SortStableFunc(lines, func(a, b line) int { return int(a.at - b.at) })
	const most = 60
	for i, l := range lines {
		if i == most {
			fmt.Fprintf(&b, "\n  ... and %d more", len(lines)-most)
			break
		}
		fmt.Fprintf(&b, "\n  %+7d  %s", (l.at - r.From).Milliseconds(), l.text)
	}
	return b.String()
}

func names(order []string, set uint64) []string {
	var list []string
	for ; set != 0; set &= set - 1 {
		list = append(list, order[bits.TrailingZeros64(set)])
	}
	return list
}

// Bounds are the limits that a run must stay within.
type Bounds struct {
	MaxDualMS int // milliseconds with two or more holders
	MaxNoneMS int // milliseconds without a holder; negative: any
}

// MaxProberLateness is how late the prober itself may be for its run to count.
const MaxProberLateness = 100 * time.Millisecond

// Conviction is the error for a run that exceeded a bound. It includes the report.
type Conviction struct {
	Report Report
	Bounds Bounds
}

// Error names the measured times and their bounds, followed by the report.
func (c *Conviction) Error() string {
	return fmt.Sprintf("check failed: two or more holders for %d ms (at most %d), none for %d ms (at most %d)\n%s",
		c.Report.DualMS, c.Bounds.MaxDualMS, c.Report.NoneMS, c.Bounds.MaxNoneMS, c.Report)
}

// Unusable is the error for an inconclusive run.
type Unusable struct{ Reason string }

// Error says why the run is unusable.
func (u *Unusable) Error() string { return "the run is inconclusive: " + u.Reason }

// unobservedMS is the length of a gap that the prober's lateness and its lost replies can explain.
func (r Report) unobservedMS() int {
	interval := (r.To - r.From) / time.Duration(r.Probes)
	return int((r.MaxLateness + time.Duration(r.Lost)*max(interval, time.Millisecond)).Milliseconds())
}

// Judge returns nil if a run is within the bounds, and *Conviction if it is not. It returns
// *Unusable for an inconclusive run, since a late prober sees gaps that it caused itself. A longer gap
// than the prober can have caused is always a conviction, and so is a second holder.
func Judge(r Report, b Bounds) error {
	switch {
	case r.Probes == 0 || len(r.Intervals) == 0:
		return &Unusable{"no probe was sent"}
	case r.DualMS > b.MaxDualMS, b.MaxNoneMS >= 0 && r.NoneMS > b.MaxNoneMS+r.unobservedMS():
		return &Conviction{r, b}
	case r.MaxLateness > MaxProberLateness:
		return &Unusable{fmt.Sprintf("the prober was late by %d ms, at most %d are allowed",
			r.MaxLateness.Milliseconds(), MaxProberLateness.Milliseconds())}
	case r.Lost > 0:
		return &Unusable{fmt.Sprintf("the sniffer lost %d frames", r.Lost)}
	case b.MaxNoneMS >= 0 && r.NoneMS > b.MaxNoneMS:
		return &Conviction{r, b}
	}
	return nil
}

// Repeat runs an experiment up to tries times, as long as it returns *Unusable. It reports each
// repetition with logf, and returns the last result.
func Repeat(tries int, logf func(format string, args ...any), experiment func() error) error {
	for {
		err := experiment()
		var unusable *Unusable
		if tries--; tries <= 0 || !errors.As(err, &unusable) {
			return err
		}
		logf("repeating the measurement, because %s", unusable.Reason)
	}
}
