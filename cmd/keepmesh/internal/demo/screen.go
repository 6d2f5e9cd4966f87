package demo

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	liveTime = 100 * time.Millisecond
	cellTime = 200 * time.Millisecond // the duration of one block
	maxWidth = 80                     // columns of the output, also on a wider terminal
	margin   = 8                      // columns of a row before its blocks
)

// screen is the demo's output, either a live view on a terminal or a stream of lines.
type screen struct {
	out     io.Writer
	live    bool
	colours bool
	width   int
	full    string // the block for a node that replies
	empty   string // the block for a node that does not
	under   string // the pointer of a mark whose text is on its right
	over    string // the pointer of a mark whose text is on its left
}

func newScreen(out io.Writer, plain bool) *screen {
	s := &screen{out: out, width: maxWidth, full: "#", empty: ".", under: "^", over: "^"}
	locale := strings.ToLower(cmp.Or(os.Getenv("LC_ALL"), os.Getenv("LC_CTYPE"), os.Getenv("LANG")))
	if strings.Contains(locale, "utf-8") || strings.Contains(locale, "utf8") {
		s.full, s.empty = "▇", "▁"
		s.under, s.over = "└", "┘"
	}
	f, ok := out.(*os.File)
	if !ok {
		return s
	}
	size, err := unix.IoctlGetWinsize(int(f.Fd()), unix.TIOCGWINSZ)
	if err != nil || os.Getenv("TERM") == "dumb" {
		return s
	}
	s.colours = os.Getenv("NO_COLOR") == ""
	s.live = !plain
	if size.Col >= 40 {
		s.width = min(int(size.Col), maxWidth)
	}
	return s
}

func (s *screen) paint(code, text string) string {
	if !s.colours {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

// The colours of text, as parameters of the terminal's escape sequence.
const (
	styleBold = "1"
	styleGood = "32"
	styleBad  = "31"
)

// say prints a paragraph.
func (s *screen) say(text string) { s.print("", "", text) }

// quote prints a file or a command's output.
func (s *screen) quote(text string) { s.print("   | ", "", strings.TrimRight(text, "\n")) }

// print wraps text between words so that it fits the screen. It begins each line with indent, and
// paints the rest in the style, if there is one.
func (s *screen) print(indent, style, text string) {
	for line := range strings.SplitSeq(text, "\n") {
		for _, part := range wrapWords(line, s.width-len(indent)-1) {
			if style != "" {
				part = s.paint(style, part)
			}
			fmt.Fprintln(s.out, strings.TrimRight(indent+part, " "))
		}
	}
}

// wrapWords splits a line at spaces into parts of at most width bytes. A longer word stays whole.
func wrapWords(line string, width int) (parts []string) {
	for len(line) > width {
		cut := strings.LastIndexByte(line[:width+1], ' ')
		if cut < 0 || strings.TrimSpace(line[:cut]) == "" {
			break
		}
		parts = append(parts, strings.TrimRight(line[:cut], " "))
		line = strings.TrimLeft(line[cut:], " ")
	}
	return append(parts, line)
}

// cell records which nodes replied during one cellTime.
type cell struct {
	holders []string
	windows int // number of prober windows, each of liveTime
	dual    int // windows with two or more holders
}

// strip displays one measurement, as a growing row of blocks for each node or as a line for each
// change.
type strip struct {
	*screen
	nodes []demoNode // one for each row
	mu    sync.Mutex
	from  time.Duration // start of the first cell
	cells []cell
	marks []stripMark
	drawn bool
	ended bool

	// In line mode, the holders that were printed last and those in the latest window.
	said, latest []string
	began        bool
}

type stripMark struct {
	cell int
	text string
}

func (s *screen) strip(nodes []demoNode) *strip { return &strip{screen: s, nodes: nodes, from: -1} }

// update adds the prober's latest window.
func (s *strip) update(l lab.Live) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended {
		return
	}
	if s.from < 0 {
		s.from = l.At
	}
	if !s.live {
		s.line(l)
		return
	}
	n := s.column(l.At)
	for len(s.cells) <= n {
		s.cells = append(s.cells, cell{})
	}
	c := &s.cells[n]
	c.windows++
	if len(l.Holders) > 1 {
		c.dual++
	}
	for _, h := range l.Holders {
		if !slices.Contains(c.holders, h) {
			c.holders = append(c.holders, h)
		}
	}
	s.draw()
}

func (s *strip) column(at time.Duration) int { return int(max(0, at-s.from) / cellTime) }

// line prints new holders once they have lasted two windows, because the window in which the address
// moves contains both nodes. It prints a window without a reply at once.
func (s *strip) line(l lab.Live) {
	changed := !s.began || !slices.Equal(l.Holders, s.latest)
	s.latest, s.began = l.Holders, true
	unconfirmed := changed && len(l.Holders) > 0
	if unconfirmed || slices.Equal(l.Holders, s.said) {
		return
	}
	s.said = append([]string{}, l.Holders...)
	switch len(l.Holders) {
	case 0:
		s.say(l.At, "no reply")
	case 1:
		s.say(l.At-liveTime, l.Holders[0]+" answers")
	default:
		s.say(l.At-liveTime, strings.Join(l.Holders, " and ")+" answer")
	}
}

func (s *strip) say(at time.Duration, text string) {
	fmt.Fprintf(s.out, "   +%5.1f s  %s\n", max(0, at-s.from).Seconds(), text)
}

func (s *strip) mark(at time.Duration, text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.from < 0 {
		s.from = at
	}
	s.marks = append(s.marks, stripMark{s.column(at), text})
	if !s.live {
		s.say(at, "* "+text)
	}
}

// end stops updating the display, and redraws it from the report. A live window cannot tell a
// handover from two holders, but the report can. Further calls do nothing.
func (s *strip) end(r lab.Report) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.drawn && !s.ended {
		s.fill(r)
		s.draw()
	}
	s.ended = true
}

