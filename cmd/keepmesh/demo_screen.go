package main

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
	s := &screen{out: out, width: 80, full: "#", empty: ".", under: "^", over: "^"}
	locale := strings.ToLower(cmp.Or(os.Getenv("LC_ALL"), os.Getenv("LC_CTYPE"), os.Getenv("LANG")))
	if strings.Contains(locale, "utf-8") || strings.Contains(locale, "utf8") {
		s.full, s.empty, s.under, s.over = "▇", "▁", "└", "┘"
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
		s.width = int(size.Col)
	}
	return s
}

func (s *screen) paint(code, text string) string {
	if !s.colours {
		return text
	}
	return "\x1b[" + code + "m" + text + "\x1b[0m"
}

func (s *screen) bold(text string) string { return s.paint("1", text) }
func (s *screen) good(text string) string { return s.paint("32", text) }
func (s *screen) bad(text string) string  { return s.paint("31", text) }

// quote prints another command's output indented. Sentences are wrapped; tables are not.
func (s *screen) quote(text string) {
	for _, line := range strings.Split(strings.TrimRight(text, "\n"), "\n") {
		const indent = "   | "
		sentence := strings.HasPrefix(line, "! ")
		for len(indent)+len(line) > s.width && sentence {
			cut := strings.LastIndexByte(line[:s.width-len(indent)], ' ')
			if cut <= 2 {
				break
			}
			fmt.Fprintln(s.out, indent+line[:cut])
			line = "  " + line[cut+1:]
		}
		fmt.Fprintln(s.out, strings.TrimRight(indent+line, " "))
	}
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

// line prints a change once it has lasted two windows, because the window in which the address
// moves contains both nodes.
func (s *strip) line(l lab.Live) {
	changed := !s.began || !slices.Equal(l.Holders, s.latest)
	s.latest, s.began = l.Holders, true
	if changed || slices.Equal(l.Holders, s.said) {
		return
	}
	s.said = append([]string{}, l.Holders...)
	switch len(l.Holders) {
	case 0:
		s.say(l.At-liveTime, "no reply")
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

// end stops updating the display. Further calls do nothing.
func (s *strip) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.ended = true
}

var nodeColours = []string{"32", "36", "33"}

// draw redraws all rows in place.
func (s *strip) draw() {
	var b strings.Builder
	if s.drawn {
		fmt.Fprintf(&b, "\x1b[%dA", len(s.nodes)+1)
	}
	s.drawn = true
	first := max(0, len(s.cells)-(s.width-margin-1))
	for i, n := range s.nodes {
		fmt.Fprintf(&b, "\r\x1b[K   %-*s", margin-3, n.name)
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
	fmt.Fprintf(&b, "\r\x1b[K%s\n", s.ruler(first))
	_, _ = io.WriteString(s.out, b.String())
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
