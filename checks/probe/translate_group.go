package probe

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func (t *translation) bracket() error {
	begin := len(t.out)
	t.at++
	t.out = append(t.out, '[')
	if strings.HasPrefix(t.rest(), "^") {
		t.out = append(t.out, '^')
		t.at++
	}
	for first := true; ; first = false {
		if t.at >= len(t.in) {
			return errors.New("a bracket is not closed")
		}
		if t.in[t.at] == ']' && !first {
			t.at++
			t.put(begin, "]")
			return nil
		}
		if err := t.member(); err != nil {
			return err
		}
	}
}

// member reads a character, a range or a class inside brackets.
func (t *translation) member() error {
	set, isSet, err := t.set()
	if err != nil {
		return err
	}
	if isSet {
		t.out = append(t.out, set...)
		if strings.HasPrefix(t.rest(), "-") {
			t.out = append(t.out, quoted('-')...)
			t.at++
		}
		return nil
	}
	r, err := t.memberChar()
	if err != nil {
		return err
	}
	t.out = append(t.out, quoted(r)...)
	rest := t.rest()
	if len(rest) < 2 || rest[0] != '-' || rest[1] == ']' {
		return nil
	}
	t.at++
	at := t.at
	if _, isSet, _ = t.set(); isSet {
		t.at = at
		t.out = append(t.out, quoted('-')...)
		return nil
	}
	to, err := t.memberChar()
	if err != nil {
		return err
	}
	if to < r {
		return errors.New("a range in brackets is out of order")
	}
	t.out = append(t.out, '-')
	t.out = append(t.out, quoted(to)...)
	return nil
}

// set reads a member that stands for several characters, if there is one.
func (t *translation) set() (string, bool, error) {
	rest := t.rest()
	if strings.HasPrefix(rest, "[:") {
		if name, _, ok := strings.Cut(rest[2:], ":]"); ok {
			s, known := posix[name]
			if !known {
				return "", false, fmt.Errorf("class [:%s:] is not supported", name)
			}
			t.at += len(name) + 4
			return s, true, nil
		}
	}
	if len(rest) < 2 || rest[0] != '\\' {
		return "", false, nil
	}
	c := rest[1]
	s, known := t.class(c)
	switch {
	case t.unicode && strings.IndexByte("dDwWsS", c) >= 0:
		t.at += 2
		return rest[:2], true, nil
	case known && c != 'N':
		t.at += 2
		return s + t.highBlank(c), true, nil
	}
	return "", false, nil
}

func (t *translation) memberChar() (rune, error) {
	if t.at >= len(t.in) {
		return 0, errEnd
	}
	if t.in[t.at] != '\\' {
		return t.char(), nil
	}
	if t.at+1 >= len(t.in) {
		return 0, errEnd
	}
	switch c := t.in[t.at+1]; {
	case c == 'b':
		t.at += 2
		return 8, nil
	case isDigit(c):
		return t.digits(t.at+1, 3, 8)
	}
	return t.escapedChar()
}

// lazily compiles an expression when it is first needed: every process of the daemon
// would pay for it at its start otherwise.
func lazily(expr string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(expr) })
}

var (
	flagGroup  = lazily(`^\(\?([imsxn]*)(?:-([imsxn]*))?([:)])`)
	namedGroup = lazily(`^\(\?P?(?:<([A-Za-z_]\w*)>|'([A-Za-z_]\w*)')`)
	condition  = lazily(`^\(\?\((\w+|<\w+>|'\w+')\)`)
	sameNamed  = lazily(`^\(\?P=(\w+)\)`)
	repetition = lazily(`^\{\d+(?:,\d*)?\}`)
	zeros      = lazily(`\b0+(\d)`)
)

