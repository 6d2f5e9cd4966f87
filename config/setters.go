package config

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// field returns a pointer to a value in the block that is open.
type field[T any] func(*decoder) *T

type setter = func(*decoder, *stmt)

// withValue returns the setter of a keyword that needs a value t.
func withValue(read func(d *decoder, s *stmt, t Token)) setter {
	return func(d *decoder, s *stmt) {
		if t, ok := d.need(s, 0); ok {
			read(d, s, t)
		}
	}
}

// oneValue is like withValue, but reports further words.
func oneValue(read func(d *decoder, s *stmt, t Token)) setter {
	return withValue(func(d *decoder, s *stmt, t Token) {
		d.surplus(s, 1)
		read(d, s, t)
	})
}

func setTrue(f field[bool]) codec {
	return optional(f, bare, func(d *decoder, s *stmt) {
		*f(d) = true
		if !truth[strings.ToLower(s.arg(0).Text)] && s.arg(0).Text != "1" {
			d.surplus(s, 0)
		}
	})
}

// surplus reports the words after the first n.
func (d *decoder) surplus(s *stmt, n int) {
	if len(s.args) <= n {
		return
	}
	hint := "it takes one value; quote a value that contains spaces"
	if n == 0 {
		hint = "it takes no value; remove the line to switch it off"
	}
	d.problemAt(s.args[n].Pos, Warning, OursOnly, s.kw.Name, fmt.Sprintf("%q is ignored", printable(s.args[n].Text)), hint)
}

// assign returns the setter of a keyword that stands for a fixed value.
func assign[T any](f field[T], v T) setter { return func(d *decoder, _ *stmt) { *f(d) = v } }

// truth maps keepalived's words for booleans to their values.
var truth = map[string]bool{"true": true, "on": true, "yes": true, "false": false, "off": false, "no": false}

// boolArg reads an optional boolean, which defaults to true.
func boolArg(d *decoder, s *stmt) (value, ok bool) {
	if len(s.args) == 0 {
		return true, true
	}
	v, ok := truth[s.args[0].Text]
	if !ok {
		d.failAt(s, s.args[0], fmt.Sprintf("%q is not a boolean", s.args[0].Text), "on, off, true, false, yes, no, or nothing for on")
	}
	return v, ok
}

func boolean(f field[bool]) codec {
	return always(f, truthText, func(d *decoder, s *stmt) {
		d.surplus(s, 1)
		if v, ok := boolArg(d, s); ok {
			*f(d) = v
		} else {
			d.disregard(s)
		}
	})
}

// looseBoolean is for the keywords whose value keepalived does not check.
func looseBoolean(f field[bool]) codec {
	return optional(f, bare, func(d *decoder, s *stmt) {
		*f(d) = true
		if len(s.args) == 0 {
			return
		}
		v, ok := truth[s.args[0].Text]
		if !ok {
			d.advise(s, fmt.Sprintf("%q is not a boolean, taken as on", printable(s.args[0].Text)), "on, off, true, false, yes, no, or nothing for on")
			return
		}
		if *f(d) = v; !v {
			d.problemAt(s.key.Pos, d.divergentBefore(releaseWithGlobalOff), OursOnly, s.kw.Name, "keepalived 2.2.7 treats any value as on", "remove the line, which means off in every version")
		}
	})
}

// made allocates the value behind a pointer field and returns the field for it.
func made[T any](f field[*T]) field[T] {
	return func(d *decoder) *T {
		*f(d) = new(T)
		return *f(d)
	}
}

func optBool(f field[*bool]) codec { return optional(f, pointed(truthText), boolean(made(f)).read) }

func str(f field[string]) codec {
	return optional(f, quote, oneValue(func(d *decoder, _ *stmt, t Token) { *f(d) = t.Text }))
}

// alone wraps a codec so that it ignores a statement with more than one value.
func alone(then codec) codec {
	read := then.read
	then.read = func(d *decoder, s *stmt) {
		if len(s.args) > 1 {
			d.failAt(s, s.args[1], fmt.Sprintf("unexpected argument %q, the line is ignored", printable(s.args[1].Text)), "one word; quote a value that contains spaces")
			return
		}
		read(d, s)
	}
	return then
}

func oneWord(f field[string]) codec { return alone(str(f)) }

// optStr reads an optional word, which defaults to bare.
func optStr(bare string, f field[string]) codec {
	text := func(v string) string {
		if v == bare {
			return ""
		}
		return quote(v)
	}
	return optional(f, text, func(d *decoder, s *stmt) {
		if *f(d) = bare; len(s.args) > 0 {
			*f(d) = s.args[0].Text
		}
	})
}

