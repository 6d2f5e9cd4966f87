package status

import (
	"fmt"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// This file shortens the status for a terminal, where the verdict of a mass failure must not scroll away.

// textForm says how much of the status is printed.
type textForm int

const (
	full  textForm = iota // a row for each instance
	brief                 // one row or alarm for all that are alike
)

const (
	screenLines    = 24 // the default height of a terminal
	foldedRowsHint = "+N after an instance counts equal rows. See all with `keepmesh status | cat`"
)

// instanceRows returns the table of instances. In the brief form, rows that differ only in name and
// address are folded into the first.
func (s *Status) instanceRows(form textForm) (rows [][]string, isFolded bool) {
	const nameColumn = 1
	reasons := s.newReasonFilter(form)
	rowOf := map[string]int{} // by rowState
	folded := map[int]int{}   // counts, by row
	for i := range xslices.Refs(s.Instances) {
		if i.isSummarised() {
			continue
		}
		if form == brief {
			state := i.rowState(s)
			if at, exists := rowOf[state]; exists {
				folded[at]++
				continue
			}
			rowOf[state] = len(rows)
		}
		rows = append(rows, i.row(s, reasons))
	}
	for at, count := range folded {
		rows[at][nameColumn] += fmt.Sprintf(" +%d", count)
	}
	return rows, len(folded) > 0
}

// rowState returns the cells after the address and the name, with the reasons that a row may omit.
func (i *Instance) rowState(s *Status) string {
	const firstStateColumn = 2
	allReasons := &reasonFilter{isGiven: map[nodeReason]bool{}}
	return strings.Join(i.row(s, allReasons)[firstStateColumn:], "\n")
}

// alarmsIn returns the alarms to print. In the brief form, the first of many similar ones counts the others.
func (s *Status) alarmsIn(form textForm) (out []Alarm) {
	if form == full {
		return s.foldedAlarms()
	}
	all, downSubjects := s.shownAlarms(), s.downSubjects()
	count := map[foldKey]int{}
	for n := range all {
		if key, canFold := all[n].foldKey(downSubjects); canFold {
			count[key]++
		}
	}
	isPrinted := map[foldKey]bool{}
	for _, a := range all {
		key, canFold := a.foldKey(downSubjects)
		if canFold && count[key] > maxSimilarAlarms+1 {
			if isPrinted[key] {
				continue
			}
			isPrinted[key] = true
			a.Text = fmt.Sprintf("%s. %d more alarms of this kind", strings.TrimSuffix(a.Text, "."), count[key]-1)
		}
		out = append(out, a)
	}
	return out
}

// limit shortens a long list of lines about some things to the first, in the brief form.
func (form textForm) limit(lines []string, things string) []string {
	if form == full || len(lines) <= maxSimilarAlarms+1 {
		return lines
	}
	return []string{lines[0], fmt.Sprintf("and %d more %s; see all with `keepmesh status | cat`", len(lines)-1, things)}
}
