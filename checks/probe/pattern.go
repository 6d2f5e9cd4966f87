package probe

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/dlclark/regexp2/v2"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Pattern is a compiled expression of a URL's regex. It is sought in all that
// the server returned, header and body, as keepalived does where both come in
// one piece.
//
// The language is PCRE2's. An expression that means the same in Go's own engine
// is run by that, in time linear in the data; others (look-around, references
// back, "$" before a final newline) by a backtracking one, with a time limit.
// Unless the option utf is given, a character is one byte, as for PCRE2.
type Pattern struct {
	NoMatch   bool // regex_no_match: the data must not match
	MinOffset int  // regex_min_offset: first byte at which a match may begin
	MaxOffset int  // regex_max_offset: last byte at which a match may begin; 0 means no limit

	linear                *regexp.Regexp // nil when it would not mean the same
	full                  *regexp2.Regexp
	utf                   bool
	looksBack, looksAhead bool // a match depends on what stands around it
	// hasLineStart means that linear may wrongly match up to the end of data that ends with a newline.
	hasLineStart bool
}

// matchLimit bounds what one search of a backtracking expression may cost.
const matchLimit = time.Second

// harmless options change neither whether there is a match nor where it begins.
var harmless = []string{
	"ungreedy", "auto_callout", "dupnames", "never_ucp", "never_utf", "no_auto_possess", "no_dotstar_anchor",
	"no_start_optimize", "never_backslash_c", "alt_verbnames", "use_offset_limit", "no_auto_capture",
}

// Compile reads an expression, with regex_options in keepalived's words. The
// error says what is not supported, and why.
func Compile(expr string, options []string) (*Pattern, error) {
	t := translation{in: expr}
	caseless := false
	known := map[string]*bool{
		"caseless": &caseless, "dotall": &t.dotAll, "multiline": &t.multiline, "extended": &t.extended,
		"dollar_endonly": &t.dollarEnd, "ucp": &t.unicode, "utf": &t.utf, "alt_circumflex": &t.altStart,
	}
	for _, o := range options {
		if set := known[o]; set != nil {
			*set = true
		} else if !slices.Contains(harmless, o) {
			return nil, fmt.Errorf("regex option %q is not available", o)
		}
	}
	t.caseless = caseless
	t.linear = !t.unicode
	if err := t.run(); err != nil {
		return nil, fmt.Errorf("regex %q: %w", expr, err)
	}
	out := phrase.Either(caseless, "(?i)", "") + string(t.out)
	full, err := regexp2.Compile(out, regexp2.OptionMaxBacktrackingStackSize(-1)) // matchLimit bounds the stack
	if err != nil {
		return nil, fmt.Errorf("regex %q: %w", expr, err)
	}
	full.MatchTimeout = matchLimit
	p := &Pattern{full: full, utf: t.utf, looksBack: t.looksBack, looksAhead: t.looksAhead}
	if t.linear {
		// What this engine cannot read, such as a repetition of more than 1000, is
		// left to the other one.
		p.linear, _ = regexp.Compile(strings.ReplaceAll(out, lineStart, anyLineStart))
		p.hasLineStart = strings.Contains(out, lineStart)
	}
	return p, nil
}

const (
	// window is how much is searched at once, overlap what of it is kept: a match
	// that is longer than that may be missed in data longer than a window.
	window  = 64 << 10
	overlap = 16 << 10
	// margin is how near to the end of a window an expression that looks ahead is
	// not believed before more has come.
	margin = 1 << 10
)

// scanner seeks a pattern in data that comes in pieces, in bounded memory.
type scanner struct {
	p     *Pattern
	data  []byte
	from  int // offset of data in all that came
	found bool
	err   error
}

func (p *Pattern) scanner() *scanner { return &scanner{p: p} }

func (s *scanner) take(b []byte) {
	for len(b) > 0 && !s.done() {
		n := min(len(b), window-len(s.data))
		s.data = append(s.data, b[:n]...)
		b = b[n:]
		if len(s.data) == window {
			s.search(false)
			kept := copy(s.data, s.data[window-overlap:])
			s.data = s.data[:kept]
			s.from += window - overlap
		}
	}
}

// done says that what comes cannot change the result.
func (s *scanner) done() bool {
	return s.found || s.err != nil || s.p.MaxOffset > 0 && s.from > s.p.MaxOffset
}

func (s *scanner) end() (bool, error) {
	if !s.done() {
		s.search(true)
	}
	s.data = nil
	return s.found, s.err
}

func (s *scanner) search(final bool) {
	start := max(0, s.p.MinOffset-s.from)
	if s.from > 0 && s.p.looksBack {
		start = max(start, 1) // the beginning of the window is not that of the data
	}
	if start > len(s.data) {
		return
	}
	begin, end, err := s.p.find(s.data, start)
	switch {
	case err != nil:
		s.err = err
	case begin < 0:
	case s.p.MaxOffset > 0 && s.from+begin > s.p.MaxOffset:
	case !final && s.p.looksAhead && end > len(s.data)-margin:
	default:
		s.found = true
	}
}

// find gives the first match that begins at start or later, in bytes; -1 for none.
func (p *Pattern) find(data []byte, start int) (begin, end int, err error) {
	if p.linear != nil && start == 0 {
		begin, end = p.findLinear(data)
		isDoubtful := p.hasLineStart && end == len(data) && bytes.HasSuffix(data, []byte("\n"))
		if !isDoubtful {
			return begin, end, nil
		}
	}
	runes, at := p.runes(data, start)
	m, err := p.full.FindRunesMatchStartingAt(runes, at)
	switch {
	case err != nil:
		return -1, 0, fmt.Errorf("gave up after %v, the expression needs too many steps", matchLimit)
	case m == nil:
		return -1, 0, nil
	}
	return p.bytes(runes[:m.RuneIndex]), p.bytes(runes[:m.RuneIndex+m.RuneLength]), nil
}

func (p *Pattern) findLinear(data []byte) (begin, end int) {
	text := data
	if !p.utf && slices.ContainsFunc(data, func(c byte) bool { return c >= utf8.RuneSelf }) {
		text = make([]byte, 0, len(data)*3/2)
		for _, c := range data {
			text = utf8.AppendRune(text, asRune(c))
		}
	}
	at := p.linear.FindIndex(text)
	if at == nil {
		return -1, 0
	}
	if len(text) == len(data) {
		return at[0], at[1]
	}
	begin = utf8.RuneCount(text[:at[0]])
	return begin, begin + utf8.RuneCount(text[at[0]:at[1]])
}

// runes gives data as characters, and the place of byte start among them.
func (p *Pattern) runes(data []byte, start int) (runes []rune, at int) {
	runes = make([]rune, 0, len(data))
	if !p.utf {
		for _, c := range data {
			runes = append(runes, asRune(c))
		}
		return runes, start
	}
	for i := 0; i < len(data); {
		if i < start {
			at++
		}
		r, n := utf8.DecodeRune(data[i:])
		runes = append(runes, r)
		i += n
	}
	return runes, at
}

// bytes is the length of characters in the data.
func (p *Pattern) bytes(runes []rune) int {
	if !p.utf {
		return len(runes)
	}
	n := 0
	for _, r := range runes {
		n += utf8.RuneLen(r)
	}
	return n
}