type integer interface {
	~int | ~uint | ~uint32 | ~int64
}

// number reads a decimal integer in a range, both ends included.
func (d *decoder) number(s *stmt, t Token, lo, hi int64) (int64, bool) {
	t.Text = trimLeft(t.Text) // a quoted one may have blanks
	n, err := strconv.ParseInt(strings.TrimPrefix(t.Text, "+"), 10, 64)
	if t.Quoted && t.Text == "" {
		n, err = 0, nil // as keepalived reads it
	}
	if err != nil && !s.kw.exact {
		if n, ok := leadingNumber(t.Text); ok && n >= lo && n <= hi {
			d.failAt(s, t, fmt.Sprintf("%q is not a whole number, %d is used", printable(t.Text), n), rangeHint(lo, hi))
			return n, true
		}
	}
	switch {
	case err != nil:
		d.failAt(s, t, fmt.Sprintf("%q is not a whole number", printable(t.Text)), rangeHint(lo, hi))
	case n == 0 && lo > 0 && s.kw.zeroIsOff:
		d.noteZero(s)
	case n < lo || n > hi:
		d.failAt(s, t, fmt.Sprintf("%d is out of range", n), rangeHint(lo, hi))
	default:
		return n, true
	}
	return 0, false
}

// numberTo reads a number into p, and leaves p unchanged if it is invalid.
func numberTo[T integer](d *decoder, s *stmt, t Token, lo, hi int64, p *T) bool {
	n, ok := d.number(s, t, lo, hi)
	if ok {
		*p = T(n)
	}
	return ok
}

// leadingNumber parses the digits before other text, which is often an invisible space.
func leadingNumber(text string) (int64, bool) {
	end := len(text) - len(strings.TrimLeft(text, "+-"))
	for end < len(text) && text[end] >= '0' && text[end] <= '9' {
		end++
	}
	n, err := strconv.ParseInt(text[:end], 10, 64)
	return n, err == nil
}

func rangeHint(lo, hi int64) string {
	if hi >= math.MaxInt32 {
		return fmt.Sprintf("must be at least %d", lo)
	}
	return fmt.Sprintf("must be %d to %d", lo, hi)
}

func num[T integer](lo, hi int64, f field[T]) codec { return whole(lo, hi, 1, f, valueText[T]) }

// wholeSecs reads a time that keepalived takes in whole seconds only.
func wholeSecs(lo, hi int64, f field[time.Duration]) codec {
	return whole(lo, hi, time.Second, f, secsText)
}

func whole[T integer](lo, hi int64, unit T, f field[T], text func(T) string) codec {
	return always(f, text, oneValue(func(d *decoder, s *stmt, t Token) {
		if n, ok := d.number(s, t, lo, hi); ok {
			*f(d) = T(n) * unit
		} else {
			d.disregard(s)
		}
	}))
}

// disregard forgets a statement whose value was rejected, so that the inherited value applies.
func (d *decoder) disregard(s *stmt) {
	if f := d.top(); f != nil && f.block != nil {
		f.block.Seen = slices.DeleteFunc(f.block.Seen, func(k Seen) bool { return k.Pos == s.key.Pos })
	}
}

func optNum[T integer](lo, hi int64, f field[*T]) codec {
	return optional(f, pointed(valueText[T]), num(lo, hi, made(f)).read)
}

// fromOne reads a number, and turns 0 into 1 with a warning.
func (d *decoder) fromOne(s *stmt, t Token, hi int64, hint string) (int64, bool) {
	n, ok := d.number(s, t, 0, hi)
	if ok && n == 0 {
		d.warn(s, "0 becomes 1", hint)
	}
	return max(n, 1), ok
}

func atLeastOne(f field[int]) codec {
	return always(f, valueText, oneValue(func(d *decoder, s *stmt, t Token) {
		if n, ok := d.fromOne(s, t, math.MaxInt32, "must be at least 1"); ok {
			*f(d) = int(n)
		}
	}))
}

