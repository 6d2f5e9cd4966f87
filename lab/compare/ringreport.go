package compare

import (
	"encoding/json"
	"fmt"
	"io"
	"text/tabwriter"
	"time"
)

// FencedStart excuses the time that a fenced cluster needs after all its voters were off.
const FencedStart Excuse = "fenced start"

func (s Series) median() time.Duration  { return s.Unserved[len(s.Unserved)/2] }
func (s Series) longest() time.Duration { return s.Unserved[len(s.Unserved)-1] }
func (s Series) isComplete() bool       { return s.Err == nil && len(s.Unserved) > 0 }

// String summarises a series as a cell of the table.
func (s Series) String() string {
	if !s.isComplete() {
		return "failed"
	}
	return fmt.Sprintf("%.2f, %.2f s", s.median().Seconds(), s.longest().Seconds())
}

// Verdict compares the median and the longest sample of a system with keepalived's. It reports false
// if either series is incomplete.
func (r *RingRow) Verdict(system System) (Verdict, bool) {
	ours, theirs := r.Series[system], r.Series[Keepalived]
	switch {
	case !ours.isComplete() || !theirs.isComplete():
		return Verdict{}, false
	case ours.median() <= theirs.median()+Tolerance && ours.longest() <= theirs.longest()+Tolerance:
		return Verdict{}, true
	case system == Fenced && ours.longest() <= r.Event.fencedWait:
		return Verdict{Excused: []Loss{LossTime}, Excuse: FencedStart}, true
	}
	return Verdict{Losses: []Loss{LossTime}}, true
}

// WriteRingTable writes one line for each row, followed by the discarded samples and the failures.
func WriteRingTable(out io.Writer, rows []*RingRow) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "event\ttransport\t%s", Keepalived)
	for _, system := range RingSystems()[1:] {
		fmt.Fprintf(w, "\t%s\tverdict", system)
	}
	for _, row := range rows {
		fmt.Fprintf(w, "\n%s\t%s\t%s", row.Event.Name, row.Transport, row.Series[Keepalived])
		for _, system := range RingSystems()[1:] {
			text := "none"
			if v, ok := row.Verdict(system); ok {
				text = v.String()
			}
			fmt.Fprintf(w, "\t%s\t%s", row.Series[system], text)
		}
	}
	fmt.Fprint(w, "\n\nEach cell has the median and the longest time for which an address was unserved.\n")
	for _, system := range RingSystems() {
		discarded := 0
		for _, row := range rows {
			discarded += row.Series[system].Discarded
			if err := row.Series[system].Err; err != nil {
				fmt.Fprintf(w, "%s failed in %s: %v\n", system, row, err)
			}
		}
		fmt.Fprintf(w, "%s: %d samples were discarded and repeated.\n", system, discarded)
	}
	return w.Flush()
}

// ringLine is one series in JSON. Its first fields are those of the benchmark's other rows.
type ringLine struct {
	Measure string    `json:"measure"`
	Setup   Transport `json:"setup"`
	System  System    `json:"system"`
	Unit    string    `json:"unit"`
	N       int       `json:"n"`
	Median  int64     `json:"median"`
	Max     int64     `json:"max"`
	Thrown  int       `json:"thrown_away"`
	At      time.Time `json:"at"`

	Losses []Loss `json:"losses,omitempty"`
	Excuse Excuse `json:"excuse,omitempty"`
	Error  string `json:"error,omitempty"`
}

// WriteRingJSON writes one line of JSON for each row and system.
func WriteRingJSON(out io.Writer, rows []*RingRow) error {
	encoder := json.NewEncoder(out)
	for _, row := range rows {
		for _, system := range RingSystems() {
			if err := encoder.Encode(row.line(system)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r *RingRow) line(system System) ringLine {
	s := r.Series[system]
	v, _ := r.Verdict(system) // empty without a reference
	l := ringLine{
		Measure: r.Event.Name + ": unserved", Setup: r.Transport, System: system, Unit: "ms", N: len(s.Unserved),
		Thrown: s.Discarded, At: time.Now(), Losses: v.Losses, Excuse: v.Excuse,
	}
	if l.N > 0 {
		l.Median = s.median().Milliseconds()
		l.Max = s.longest().Milliseconds()
	}
	if s.Err != nil {
		l.Error = s.Err.Error()
	}
	return l
}