// fill replaces the cells by those of a report. A cell shows two holders if there were two at any
// moment, and otherwise the state that lasted longest.
func (s *strip) fill(r lab.Report) {
	s.cells = nil
	for at := s.from; at+cellTime <= r.To; at += cellTime {
		c := cell{windows: 1}
		var longest time.Duration
		for _, i := range r.Window(at, at+cellTime).Intervals {
			if len(i.Hosts) > 1 {
				c.holders, c.dual = i.Hosts, 1
				break
			}
			if i.To-i.From > longest {
				c.holders, longest = i.Hosts, i.To-i.From
			}
		}
		s.cells = append(s.cells, c)
	}
}

var nodeColours = []string{"32", "36", "33"}

// draw redraws all rows in place.
func (s *strip) draw() {
	up := ""
	if s.drawn {
		up = fmt.Sprintf("\x1b[%dA", len(s.nodes)+1)
	}
	s.drawn = true
	_, _ = io.WriteString(s.out, up+s.rows("\r\x1b[K"))
}

// replay prints a finished measurement from a time on, with its marks.
func (s *screen) replay(nodes []demoNode, r lab.Report, from time.Duration) {
	rows := s.strip(nodes)
	rows.from = from
	rows.fill(r)
	for _, m := range r.Marks {
		rows.marks = append(rows.marks, stripMark{rows.column(m.At), m.What})
	}
	_, _ = io.WriteString(s.out, rows.rows(""))
}

// rows returns a row for each node and the ruler. Each line begins with prefix.
func (s *strip) rows(prefix string) string {
	var b strings.Builder
	first := max(0, len(s.cells)-(s.width-margin-1))
	for i, n := range s.nodes {
		fmt.Fprintf(&b, "%s   %-*s", prefix, margin-3, n.name)
		for _, c := range s.cells[first:] {
			switch {
			case !slices.Contains(c.holders, n.name):
				b.WriteString(s.paint("90", s.empty))
			case c.dual == c.windows:
				b.WriteString(s.paint("31", s.full))
			default:
				b.WriteString(s.paint(nodeColours[i], s.full))
			}
		}
		b.WriteByte('\n')
	}
	return b.String() + prefix + s.ruler(first) + "\n"
}

// ruler returns the row below the blocks, which marks the events.
func (s *strip) ruler(first int) string {
	row, used := strings.Repeat(" ", margin), margin
	for _, m := range s.marks {
		at := margin + m.cell - first
		text := s.under + " " + m.text
		length := len(m.text) + 2
		if at+length >= s.width { // no room to the right of it
			text, at = m.text+" "+s.over, at-length+1
		}
		if at < used {
			continue
		}
		row += strings.Repeat(" ", at-used) + text
		used = at + length
	}
	return row
}