// seconds reads a decimal number of units; lo and hi are in the unit.
func (d *decoder) seconds(s *stmt, t Token, unit time.Duration, lo, hi float64) (time.Duration, bool) {
	t.Text = trimLeft(t.Text)
	v, err := strconv.ParseFloat(t.Text, 64)
	if t.Quoted && t.Text == "" {
		v, err = 0, nil
	}
	switch {
	case err != nil || strings.ContainsAny(t.Text, "eExXnNpP_"):
		d.failAt(s, t, fmt.Sprintf("%q is not a number", printable(t.Text)), decimalHint(lo, hi))
	case v == 0 && lo > 0 && s.kw.zeroIsOff:
		d.noteZero(s)
	case v < lo || v > hi:
		d.failAt(s, t, t.Text+" is out of range", decimalHint(lo, hi))
	default:
		// keepalived counts microseconds.
		if _, decimals, _ := strings.Cut(t.Text, "."); len(decimals) > 6 || len(decimals) > 3 && unit == time.Millisecond {
			d.problemAt(t.Pos, Warning, d.code(s), s.kw.Name, printable(t.Text)+" has too many decimals", "microseconds at most")
		}
		return time.Duration(math.Round(min(v*float64(unit), math.MaxInt64/2))), true
	}
	return 0, false
}

func (d *decoder) noteZero(s *stmt) {
	d.note(s, "0 is ignored, and the default has the same effect", "remove the line, because keepalived -t rejects it")
}

func decimalHint(lo, hi float64) string {
	if hi > 1e6 {
		return "must be at least " + plain(lo)
	}
	return fmt.Sprintf("must be %s to %s", plain(lo), plain(hi))
}