// open reads what a parenthesis begins.
func (t *translation) open() error {
	rest := t.rest()
	switch {
	case strings.HasPrefix(rest, "(*"):
		return errors.New("verbs such as (*...) are not supported")
	case !strings.HasPrefix(rest, "(?"):
		return t.group("(", 1)
	case strings.HasPrefix(rest, "(?#"):
		end := strings.IndexByte(rest, ')')
		if end < 0 {
			return errEnd
		}
		t.at += end + 1
		return nil
	}
	for _, look := range []string{"(?=", "(?!", "(?<=", "(?<!", "(?>"} {
		if strings.HasPrefix(rest, look) {
			t.linear = false
			t.looksBack, t.looksAhead = true, true
			return t.group(look, len(look))
		}
	}
	if m := sameNamed().FindStringSubmatch(rest); m != nil {
		t.linear = false
		t.put(len(t.out), `\k<`+m[1]+`>`)
		t.at += len(m[0])
		return nil
	}
	if m := namedGroup().FindStringSubmatch(rest); m != nil {
		t.named = true
		return t.group("(?<"+m[1]+m[2]+">", len(m[0]))
	}
	if m := condition().FindStringSubmatch(rest); m != nil {
		t.linear = false
		t.numbered = true
		return t.group("(?("+strings.Trim(m[1], "<>'")+")", len(m[0]))
	}
	if m := flagGroup().FindStringSubmatch(rest); m != nil {
		return t.flags(m)
	}
	return fmt.Errorf("the group %.4q is not supported", rest)
}

func (t *translation) group(text string, length int) error {
	t.groups = append(t.groups, len(t.out))
	t.put(-1, text)
	t.at += length
	return nil
}

// flags reads (?i) and (?i:. Flags that change the meaning of what is rewritten
// here (m, s, x) can only be given for the whole expression.
func (t *translation) flags(m []string) error {
	on, off, kind := m[1], m[2], m[3]
	if strings.ContainsAny(off, "msxn") || on != "" && strings.Trim(on, "i") != "" && (kind == ":" || len(t.out) > 0) {
		return fmt.Errorf("flags %q are supported at the beginning only", m[0])
	}
	if strings.Contains(on, "n") {
		return errors.New("the flag n is not supported; use regex_options no_auto_capture")
	}
	t.caseless = t.caseless || strings.Contains(on, "i")
	t.multiline = t.multiline || strings.Contains(on, "m")
	t.dotAll = t.dotAll || strings.Contains(on, "s")
	t.extended = t.extended || strings.Contains(on, "x")
	text := "(?" + phrase.Either(strings.Contains(on, "i"), "i", "") + phrase.Either(strings.Contains(off, "i"), "-i", "")
	t.at += len(m[0])
	switch {
	case kind == ":":
		t.groups = append(t.groups, len(t.out))
		t.put(-1, text+":")
	case text != "(?":
		t.put(-1, text+")")
	}
	return nil
}

func (t *translation) close() error {
	last := len(t.groups) - 1
	if last < 0 {
		return errors.New("a parenthesis is closed that was not opened")
	}
	t.put(t.groups[last], ")")
	t.groups = t.groups[:last]
	t.at++
	return nil
}

// separateAtomicLoop prepares the last atom for a repetition. regexp2 2.21 merges a loop with an atomic
// loop directly inside it, which changes the result. An assertion that always holds prevents that.
func (t *translation) separateAtomicLoop() {
	if atom := string(t.out[t.atom:]); strings.Contains(atom, "(?>") {
		t.out = append(t.out[:t.atom], "(?:"+atom+`(?:\b|\B))`...)
	}
}

// quantifier reads a repetition. A possessive one becomes an atomic group.
func (t *translation) quantifier() error {
	text := t.in[t.at : t.at+1]
	if text == "{" {
		if text = repetition().FindString(t.rest()); text == "" {
			t.literal('{')
			t.at++
			return nil
		}
	}
	length := len(text)
	// Go's engine takes a number that begins with 0, as in {02}, for plain text.
	text = zeros().ReplaceAllString(text, "$1")
	if t.atom < 0 {
		return errors.New("a repetition of nothing")
	}
	t.at += length
	atom := t.atom
	t.separateAtomicLoop()
	switch {
	case strings.HasPrefix(t.rest(), "?"):
		t.at++
		text += "?"
	case strings.HasPrefix(t.rest(), "+"):
		t.at++
		t.linear = false
		t.out = append(t.out[:atom:atom], "(?>"+string(t.out[atom:])+text+")"...)
		t.atom = -1
		return nil
	}
	t.put(-1, text)
	return nil
}
