package probe

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// high is the start of a Unicode private use area that stands in for the bytes from 0x80. There
// they are neither letters nor spaces and have no case, as in PCRE2's byte mode.
const high = 0xe000

// translation rewrites a PCRE2 expression into a syntax that both engines read alike, and
// determines which of them can run it.
type translation struct {
	in        string
	at        int
	out       []byte
	caseless  bool // for the whole expression, or for a part that has begun
	dotAll    bool
	multiline bool
	extended  bool
	dollarEnd bool
	altStart  bool // with multiline, ^ also matches after a final newline
	unicode   bool // classes such as \w are Unicode's
	utf       bool

	linear                bool
	looksBack, looksAhead bool
	named, numbered       bool

	atom   int   // where the last atom begins in out, or -1
	groups []int // where the open groups begin in out
}

var errEnd = errors.New("the expression ends too early")

// classes are the sets behind the escapes, as members of a bracket.
var classes = map[byte]string{
	'd': `0-9`,
	'w': `0-9A-Za-z_`,
	's': `\x09-\x0d\x20`,
	'h': `\x09\x20`,
	'v': `\x0a-\x0d`,
	'D': `\x00-/:-` + last,
	'W': asciiNonWord + "\u0080-" + last,
	'S': `\x00-\x08\x0e-\x1f!-` + last,
	'N': `\x00-\x09\x0b-` + last,
}

const last = "\U0010ffff"

const (
	asciiNonWord = `\x00-/:-@\[-\^` + "`" + `\{-\x7f`
	// caselessNonWord is \W without U+0130, U+017F and U+212A, which the engines fold to i, s and k.
	caselessNonWord = asciiNonWord + "\u0080-\u012f\u0131-\u017e\u0180-\u2129\u212b-" + last
)

// class returns the set behind an escape such as \d, and false if there is none.
func (t *translation) class(c byte) (string, bool) {
	if c == 'W' && t.caseless {
		return caselessNonWord, true
	}
	set, ok := classes[c]
	return set, ok
}

var posix = map[string]string{
	"alnum": `0-9A-Za-z`, "alpha": `A-Za-z`, "ascii": `\x00-\x7f`, "blank": `\x09\x20`,
	"cntrl": `\x00-\x1f\x7f`, "digit": `0-9`, "graph": `!-~`, "lower": `a-z`, "print": `\x20-~`,
	"punct": "!-/:-@\\[-`\\{-~", "space": `\x09-\x0d\x20`, "upper": `A-Z`, "word": `0-9A-Za-z_`, "xdigit": `0-9A-Fa-f`,
}

func (t *translation) run() error {
	t.atom = -1
	for t.at < len(t.in) {
		if err := t.next(); err != nil {
			return fmt.Errorf("at byte %d: %w", t.at+1, err)
		}
	}
	if len(t.groups) > 0 {
		return errors.New("a parenthesis is not closed")
	}
	if t.named && t.numbered {
		return errors.New("named groups and references by number cannot be combined")
	}
	return nil
}

func (t *translation) rest() string { return t.in[t.at:] }

func (t *translation) next() error {
	switch c := t.in[t.at]; c {
	case '\\':
		return t.escape()
	case '[':
		return t.bracket()
	case '(':
		return t.open()
	case ')':
		return t.close()
	case '*', '+', '?', '{':
		return t.quantifier()
	case '|':
		t.put(-1, "|")
	case '^':
		t.circumflex()
	case '$':
		t.dollar()
	case '.':
		t.put(len(t.out), phrase.Either(t.dotAll, "(?s:.)", "."))
	case ' ', '\t', '\n', '\v', '\f', '\r':
		if !t.extended {
			t.literal(rune(c))
		}
	case '#':
		if !t.extended {
			t.literal('#')
			break
		}
		if end := strings.IndexByte(t.rest(), '\n'); end >= 0 {
			t.at += end
		} else {
			t.at = len(t.in) - 1
		}
	default:
		t.literal(t.char())
		return nil
	}
	t.at++
	return nil
}

// put writes an atom that begins at a place of out; -1 means that it cannot be
// repeated.
func (t *translation) put(atom int, s string) {
	t.atom = atom
	t.out = append(t.out, s...)
}

const (
	// anyLineStart also matches after a final newline.
	anyLineStart = "(?m:^)"
	// lineStart does not, as in PCRE2. Only the backtracking engine can read it.
	lineStart = `(?:\A|(?m:^)(?!\z))`
)

func (t *translation) circumflex() {
	t.looksBack = true
	switch {
	case !t.multiline:
		t.put(-1, "^")
	case t.altStart:
		t.put(-1, anyLineStart)
	default:
		t.put(-1, lineStart)
	}
}

func (t *translation) dollar() {
	t.looksAhead = true
	switch {
	case t.multiline:
		t.put(-1, "(?m:$)")
	case t.dollarEnd:
		t.put(-1, `\z`)
	default:
		t.linear = false // Go's stands for the very end only
		t.put(-1, "$")
	}
}

// char reads a character of the expression as it stands, and goes behind it.
func (t *translation) char() rune {
	if t.utf {
		r, n := utf8.DecodeRuneInString(t.rest())
		t.at += n
		return r
	}
	c := t.in[t.at]
	t.at++
	return asRune(c)
}

func asRune(c byte) rune {
	if c < 0x80 {
		return rune(c)
	}
	return high + rune(c)
}

func (t *translation) literal(r rune) { t.put(len(t.out), quoted(r)) }