func plain(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// maxSeconds is the longest time keepalived's timers hold: 2^32 microseconds.
const maxSeconds = 4294

// maxShortTimer is the longest time that fits keepalived's 32 bits of
// microseconds, to which it holds some of the checkers' times.
const maxShortTimer = 4294.967295

// maxTimer bounds the checkers' times, which keepalived holds in 64 bits; it
// keeps a Duration from overflowing.
const maxTimer = 1e11

func span(unit time.Duration, lo, hi float64, f field[time.Duration]) codec {
	text := func(t time.Duration) string { return units(t, unit) }
	return always(f, text, oneValue(func(d *decoder, s *stmt, t Token) {
		if v, ok := d.seconds(s, t, unit, lo, hi); ok {
			*f(d) = v
		}
	}))
}

func secs(lo, hi float64, f field[time.Duration]) codec { return span(time.Second, lo, hi, f) }

func optSecs(lo, hi float64, f field[*time.Duration]) codec {
	return optional(f, pointed(secsText), secs(lo, hi, made(f)).read)
}

// runUser reads the user and group of a script.
func runUser(spec field[ScriptSpec], bad field[bool]) codec {
	text := func(s ScriptSpec) string { return joined(s.User, s.Group) }
	return shown(spec, text, withValue(func(d *decoder, s *stmt, t Token) {
		group := s.arg(1).Text
		if !d.user(s, t, group) {
			*bad(d) = true
			return
		}
		spec(d).User, spec(d).Group = t.Text, group
	}))
}

// address reads an IP address; fam 0 takes both families.
func (d *decoder) address(s *stmt, t Token, fam Family) (netip.Addr, bool) {
	host, _, masked := strings.Cut(t.Text, "/")
	a, err := netip.ParseAddr(host)
	if masked && err == nil {
		d.advise(s, "is one address, the length is ignored", host)
	}
	switch {
	case err == nil && a.Zone() != "":
		d.failAt(s, t, fmt.Sprintf("%q is not a plain address", printable(t.Text)), "without %"+a.Zone())
	case err != nil:
		d.failAt(s, t, fmt.Sprintf("%q is not an IP address", printable(t.Text)), "such as 192.0.2.1 or 2001:db8::1")
	case fam == IPv4 && !a.Is4(), fam == IPv6 && a.Is4():
		d.failAt(s, t, fmt.Sprintf("%s is not an IPv%d address", a, fam), "")
	default:
		return a, true
	}
	return netip.Addr{}, false
}

func addr(f field[netip.Addr]) codec {
	return optional(f, valueText, oneValue(func(d *decoder, s *stmt, t Token) {
		if a, ok := d.address(s, t, 0); ok {
			*f(d) = a
		}
	}))
}

func choice(f field[string], words ...string) codec {
	return optional(f, quote, withValue(oneOf(f, "", "one of "+strings.Join(words, ", "), words)))
}

// oneOf reads one of a few words. kind names them in messages and ends with a space.
func oneOf(f field[string], kind, hint string, words []string) func(*decoder, *stmt, Token) {
	return such(f, func(word string) bool { return slices.Contains(words, word) }, kind+"%q is unknown", hint)
}

// such reads a word that must satisfy right. wrong is the message for any other word.
func such(f field[string], right func(string) bool, wrong, hint string) func(*decoder, *stmt, Token) {
	return func(d *decoder, s *stmt, t Token) {
		if right(t.Text) {
			*f(d) = t.Text
		} else {
			d.failAt(s, t, fmt.Sprintf(wrong, printable(t.Text)), hint)
		}
	}
}

// named reads one of a few words, each of which stands for a value.
func named[T any](f field[T], hint string, words map[string]T) setter {
	return withValue(func(d *decoder, s *stmt, t Token) {
		v, known := words[t.Text]
		if !known {
			d.failAt(s, t, fmt.Sprintf("%q is unknown", printable(t.Text)), hint)
			return
		}
		*f(d) = v
	})
}

// aloneOr reads a keyword that has one meaning without a value and another with one.
func aloneOr[T comparable](f field[T], alone T, word string, with T) codec {
	text := func(v T) string {
		if v == with {
			return word
		}
		return ""
	}
	return optional(f, text, func(d *decoder, s *stmt) {
		switch {
		case len(s.args) == 0:
			*f(d) = alone
		case s.args[0].Text == word:
			*f(d) = with
		default:
			d.failAt(s, s.args[0], fmt.Sprintf("%q is unknown", printable(s.args[0].Text)), word+" or nothing")
		}
	})
}

// weight reads "N [reverse|noreverse]".
func weight(limit int64, w field[int], reverse field[bool]) codec {
	return weightCodec(w, reverse, withValue(func(d *decoder, s *stmt, t Token) {
		if numberTo(d, s, t, -limit, limit, w(d)) {
			d.reversed(s, reverse(d))
		}
	}))
}

func weightCodec(w field[int], reverse field[bool], read setter) codec {
	return codec{read: read, write: func(d *decoder, _ bool) (string, bool) { return weightText(*w(d), *reverse(d)), true }}
}

// reversed reads the optional word after a weight.
func (d *decoder) reversed(s *stmt, reverse *bool) {
	if len(s.args) < 2 {
		return
	}
	switch w := s.args[1]; w.Text {
	case "reverse":
		*reverse = true
	case "noreverse":
	default:
		d.failAt(s, w, fmt.Sprintf("%q is unknown", printable(w.Text)), "reverse or nothing")
	}
}

// scriptArg reads SCRIPT [USER [GROUP]]. It splits the statement again by the rules for commands,
// where single quotes group too, escapes are interpreted, and text next to a quote belongs to the
// same word. The command word is then split once more.
func (d *decoder) scriptArg(s *stmt) (*ScriptSpec, bool) {
	sp, ok := d.uncheckedScriptArg(s)
	return sp, ok && d.mayRun(sp, d.path(0), s.kw.Name)
}

// uncheckedScriptArg is scriptArg for a caller that applies pushed_commands later.
func (d *decoder) uncheckedScriptArg(s *stmt) (*ScriptSpec, bool) {
	if s.cut && len(s.args) == 0 {
		return nil, d.fail(s, "has no command, because its quote is not closed", "end the command with a quote")
	}
	t, ok := d.need(s, 0)
	if !ok {
		return nil, false
	}
	line := d.readScriptLine(s)
	sp, quote := &line.spec, line.open
	sp.Pos = t.Pos
	d.newerGroup(s, t, sp.Group)
	if quote != 0 {
		sp.Line = cmp.Or(sp.Line, t.Text)
		return nil, d.failAt(s, t, fmt.Sprintf("%q has a quote that is not closed, it is ignored", printable(sp.Label())), fmt.Sprintf("a second %c, or \\\\%[1]c for the character", quote))
	}
	if len(sp.Args) == 0 {
		return nil, d.failAt(s, t, "is empty", "a command was expected")
	}
	return sp, true
}

func script(f field[*ScriptSpec]) codec {
	return optional(f, quoteScript, func(d *decoder, s *stmt) {
		if len(s.args) > 0 && s.args[0].Quoted && strings.TrimSpace(s.args[0].Text) == "" {
			d.advise(s, "is empty, nothing will be run", "a command was expected")
			return
		}
		sp, ok := d.scriptArg(s)
		if !ok {
			return
		}
		if first := *f(d); first != nil {
			d.fail(s, "is given twice, this one is ignored", "first at "+first.Pos.String())
			return
		}
		*f(d) = sp
		d.scripts = append(d.scripts, scriptUse{spec: sp, keyword: s.kw.Name, path: d.path(0)})
	}).holding(secretCommand)
}

// checkCommand is the codec of a check's command, whose user has its own keyword.
func checkCommand(f field[ScriptSpec], read setter) codec {
	return shown(f, commandText, read).holding(secretCommand)
}
