package status

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

const (
	width       = 80                   // the default width of a terminal
	alarmPrefix = "!" + phrase.NoBreak // the prefix of an alarm
	gap         = "  "
	lastColumn  = 22 // minimum width of the last column
)

// table has a last column of prose, which gets the remaining width or, if that is too narrow, lines
// of its own. A second line in a first cell goes below its row, and does not widen the column.
type table struct {
	head []string
	rows [][]string
}

func (t *table) write(w io.Writer) {
	last := len(t.head) - 1
	widths := make([]int, last)
	for _, row := range append([][]string{t.head}, t.rows...) {
		for n := range widths {
			cell, _, _ := strings.Cut(row[n], "\n")
			widths[n] = max(widths[n], utf8.RuneCountInString(cell))
		}
	}
	taken := 0
	for _, n := range widths {
		taken += n + len(gap)
	}
	room := lastColumn
	for _, row := range t.rows {
		for word := range strings.FieldsFuncSeq(row[last], func(r rune) bool { return r == ' ' || r == '\n' }) {
			room = max(room, utf8.RuneCountInString(word))
		}
	}
	below := width-taken < room
	if taken+len(t.head[last]) > width {
		t.head[last], _, _ = strings.Cut(t.head[last], " ")
	}
	for _, row := range append([][]string{t.head}, t.rows...) {
		var line strings.Builder
		var secondLine string
		for n, cell := range row[:last] {
			if below && n == 0 && taken > width {
				// A long address has a line of its own.
				line.WriteString(cell + "\n" + gap)
				continue
			}
			if n == 0 {
				cell, secondLine, _ = strings.Cut(cell, "\n")
			}
			line.WriteString(cell + strings.Repeat(" ", widths[n]-utf8.RuneCountInString(cell)) + gap)
		}
		lead, indent := line.String(), strings.Repeat(" ", taken)
		if below {
			fmt.Fprintln(w, strings.TrimRight(lead, " "))
			lead, indent = gap+gap, gap+gap
		}
		for part := range strings.SplitSeq(row[last], "\n") {
			fmt.Fprintln(w, strings.TrimRight(wrapped(part, lead, indent), " "))
			lead = indent
		}
		if secondLine != "" {
			fmt.Fprintln(w, secondLine)
		}
	}
}

// section prints texts below an empty line.
func section(w io.Writer, texts ...string) {
	for n, text := range texts {
		if n == 0 {
			fmt.Fprintln(w)
		}
		fmt.Fprintln(w, wrapped(text, "", "  "))
	}
}

// wrapped breaks a text between words so that it fits the width, with lead before
// the first line and indent before the others.
func wrapped(text, lead, indent string) string { return wrappedAt(width, text, lead, indent) }

func wrappedAt(columns int, text, lead, indent string) string {
	var out strings.Builder
	out.WriteString(lead)
	at, start := utf8.RuneCountInString(lead[strings.LastIndexByte(lead, '\n')+1:]), true
	for word := range strings.SplitSeq(text, " ") {
		n := utf8.RuneCountInString(word)
		switch {
		case start:
		case at+1+n > columns:
			out.WriteString("\n" + indent)
			at = utf8.RuneCountInString(indent)
		default:
			out.WriteByte(' ')
			at++
		}
		out.WriteString(word)
		at, start = at+n, false
	}
	return strings.ReplaceAll(out.String(), phrase.NoBreak, " ")
}
