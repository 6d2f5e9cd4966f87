package config

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
)

// openFile is a file being read; next is the offset of the unread text.
type openFile struct {
	name string
	text string
	next int
	line int32
	from []Pos // include sites, innermost first; its length is the nesting depth

	parent *openFile // the file that includes this one; nil for the main file
}

func (f *openFile) dir() string { return path.Dir(f.name) }

// queued is a line that expansion produced and that is still to be read.
type queued struct {
	text    string
	comment comment // the line's "#keepmesh:" comment
	ours    bool    // text is the statement of such a comment
	loop    *loop   // the loop that repeats this line, if any
	pos     Pos
	chain   []Pos
	depth   int
}

// reader turns a source into pieces. It reports lexical problems, and leaves the meaning of the
// words to the parser.
type reader struct {
	src      Source
	opt      *Options
	report   func(Problem)
	stack    []*openFile // files with unread text, the next one last; all matches of a pattern wait here
	current  *openFile   // the file of the line that is being expanded
	queue    []queued    // lines to be read next, the last one first
	defs     map[string]*definition
	bundle   Bundle
	order    map[string]int   // file name to order of first reading
	includes map[string][]Pos // file name to its include sites
	chains   map[Pos][]Pos    // (file, line) to expansion sites, Col 0
	opened   int
	total    int
	expanded int
	stopped  bool
	braces   int  // the open ones among the pieces that were taken
	tooDeep  bool // they have exceeded maxBraces
	mesh     bool // reads a mesh.conf
	pieces   []piece
	at       int
	arena    []Token  // the words of pieces; reused once all pieces are taken
	last     Pos      // of the line last read
	ids      []string // the IDs in @id lines
	named    bool     // NodeID is among them
	counted  bool     // an @id line has applied to this node
	firstID  Pos
	short    shortID
	checks   string // what a plain include requires, according to include_check
	noChance bool   // ${_RANDOM} returns its minimum
	saidEnv  bool   // the note about ${_ENV} has been given

	openQuote int32 // the line whose unclosed quote has been reported
	chance    *rand.Rand
}

func newReader(src Source, opt *Options, report func(Problem)) *reader {
	return &reader{
		src: src, opt: opt, report: report,
		defs:     map[string]*definition{},
		chance:   rand.New(rand.NewPCG(rand.Uint64(), rand.Uint64())),
		order:    map[string]int{},
		includes: map[string][]Pos{},
		chains:   map[Pos][]Pos{},
	}
}

// open starts reading a file. It returns an error and not a problem, because only the caller knows
// how severe an unreadable file is.
func (r *reader) open(name string, from []Pos) error {
	if err := r.admit(name, from); err != nil {
		return err
	}
	r.opened++
	text, err := r.src.Read(name)
	if err != nil {
		return err
	}
	if err := CheckByteOrderMark(name, text); err != nil {
		return err
	}
	text = r.plain(name, text)
	if r.total += len(text); r.total > maxTotalSize {
		return &limitError{fmt.Sprintf("all files together have more than %d bytes", maxTotalSize), ""}
	}
	if i := loneReturn(text); i >= 0 {
		at := Pos{File: name, Line: int32(strings.Count(text[:i], "\n")) + 1, Col: 1}
		r.problem(at, lossy, OursOnly, "a carriage return does not end a line, so the next line is joined to this one", "save the file with line feeds")
	}
	f := &openFile{name: name, text: text, from: from, parent: r.current}
	if _, seen := r.order[name]; !seen {
		r.order[name] = len(r.order)
		if len(from) > 0 {
			r.includes[name] = from
		}
		r.bundle.Files = append(r.bundle.Files, BundleFile{Path: name, Text: f.text})
	}
	r.stack = append(r.stack, f)
	return nil
}

// loneReturn returns the offset of the first carriage return if it is inside a line, as in files
// with CR line endings.
func loneReturn(text string) int {
	i := strings.IndexByte(text, '\r')
	if i < 0 {
		return -1
	}
	if rest := strings.TrimLeft(text[i:], "\r"); rest == "" || rest[0] == '\n' {
		return -1
	}
	return i
}

// peek returns the next piece without consuming it, or false at the end.
func (r *reader) peek() (*piece, bool) {
	for r.at >= len(r.pieces) {
		r.pieces, r.at, r.arena = r.pieces[:0], 0, r.arena[:0]
		if !r.readLine() {
			return nil, false
		}
	}
	return &r.pieces[r.at], true
}