// quoted is a character that means itself, inside brackets and outside.
func quoted(r rune) string {
	switch {
	case r < 0x20 || r == 0x7f || r == ' ':
		return fmt.Sprintf(`\x%02x`, r)
	case r == '-': // the backtracking engine never reads \- as an end of a range
		return `\x2d`
	case strings.ContainsRune(`\.+*?()|[]{}^$#&~`, r):
		return `\` + string(r)
	}
	return string(r)
}

// escape reads what a backslash begins, outside of brackets.
func (t *translation) escape() error {
	if t.at+1 >= len(t.in) {
		return errEnd
	}
	c := t.in[t.at+1]
	if set, ok := t.class(c); ok && !t.unicode {
		t.at += 2
		t.put(len(t.out), "["+set+t.highBlank(c)+"]")
		return nil
	}
	switch c {
	case 'd', 'D', 'w', 'W', 's', 'S', 'p', 'P': // Unicode's
		t.linear = false
		return t.property()
	case 'b', 'B', 'A', 'z', 'Z':
		t.looksBack = t.looksBack || c != 'z' && c != 'Z'
		t.looksAhead = t.looksAhead || c != 'A'
		t.linear = t.linear && c != 'Z'
		t.put(-1, `\`+string(c))
	case 'R':
		t.linear = false
		t.put(len(t.out), `(?>\r\n|[\n\v\f\r`+t.highBlank('v')+`])`)
	case 'Q':
		return t.quote()
	case 'E':
	case 'k':
		return t.reference()
	case '1', '2', '3', '4', '5', '6', '7', '8', '9':
		t.linear, t.numbered = false, true
		t.put(len(t.out), `(?:\`+string(c)+`)`)
		if t.at+2 < len(t.in) && isDigit(t.in[t.at+2]) {
			return errors.New("references to groups above 9 are not supported")
		}
	default:
		r, err := t.escapedChar()
		if err != nil {
			return err
		}
		t.literal(r)
		return nil
	}
	t.at += 2
	return nil
}

// highBlank is what \h and \v match of the bytes above ASCII.
func (t *translation) highBlank(c byte) string {
	if r := map[byte]rune{'h': 0xa0, 'v': 0x85}[c]; r != 0 {
		return string(t.coded(r))
	}
	return ""
}

// property copies an escape that the backtracking engine knows by itself.
func (t *translation) property() error {
	end := 2
	if c := t.in[t.at+1]; c == 'p' || c == 'P' {
		if !strings.HasPrefix(t.rest()[2:], "{") {
			return errors.New(`\p needs a name in braces`)
		}
		if end = strings.IndexByte(t.rest(), '}') + 1; end == 0 {
			return errEnd
		}
	}
	t.put(len(t.out), t.rest()[:end])
	t.at += end
	return nil
}

// quote reads \Q...\E.
func (t *translation) quote() error {
	t.at += 2
	for t.at < len(t.in) {
		if strings.HasPrefix(t.rest(), `\E`) {
			t.at += 2
			return nil
		}
		t.literal(t.char())
	}
	return nil
}

// reference reads \k<name> and its spellings.
func (t *translation) reference() error {
	rest := t.rest()[2:]
	if rest == "" || !strings.Contains("<'{", rest[:1]) {
		return errors.New(`\k needs a name`)
	}
	closing := map[byte]string{'<': ">", '\'': "'", '{': "}"}[rest[0]]
	name, _, found := strings.Cut(rest[1:], closing)
	if !found {
		return errEnd
	}
	t.linear = false
	t.put(len(t.out), `\k<`+name+`>`)
	t.at += 2 + 1 + len(name) + 1
	return nil
}

var controls = map[byte]rune{'a': '\a', 'e': 27, 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t'}

// escapedChar reads an escape that stands for one character.
func (t *translation) escapedChar() (rune, error) {
	c := t.in[t.at+1]
	t.at += 2
	if r, ok := controls[c]; ok {
		return r, nil
	}
	switch c {
	case 'c':
		if t.at >= len(t.in) {
			return 0, errEnd
		}
		r := rune(strings.ToUpper(t.in[t.at : t.at+1])[0] ^ 0x40)
		t.at++
		return r, nil
	case 'x':
		return t.hex()
	case '0':
		return t.digits(t.at-1, 3, 8)
	}
	if c >= '0' && c <= '9' || c >= 'A' && c <= 'Z' || c >= 'a' && c <= 'z' {
		return 0, fmt.Errorf(`\%c is not supported`, c)
	}
	t.at--
	return t.char(), nil
}

func (t *translation) hex() (rune, error) {
	if strings.HasPrefix(t.rest(), "{") {
		end := strings.IndexByte(t.rest(), '}')
		if end < 0 {
			return 0, errEnd
		}
		n, err := strconv.ParseUint(t.rest()[1:end], 16, 32)
		t.at += end + 1
		if err != nil || n > 0xff && !t.utf || n > utf8.MaxRune {
			return 0, errors.New(`\x{} is not a character`)
		}
		return t.coded(rune(n)), nil
	}
	return t.digits(t.at, 2, 16)
}

// digits reads up to most digits from a place.
func (t *translation) digits(from, most, base int) (rune, error) {
	end := from
	for end < len(t.in) && end < from+most {
		if _, err := strconv.ParseUint(t.in[end:end+1], base, 8); err != nil {
			break
		}
		end++
	}
	t.at = end
	if end == from {
		return 0, nil // as in PCRE2
	}
	n, err := strconv.ParseUint(t.in[from:end], base, 8)
	if err != nil {
		return 0, fmt.Errorf("character code %s is too large", t.in[from:end])
	}
	return t.coded(rune(n)), nil
}

func (t *translation) coded(r rune) rune {
	if t.utf || r < 0x80 {
		return r
	}
	return high + r
}

func isDigit(c byte) bool { return c >= '0' && c <= '9' }
