package config

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// expandLine processes a line without its comment. It drops lines for other nodes, stores
// definitions, applies ~SEQ and ~LST, substitutes references, follows includes, and emits the rest.
// Lines from a definition are processed in the same way. Every produced line is charged to one
// budget, which stops self-reference and nested sequences.
func (r *reader) expandLine(q queued) {
	if q.depth > maxNesting {
		r.runaway(q.pos, "the line")
		return
	}
	if l := q.loop; l != nil {
		if !r.spend(len(q.text)+len(q.comment.text)+expandedLine, q.pos, l.word) {
			return
		}
		if l.round(r.defs) {
			r.queue = append(r.queue, q)
		}
		q.loop = nil
	}
	written := len(q.text)
	for again := true; again && q.text != ""; {
		if q.text[0] == '@' {
			rest, ok := r.filterID(q.text, &q.pos)
			if !ok {
				return
			}
			if rest == "" {
				q.text = ""
				break
			}
			if len(q.text) > written && !q.ours {
				r.problem(q.pos, divergent, General, "keepalived 2.2.7 loses the end of a line whose @ID comes from a definition", "write the @ID before the reference")
			}
			written -= len(q.text) - len(rest)
			q.text = rest
		}
		if r.define(&q) || q.text[0] == '~' && r.repeat(q) {
			return
		}
		if strings.IndexByte(q.text, '$') < 0 {
			break
		}
		q.text, again = r.substitute(&q)
		if r.stopped {
			return
		}
		again = again && (strings.HasPrefix(q.text, "@") || strings.IndexByte(q.text, '$') >= 0)
	}
	if q.text == "" {
		r.queueComment(&q)
		return
	}
	if len(q.chain) > 0 {
		r.chains[Pos{File: q.pos.File, Line: q.pos.Line}] = q.chain
	}
	if !q.ours && strings.HasPrefix(q.text, "include") && r.include(q.text, q.pos) {
		r.queueComment(&q)
		return
	}
	r.emit(q)
}

// spend takes n bytes from the expansion budget; when it is used up, reading stops with an error.
func (r *reader) spend(n int, pos Pos, what string) bool {
	if r.expanded += n; r.expanded <= maxExpanded {
		return true
	}
	r.runaway(pos, what)
	return false
}

func (r *reader) runaway(pos Pos, what string) {
	r.problem(pos, Error, Fatal, what+" expands endlessly or beyond the limit", fmt.Sprintf("expansion may add %d MiB and nest %d deep; nothing after this line was read", maxExpanded>>20, maxNesting))
	r.stopped = true
	r.queue = nil
}

// substitute replaces $NAME and ${NAME}, and reports whether it found any. A multi-line value may
// only be used at the end of a line; its later lines are read next.
func (r *reader) substitute(q *queued) (_ string, expanded bool) {
	text := q.text
	marks := false // characters that start a comment
	for i, rounds := 0, 0; i < len(text); {
		k := strings.IndexByte(text[i:], '$')
		if k < 0 {
			break
		}
		i += k
		name, args, n := reference(text[i:])
		if n == 0 {
			i++
			continue
		}
		def, ok := r.defs[name]
		var value string
		if ok && args == "" {
			_, first, rest := def.split()
			value = first.text
			if i+n < len(text) && slices.ContainsFunc(rest, definedLine.hasText) {
				r.problem(q.pos, Warning, OursOnly, "$"+name+" has several lines and is not at the end of this line, so it is not expanded", "put what follows it on the next line")
				ok = false
			}
		} else {
			def = nil
			value, ok = r.builtin(name, args, text[i:i+n])
		}
		if ok && def != nil && def.hasComment() && opensBlock(text[:i]) {
			// The comments belong inside that block, so the rest becomes a line of its own.
			rest := *q
			rest.text, rest.depth, q.comment = text[i:], q.depth+1, comment{}
			r.queue = append(r.queue, rest)
			text = text[:i]
			break
		}
		if !ok {
			i += n
			continue
		}
		if name == "_ENV" && def == nil && !r.saidEnv {
			r.saidEnv = true
			r.problem(q.pos, Note, OursOnly, text[i:i+n]+" needs keepalived 2.4.0 on peers that run it", "older versions do not expand it")
		}
		if rounds++; rounds > 1000 || len(text)+len(value) > maxLine {
			r.problem(q.pos, Error, Fatal, "$"+name+" refers to itself or grows endlessly", fmt.Sprintf("a line may have %d bytes after expansion", maxLine))
			r.stopped = true
			return "", false
		}
		if !r.spend(len(value)+1, q.pos, "$"+name) {
			return "", false
		}
		if def != nil {
			q.cameFrom(def.pos)
		}
		expanded = true
		if def != nil && !r.queueLines(q, "$"+name, def, i+n == len(text)) {
			return "", false
		}
		// Values are scanned again, so that references can nest. Values of built-ins such as _ENV
		// are not.
		text = text[:i] + value + text[i+n:]
		marks = marks || strings.ContainsAny(value, "#!")
		if def != nil && strings.HasPrefix(strings.TrimLeft(value, blanks), "~") {
			break // later references may use the loop's variable
		}
		if def == nil {
			i += len(value)
		}
	}
	if expanded {
		q.depth++
	}
	if marks {
		return r.splitComment(q, text), expanded
	}
	return strings.Trim(text, blanks), expanded
}