// second returns the piece after the next one, without consuming either.
func (r *reader) second() (*piece, bool) {
	if _, ok := r.peek(); !ok {
		return nil, false
	}
	for r.at+1 >= len(r.pieces) {
		// Lines are appended behind the next piece, which stays valid.
		first := r.pieces[r.at]
		r.pieces, r.at = append(r.pieces[:0], first), 0
		if !r.readLine() {
			return nil, false
		}
	}
	return &r.pieces[r.at+1], true
}

// next consumes the next piece, or returns false at the end.
func (r *reader) next() (piece, bool) {
	if _, ok := r.peek(); !ok {
		return piece{}, false
	}
	return r.take(), true
}

// take consumes the piece that peek or second has returned.
func (r *reader) take() piece {
	pc := r.pieces[r.at]
	r.at++
	switch pc.kind {
	case pieceOpen:
		r.enterBlock(pc.pos)
	case pieceClose:
		r.braces = max(r.braces-1, 0)
	case pieceWords:
	}
	return pc
}

// enterBlock counts an opening brace, and ends the reading if too many are open.
func (r *reader) enterBlock(brace Pos) {
	r.braces++
	if r.braces <= maxBraces {
		return
	}
	r.report(Problem{
		Pos: brace, Severity: Error, Code: Fatal, Kind: KindTooDeep,
		Message: errTooDeep.Error(), Hint: "look for missing closing braces; nothing after this line was read",
	})
	r.stopped, r.tooDeep = true, true
	r.queue, r.pieces = nil, r.pieces[:r.at]
}

var errTooDeep = fmt.Errorf("braces are nested more than %d deep", maxBraces)

// physical returns one line of the innermost file, without its line ending. As in keepalived, a NUL
// byte also ends it (read_line in lib/parser.c).
func (r *reader) physical() (text string, pos Pos, ok bool) {
	for len(r.stack) > 0 {
		f := r.stack[len(r.stack)-1]
		if f.next >= len(f.text) {
			r.stack = r.stack[:len(r.stack)-1]
			continue
		}
		rest := f.text[f.next:]
		n := strings.IndexByte(rest, '\n')
		if n < 0 {
			n = len(rest)
			f.next = len(f.text)
		} else {
			f.next += n + 1
		}
		f.line++
		r.current = f
		line, _, _ := strings.Cut(rest[:n], "\x00")
		line = strings.TrimRight(line, "\r")
		if r.opt.Detach {
			line = strings.Clone(line)
		}
		return line, Pos{File: f.name, Line: f.line, Col: 1}, true
	}
	return "", Pos{}, false
}

// readLine processes one line into r.pieces, which may stay empty; false at the end of everything.
func (r *reader) readLine() bool {
	if r.stopped {
		return false
	}
	if len(r.queue) > 0 {
		q := r.queue[len(r.queue)-1]
		r.queue = r.queue[:len(r.queue)-1]
		r.last = q.pos
		r.expandLine(q)
		return true
	}
	if r.ordinary() {
		return true
	}
	text, pos, ok := r.physical()
	if !ok {
		return false
	}
	r.last = pos
	if len(text) > maxLine {
		r.problem(pos, Error, General, fmt.Sprintf("line of %d bytes ignored", len(text)),
			fmt.Sprintf("at most %d bytes", maxLine))
		return true
	}
	s := decomment(text)
	ours := r.commentOf(text, s.comment, pos)
	if s.escaped {
		r.problem(Pos{pos.File, pos.Line, int32(len(text)-len(s.comment)) + 1}, Warning, OursOnly, "a comment starts here, even after a \\", `put the word into double quotes`)
	}
	if s.text == "" && ours.text == "" {
		return true
	}
	pos.Col = int32(s.indent) + 1
	if !plainASCII(s.text) {
		r.reportLookalikes(s.text, pos)
	}
	r.openQuote = 0
	if s.openQuote {
		r.openQuote = pos.Line
		r.problem(pos, Error, General, "quote is not closed", `a " starts a word that ends with the next "`)
	}
	r.expandLine(queued{text: s.text, comment: ours, pos: pos})
	return true
}

