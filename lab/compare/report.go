package compare

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// String summarises a result as a cell of the table. The legend explains it.
func (r Result) String() string {
	if r.Err != nil {
		return "failed"
	}
	c := r.Connections
	text := fmt.Sprintf("%.2f s, %d mv, %d/%d lost", r.Unserved.Seconds(), r.Moves, c.Lost, c.Opened)
	add := func(applies bool, note string) {
		if applies {
			text += ", " + note
		}
	}
	add(c.Broken > 0, fmt.Sprintf("%d broken (%d later)", c.Broken, c.BrokenLater))
	add(c.Hanging > 0, fmt.Sprintf("%d hang", c.Hanging))
	add(c.Orphaned > 0, fmt.Sprintf("%d orphaned", c.Orphaned))
	add(!r.ScriptsAgree, "script")
	add(!r.Settled, "unsettled")
	add(r.Stalled(), fmt.Sprintf("STALLED %d ms", r.Stall.Milliseconds()))
	return text
}

// String summarises the verdict.
func (v Verdict) String() string {
	switch {
	case len(v.Losses) > 0:
		return "LOSES " + strings.Trim(fmt.Sprint(v.Losses), "[]")
	case v.Excuse != "":
		return string(v.Excuse)
	}
	return "ok"
}

const legend = `Each cell has the time unserved, the moves (mv), and the lost and opened connections.
"script": the holder did not run the last MASTER script. "unsettled": no single node served steadily in the end.
"broken": breaks of a busy connection while VRRP is filtered; "later": those after the first 15 s.
A verdict with "?" is unreliable, because the machine stalled in every attempt of one of its samples.
`

// WriteTable writes the rows in the order of the events, followed by the totals and the failures.
func WriteTable(out io.Writer, rows []Row, systems []System) error {
	rows = inEventOrder(rows)
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprint(w, "event\tholder\ttopology")
	for _, system := range systems {
		fmt.Fprintf(w, "\t%s", system)
		if system != Keepalived {
			fmt.Fprint(w, "\tverdict")
		}
	}
	for _, row := range rows {
		fmt.Fprintf(w, "\n%s\t%s\t%s", row.Event.Name, row.Holder, row.Topology)
		for _, system := range systems {
			fmt.Fprintf(w, "\t%s", row.Results[system])
			if system != Keepalived {
				fmt.Fprintf(w, "\t%s", row.verdictText(system))
			}
		}
	}
	fmt.Fprint(w, "\n\n", legend)
	for _, system := range systems {
		writeTotals(w, rows, system)
	}
	return w.Flush()
}

func (r Row) verdictText(system System) string {
	v, ok := r.Verdict(system)
	switch {
	case !ok:
		return "none"
	case r.Results[system].Stalled() || r.Results[Keepalived].Stalled():
		return v.String() + "?"
	}
	return v.String()
}

func inEventOrder(rows []Row) []Row {
	place := map[string]int{}
	for i, e := range Events() {
		place[e.Name] = i
	}
	return slices.SortedStableFunc(slices.Values(rows), func(a, b Row) int { return cmp.Compare(place[a.Event.Name], place[b.Event.Name]) })
}

func writeTotals(w io.Writer, rows []Row, system System) {
	var judged, lost, excused, discarded, stalled int
	for _, row := range rows {
		result := row.Results[system]
		discarded += result.Discarded
		if result.Stalled() {
			stalled++
		}
		if result.Err != nil {
			fmt.Fprintf(w, "%s failed in %s: %v\n", system, row.Case, result.Err)
		}
		v, ok := row.Verdict(system)
		if ok {
			judged++
		}
		switch {
		case len(v.Losses) > 0:
			lost++
		case v.Excuse != "":
			excused++
		}
	}
	fmt.Fprintf(w, "%s: %d samples were discarded and repeated; %d results still have a stall above %s.\n", system, discarded, stalled, MaxStall)
	if system != Keepalived {
		fmt.Fprintf(w, "%s: loses %d of %d compared rows; %d more have an accepted cost.\n", system, lost, judged, excused)
	}
}

// line is one result in JSON. Its first fields are those of the benchmark's other rows.
type line struct {
	Measure string    `json:"measure"`
	Setup   string    `json:"setup"`
	System  System    `json:"system"`
	Unit    string    `json:"unit"`
	N       int       `json:"n"`      // 1, or 0 after an error
	Median  int64     `json:"median"` // the time unserved
	Thrown  int       `json:"thrown_away"`
	At      time.Time `json:"at"`

	Holder       Node        `json:"holder"`
	Topology     Topology    `json:"topology"`
	Moves        int         `json:"moves"`
	Takeovers    int         `json:"takeovers"`
	Connections  Connections `json:"connections"`
	ScriptsAgree bool        `json:"scripts_agree"`
	Settled      bool        `json:"settled"`
	StallMS      int64       `json:"stall_ms"`
	Stalled      bool        `json:"stalled"`
	Losses       []Loss      `json:"losses,omitempty"`
	Excused      []Loss      `json:"excused,omitempty"`
	Excuse       Excuse      `json:"excuse,omitempty"`
	Error        string      `json:"error,omitempty"`
	Timeline     []string    `json:"timeline"`
}

// WriteJSON writes one line of JSON for each row and system.
func WriteJSON(out io.Writer, rows []Row, systems []System) error {
	encoder := json.NewEncoder(out)
	for _, row := range inEventOrder(rows) {
		for _, system := range systems {
			if err := encoder.Encode(row.line(system)); err != nil {
				return err
			}
		}
	}
	return nil
}

func (r Row) line(system System) line {
	result := r.Results[system]
	v, _ := r.Verdict(system) // empty without a reference
	l := line{
		Measure: r.Event.Name + ": unserved", Setup: fmt.Sprintf("%s holds, %s", r.Holder, r.Topology), System: system,
		Unit: "ms", N: 1, Median: result.Unserved.Milliseconds(), Thrown: result.Discarded, At: time.Now(),
		Holder: r.Holder, Topology: r.Topology, Moves: result.Moves, Takeovers: result.Takeovers, Connections: result.Connections,
		ScriptsAgree: result.ScriptsAgree, Settled: result.Settled, StallMS: result.Stall.Milliseconds(), Stalled: result.Stalled(),
		Losses: v.Losses, Excused: v.Excused, Excuse: v.Excuse, Timeline: result.Timeline,
	}
	if result.Err != nil {
		l.N = 0
		l.Error = result.Err.Error()
	}
	return l
}