// cameFrom records a definition that the line was expanded from, for error messages.
func (q *queued) cameFrom(pos Pos) {
	if pos.Line > 0 && len(q.chain) < 8 && !slices.Contains(q.chain, pos) {
		q.chain = append(slices.Clip(q.chain), pos)
	}
}

// splitComment returns text without the comment that an expansion put into it, and keeps that
// comment with the line.
func (r *reader) splitComment(q *queued, text string) string {
	s := decomment(text)
	if c := r.commentOf(text, s.comment, q.pos); c.text != "" {
		r.queueComment(q)
		q.comment = c
	}
	return s.text
}

// reference parses a reference at the start of s and returns its length n, which is 0 if there is
// none. The short form must be followed by a space, a comma, ) or the end.
func reference(s string) (name, args string, n int) {
	if len(s) > 1 && s[1] == '{' {
		end := strings.IndexByte(s, '}')
		if end < 0 {
			return "", "", 0
		}
		inner := s[2:end]
		k := nameEnd(inner)
		if k == 0 || k < len(inner) && strings.IndexByte(blanks, inner[k]) < 0 {
			return "", "", 0
		}
		return inner[:k], strings.TrimSpace(inner[k:]), end + 1
	}
	k := nameEnd(s[1:])
	if k == 0 || k+1 < len(s) && strings.IndexByte(" \t,)", s[k+1]) < 0 {
		return "", "", 0
	}
	return s[1 : k+1], "", k + 1
}

// builtin returns the value of a built-in reference. An unknown one is left unexpanded.
func (r *reader) builtin(name, args, verbatim string) (string, bool) {
	braced := verbatim[1] == '{'
	switch name {
	case "_PWD":
		if n := len(r.stack); n > 0 {
			return r.src.dirOf(r.stack[n-1].name), true
		}
	case "_INSTANCE":
		return r.opt.NodeID, true
	case "_HASH":
		return "#", true
	case "_BANG":
		return "!", true
	case "_ENV":
		if braced && args != "" && r.opt.Env != nil {
			return r.opt.Env(args), true
		}
	case "_RANDOM":
		bounds := []int64{0, 32767}
		for i, word := range strings.Fields(args) {
			if i < len(bounds) {
				bounds[i], _ = strconv.ParseInt(word, 10, 62) // limited so that their difference cannot overflow
			}
		}
		lo, hi := bounds[0], max(bounds[0], bounds[1])
		if !r.noChance {
			lo += r.chance.Int64N(hi - lo + 1)
		}
		return strconv.FormatInt(lo, 10), true
	}
	return "", false
}

// loop is a ~SEQ or ~LST with its remaining iterations.
type loop struct {
	word          string
	names         []string
	rows          [][]string // of ~LST
	at, step, end int64      // of ~SEQ
	hex           bool

	unread string // the values of ~LST after a syntax error, which may be passwords
}

// round defines the variables of the next iteration, and reports whether another follows.
func (l *loop) round(defs map[string]*definition) (more bool) {
	if l.step != 0 {
		value := strconv.FormatInt(l.at, 10)
		if l.hex {
			value = strconv.FormatInt(l.at, 16)
		}
		defs[l.names[0]] = constant(value)
		l.at += l.step
		return l.step > 0 && l.at <= l.end || l.step < 0 && l.at >= l.end
	}
	for i, name := range l.names {
		value := ""
		if i < len(l.rows[0]) {
			value = l.rows[0][i]
		}
		defs[name] = constant(value)
	}
	l.rows = l.rows[1:]
	return len(l.rows) > 0
}

