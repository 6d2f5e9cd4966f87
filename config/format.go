package config

import (
	"errors"
	"slices"
	"strings"
)

// errFormat means that formatting would have changed the meaning.
var errFormat = errors.New("this file cannot be formatted without changing its meaning")

const indentUnit = "    "

// Format reformats a configuration with one statement per line, four spaces per level, opening
// braces at the end of the statement, and single blank lines, including one between top-level
// blocks. Comments stay in place. A line that expansion or a condition can affect (with $, ~ or a
// backslash, @id lines, includes and definitions) is not split.
//
// The result is verified to have the same meaning, and formatting is idempotent. Included files are
// not changed.
func Format(text string) (string, error) {
	f := &formatter{}
	for line := range strings.Lines(strings.TrimPrefix(text, "\ufeff")) {
		line = strings.TrimRight(line, "\r\n")
		f.physical(line)
		if f.deepest > maxBraces {
			return text, errTooDeep
		}
		if last := len(f.out) - 1; endsInBackslash(line) {
			f.out[last].goesOn = true
		}
	}
	out := f.result()
	for _, id := range idsOf(text) {
		if !sameWords(text, out, id) {
			return text, errFormat
		}
	}
	return out, nil
}

type formatted struct {
	depth   int
	text    string
	comment string
	join    bool // an opening brace may follow on this line
	goesOn  bool // its last backslash joins the next line
}

type formatter struct {
	out        []formatted
	depth      int
	deepest    int  // the greatest depth of a line
	blank      bool // an empty line came before
	ended      bool // a block of the top level ended
	definition bool // the next line continues a definition
	idLine     bool // the last line was an @id line that opened a block
}

func (f *formatter) emit(depth int, text string) *formatted {
	closing := strings.HasPrefix(text, "}")
	if n := len(f.out); n > 0 && !closing && (f.ended || f.blank) && !strings.HasSuffix(f.out[n-1].text, "{") {
		f.out = append(f.out, formatted{})
	}
	f.blank, f.ended = false, closing && depth == 0
	f.deepest = max(f.deepest, depth)
	f.out = append(f.out, formatted{depth: max(depth, 0), text: text})
	return &f.out[len(f.out)-1]
}