// ordinary is the single-pass fast path of readLine, for lines with only words, spaces and braces.
// It returns false, without consuming anything, for any other line.
func (r *reader) ordinary() bool {
	if len(r.stack) == 0 || r.opt.Detach {
		return false
	}
	f := r.stack[len(r.stack)-1]
	text, line := f.text, f.line+1
	pieces, words := len(r.pieces), len(r.arena)
	begin, first := -1, 0 // start of the current statement, in the text and in the arena
	end := 0              // end of its last word
	flush := func() {
		if begin >= 0 {
			toks := r.arena[first:len(r.arena):len(r.arena)]
			r.pieces = append(r.pieces, piece{kind: pieceWords, toks: toks, raw: text[begin:end], pos: toks[0].Pos})
			begin = -1
		}
	}
	at := func(i int) Pos { return Pos{f.name, line, int32(i-f.next) + 1} }
	i := f.next
	for i < len(text) && i-f.next <= maxLine {
		switch c := text[i]; c {
		case '\n':
			flush()
			f.next, f.line, r.last = i+1, line, Pos{f.name, line, 1}
			return true
		case ' ', '\t':
			i++
		case '{', '}':
			flush()
			kind := pieceOpen
			if c == '}' {
				kind = pieceClose
			}
			r.pieces = append(r.pieces, piece{kind: kind, pos: at(i)})
			i++
		default:
			start := i
			for i < len(text) && byteClass[text[i]]&ordinary != 0 {
				i++
			}
			word := text[start:i]
			if begin < 0 {
				if strings.HasPrefix(word, "include") {
					word = ""
				}
				begin, first = start, len(r.arena)
			}
			if word == "" { // a special byte, or text that needs the slow path
				r.pieces, r.arena = r.pieces[:pieces], r.arena[:words]
				return false
			}
			r.arena = append(r.arena, Token{Text: word, Pos: at(start)})
			end = i
		}
	}
	r.pieces, r.arena = r.pieces[:pieces], r.arena[:words]
	return false // too long, or the last line without a line ending
}

// maxIDs limits for how many nodes a configuration is parsed.
const maxIDs = 16

// filterID applies "@id" and "@^id" at the start of a line. pos moves past it.
func (r *reader) filterID(line string, pos *Pos) (string, bool) {
	id, inverse := strings.CutPrefix(line[1:], "^")
	n := strings.IndexAny(id, blanks)
	rest := ""
	if n >= 0 {
		rest = strings.TrimLeft(id[n:], blanks)
		id = id[:n]
	}
	if id == "" {
		r.problem(*pos, lossy, OursOnly, "@ has no id, the line is ignored", "@ID or @^ID directly before the line")
	}
	r.named = r.named || id == r.opt.NodeID
	if r.short.id == "" && IsShort(id, r.opt.NodeID) {
		r.short = shortID{id, *pos}
	}
	if len(r.ids) == 0 {
		r.firstID = *pos
	}
	if len(r.ids) < maxIDs && !slices.Contains(r.ids, id) {
		r.ids = append(r.ids, id)
	}
	if (id == r.opt.NodeID) == inverse {
		return "", false
	}
	r.counted = true
	pos.Col += int32(len(line) - len(rest))
	return rest, true
}

// emit splits a finished line into pieces. exact tells that no expansion
// changed the text, so that columns are those of the file.
func (r *reader) emit(q queued) {
	pos, exact := q.pos, q.depth == 0
	at := func(i int) Pos { return Pos{pos.File, pos.Line, pos.Col + int32(i)} }
	if !exact {
		at = func(int) Pos { return pos }
	}
	var rest int
	var unmatched bool
	first := len(r.pieces)
	r.pieces, rest, unmatched = splitPieces(q.text, at, r.pieces, &r.arena)
	for i := first; i < len(r.pieces); i++ {
		r.pieces[i].ours = q.ours
	}
	if rest == 0 {
		r.queueComment(&q)
	} else if r.spend(expandedLine, pos, "the line") {
		q.text, q.pos = q.text[rest:], at(rest)
		r.queue = append(r.queue, q)
	}
	if unmatched && r.openQuote != pos.Line {
		r.problem(pos, Error, General, "quote is not closed", `a " starts a word that ends with the next ", even after a \`)
	}
}

func (r *reader) problem(pos Pos, sev Severity, code Code, message, hint string) {
	r.report(Problem{Pos: pos, Severity: sev, Code: code, Message: message, Hint: hint})
}