// repeat handles a line that starts with ~SEQ(...) or ~LST(...), whose rest is read once for each
// value. The variables are ordinary definitions: referenced values see them, and they remain
// afterwards.
func (r *reader) repeat(q queued) bool {
	if !strings.HasPrefix(q.text, "~SEQ") && !strings.HasPrefix(q.text, "~LST") {
		return false
	}
	const form = "~SEQ(var, start, step, end) or ~LST(var, value, ...)"
	open, end := strings.IndexByte(q.text, '('), strings.IndexByte(q.text, ')')
	if open < 4 || end < open {
		r.problem(q.pos, Error, General, "~SEQ or ~LST without its ( )", form)
		return true
	}
	kind, inner := strings.TrimRight(q.text[1:open], blanks), q.text[open+1:end]
	l := &loop{word: q.text[:4]}
	var bad string
	switch kind {
	case "SEQ", "SEQx":
		// Its numbers may come from definitions; the rest of the line keeps its
		// references, which may be to the variable.
		if inner, _ = r.substitute(&queued{text: inner, pos: q.pos}); r.stopped {
			return true
		}
		l.hex = kind == "SEQx"
		bad = l.sequence(inner)
	case "LST":
		bad = l.list(inner)
	default:
		bad = fmt.Sprintf("~%s is none of ~SEQ, ~SEQx and ~LST", printable(kind))
	}
	if bad != "" {
		problem := Problem{Pos: q.pos, Severity: Error, Code: General, Message: bad, Hint: form}
		r.report(problem.withoutWord(l.unread))
		return true
	}
	q.text, q.loop, q.depth = strings.TrimLeft(q.text[end+1:], blanks), l, q.depth+1
	r.queue = append(r.queue, q)
	return true
}

// sequence parses "var, end", "var, start, end" and "var, start, step, end".
func (l *loop) sequence(params string) (bad string) {
	f := strings.Split(params, ",")
	if len(f) < 2 || len(f) > 4 {
		return fmt.Sprintf("~SEQ has %d parameters, not 2 to 4", len(f))
	}
	var n []int64
	for i := range f {
		f[i] = strings.TrimSpace(f[i])
		if i == 0 {
			continue
		}
		v, err := strconv.ParseInt(cmp.Or(f[i], "0"), 0, 64)
		if err != nil || v > 1<<40 || v < -1<<40 {
			return fmt.Sprintf("~SEQ: %q is not a number", f[i])
		}
		n = append(n, v)
	}
	l.names, l.at, l.step, l.end = f[:1], 1, 1, n[len(n)-1]
	if len(n) > 1 {
		l.at = n[0]
	} else if l.end < 0 {
		l.at = -1
	}
	if len(n) > 2 {
		l.step = n[1]
	} else if l.end < l.at {
		l.step = -1
	}
	switch {
	case l.step == 0 || (l.end-l.at)/l.step < 0:
		return fmt.Sprintf("~SEQ cannot go from %d to %d in steps of %d", l.at, l.end, l.step)
	case l.hex && (l.at < 0 || l.end < 0):
		return "~SEQx has no negative numbers"
	}
	return ""
}

// list parses "var, a, b" and "{v,w}, {a,b}, {c}".
func (l *loop) list(params string) (bad string) {
	for rest, more := params, true; more; {
		var row []string
		if row, rest, bad = tuple(rest); bad != "" {
			return "~LST: " + bad
		}
		more = strings.HasPrefix(rest, ",")
		switch {
		case !more && rest != "":
			l.unread = rest
			return fmt.Sprintf("~LST: found %q where a comma was expected", printable(rest))
		case l.names == nil:
			l.names = row
		case len(row) > len(l.names):
			return fmt.Sprintf("~LST has %d values for %d variables", len(row), len(l.names))
		default:
			l.rows = append(l.rows, row)
		}
		rest = strings.TrimPrefix(rest, ",")
	}
	if len(l.rows) == 0 || l.names[0] == "" {
		return "~LST needs a variable and values"
	}
	return ""
}

// tuple takes one word, or several in braces, from the start of s. A word ends
// at a blank, a comma or a closing brace.
func tuple(s string) (words []string, rest, bad string) {
	s = strings.TrimLeft(s, blanks)
	s, several := strings.CutPrefix(s, "{")
	for {
		s = strings.TrimLeft(s, blanks)
		n := strings.IndexAny(s, blanks+",}")
		if n < 0 {
			n = len(s)
		}
		words, s = append(words, s[:n]), strings.TrimLeft(s[n:], blanks)
		switch {
		case !several:
			return words, s, ""
		case strings.HasPrefix(s, "}"):
			return words, strings.TrimLeft(s[1:], blanks), ""
		case !strings.HasPrefix(s, ","):
			return nil, "", "} is missing"
		}
		s = s[1:]
	}
}