func (f *formatter) physical(line string) {
	if f.definition {
		body := decomment(line).text
		f.definition = strings.HasSuffix(body, `\`)
		f.out = append(f.out, formatted{depth: f.depth + 1, text: strings.Trim(line, blanks)})
		return
	}
	s := decomment(line)
	body := trimRight(strings.TrimSuffix(line[s.indent:], s.comment))
	if s.escaped {
		body = s.text // without the backslash that does not help
	}
	switch {
	case body == "" && s.comment == "":
		f.blank = true
	case body == "":
		f.emit(f.depth, trimRight(s.comment))
		f.idLine = false
	case s.openQuote || len(line) > maxLine || body[0] == '@' || strings.ContainsAny(body, `$~\`) || includeLine(body):
		f.whole(line, body, s.comment)
	default:
		f.pieces(body, trimRight(s.comment))
	}
}

func includeLine(body string) bool {
	word, _, _ := strings.Cut(strings.ReplaceAll(body, "\t", " "), " ")
	kind, ok := strings.CutPrefix(word, "include")
	return ok && strings.Trim(kind, "rmwba") == ""
}

// whole re-indents a line without splitting it.
func (f *formatter) whole(line, body, comment string) {
	opens, closes, lead := braces(body)
	depth := f.depth - lead
	text := strings.Trim(line, blanks)
	if comment != "" && definedName(body) == 0 {
		text = body
	}
	e := f.emit(depth, text)
	if text == body {
		e.comment = trimRight(comment)
	}
	if definedName(body) > 0 {
		f.definition = strings.HasSuffix(decomment(line).text, `\`)
		return
	}
	// Several @id lines in a row are alternatives: one of them opens the block.
	conditional := body[0] == '@' && opens > closes
	if !conditional || !f.idLine {
		f.depth = max(0, f.depth+opens-closes)
	}
	f.idLine = conditional
}

// braces counts the braces outside quotes and references. lead is the number of closing braces at
// the start of the line.
func braces(body string) (opens, closes, lead int) {
	quote, leading := false, true
	for i := 0; i < len(body); i++ {
		switch c := body[i]; {
		case c == '\\':
			i++
		case c == '"':
			quote = !quote
		case quote:
		case c == '$' && i+1 < len(body) && body[i+1] == '{':
			if n := strings.IndexByte(body[i:], '}'); n > 0 {
				i += n
			}
		case c == '{':
			opens++
		case c == '}':
			closes++
			if leading {
				lead++
			}
			continue
		case isBlank(c):
			continue
		}
		leading = false
	}
	return opens, closes, lead
}

// pieces lays out the statements and braces of an ordinary line.
func (f *formatter) pieces(body, comment string) {
	f.idLine = false
	var arena []Token
	list, rest, _ := splitPieces(body, func(int) Pos { return Pos{} }, nil, &arena)
	for n, p := range list {
		switch p.kind {
		case pieceWords:
			f.emit(f.depth, singleBlanks(p.raw)).join = true
		case pieceOpen:
			if last := len(f.out) - 1; last >= 0 && f.out[last].join && f.out[last].comment == "" && (n > 0 || !f.blank) {
				f.out[last].text += " {"
				f.out[last].join = false
			} else {
				f.emit(f.depth, "{")
			}
			f.depth++
		case pieceClose:
			f.depth = max(0, f.depth-1)
			f.emit(f.depth, "}")
		}
	}
	if _, ours := ourComment(comment); ours && rest > 0 {
		f.physical(body[rest:] + " " + comment) // an @id or a loop in the rest applies to it
		return
	}
	if last := len(f.out) - 1; comment != "" {
		f.out[last].comment = comment
	}
	if rest > 0 {
		f.physical(body[rest:])
	}
}

// singleBlanks makes every run of blanks outside quotes one.
func singleBlanks(s string) string {
	out := make([]byte, 0, len(s))
	quote := false
	for i := 0; i < len(s); i++ {
		c := s[i]
		if c == '"' {
			quote = !quote
		}
		if !quote && isBlank(c) {
			if len(out) > 0 && !isBlank(s[i-1]) {
				out = append(out, ' ')
			}
			continue
		}
		out = append(out, c)
	}
	return string(out)
}

func (f *formatter) result() string {
	var b strings.Builder
	for _, l := range f.out {
		if l.text != "" {
			b.WriteString(strings.Repeat(indentUnit, l.depth) + l.text)
		}
		if l.comment != "" {
			b.WriteString(" " + l.comment)
		}
		if !l.goesOn && endsInBackslash(l.text+l.comment) {
			b.WriteByte(' ') // the blank that followed the backslash
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// idsOf returns an unused ID, and the IDs that the file's @id lines may name. Those at the start of
// a line come first, then those after any other @, which expansion may move to the start of a line.
func idsOf(text string) []string {
	ids, others := []string{"-"}, []string{}
	for i := range len(text) {
		if text[i] != '@' {
			continue
		}
		list := &others
		if before := strings.TrimRight(text[:i], blanks); before == "" || strings.IndexByte("\n{}", before[len(before)-1]) >= 0 {
			list = &ids
		}
		if len(*list) == maxFormatIDs {
			continue
		}
		id := strings.TrimPrefix(text[i+1:], "^")
		if n := strings.IndexAny(id, blanks+"\n"); n >= 0 {
			id = id[:n]
		}
		if !slices.Contains(*list, id) {
			*list = append(*list, id)
		}
	}
	ids = append(ids, others...)
	return ids[:min(len(ids), maxFormatIDs)]
}

// maxFormatIDs limits for how many IDs the result is verified.
const maxFormatIDs = 32

// sameWords reports whether a node reads the same tokens from both texts.
func sameWords(a, b, id string) bool {
	opt := &Options{NodeID: id, Env: func(name string) string { return name }}
	readers := make([]*reader, 2)
	for i, text := range []string{a, b} {
		readers[i] = newReader(Bundle{Files: []BundleFile{{"text", text}}}, opt, func(Problem) {})
		readers[i].noChance = true
		if readers[i].open("text", nil) != nil {
			return false
		}
	}
	for {
		p, ok := readers[0].next()
		q, more := readers[1].next()
		if ok != more || !ok {
			return ok == more
		}
		if p.kind != q.kind || p.ours != q.ours || p.cut != q.cut || len(p.toks) != len(q.toks) {
			return false
		}
		for i := range p.toks {
			if p.toks[i].Text != q.toks[i].Text || p.toks[i].Quoted != q.toks[i].Quoted {
				return false
			}
		}
	}
}
