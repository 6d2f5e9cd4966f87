package config

import (
	"fmt"
	"maps"
	"strings"
)

// stmt is a statement: a keyword with its words. For a line of a plain block,
// key is the line's first word and kw is the block's.
type stmt struct {
	kw   *Keyword
	key  Token
	args []Token
	raw  string // the whole statement as written
	ours bool
	cut  bool // an unclosed quote ended it
}

// arg returns word i after the keyword, or an empty token at the keyword's position.
func (s *stmt) arg(i int) Token {
	if i < len(s.args) {
		return s.args[i]
	}
	return Token{Pos: s.key.Pos}
}

func (s *stmt) words() []string { return each(s.args, func(t Token) string { return t.Text }) }

type frame struct {
	kw     *Keyword
	raw    string // the opening statement
	pos    Pos
	block  *Block
	number int // unique among all blocks
}

// title names the block by its statement's words.
func (f frame) title() string { return strings.Join(strings.Fields(f.raw), " ") }

// parser drives the decoder by the keyword table.
type parser struct {
	r        *reader
	d        *decoder
	table    *keywordTable
	unknowns int
	spare    []*stmt
	unwind   bool // a closing brace is missing: go back to the top level
	// extensions are the keywords that have been noted as such. A ~SEQ loop repeats its position.
	extensions map[Seen]bool

	// Input for finding where keepalived would parse differently; see structure.
	damaged bool         // there are unbalanced braces or unknown blocks
	listed  []listedLine // the lines of blocks without keywords
	skipped map[Pos]bool // blocks that were skipped
	over    []string     // the words of the last skipped block, up to maxOver
	passed  map[Pos]bool // statements inside braces that belong to no block
}

// listedLine is a line without a keyword, in a block that has such lines.
type listedLine struct {
	pos   Pos
	block *Keyword
}

// maxSuggestions limits the search for misspelled keywords. A file with more unknown words is
// probably not a configuration.
const maxSuggestions = 200

func (p *parser) parse() {
	for {
		p.unwind = false
		pc, ok := p.r.next()
		if !ok {
			return
		}
		switch pc.kind {
		case pieceOpen:
			p.strayOpen(pc.pos)
		case pieceClose:
			p.damaged = true
			p.d.problemAt(pc.pos, Error, General, "}", "closes nothing", "remove it, or look for a block that ended too early")
		case pieceWords:
			p.statement("root", p.table.section["root"][pc.toks[0].Text], pc)
		}
	}
}

// body reads a block's statements up to its closing brace. The opening brace has been consumed.
func (p *parser) body(section string, brace Pos) {
	words := p.table.section[section]
	for !p.unwind {
		ahead, ok := p.r.peek()
		if !ok {
			p.unclosed(brace)
			return
		}
		switch ahead.kind {
		case pieceOpen:
			p.strayOpen(ahead.pos)
			p.r.take()
		case pieceClose:
			p.d.closed = ahead.pos
			p.r.take()
			return
		case pieceWords:
			kw := words[ahead.toks[0].Text]
			if kw == nil && p.lostBrace(brace) {
				return
			}
			p.statement(section, kw, p.r.take())
		}
	}
}

func (p *parser) strayOpen(brace Pos) {
	p.damaged = true
	p.d.problemAt(brace, Error, General, "{", "does not follow a block keyword, it is ignored", "remove it, and its } if it has one")
}

// lostBrace detects a top-level block inside another block, whose closing brace must be missing. It
// reports where the outer block was opened and returns the parser to the top level, so that the
// rest is still read. The caller has checked that the next word is not a keyword of the outer
// block.
func (p *parser) lostBrace(brace Pos) bool {
	lost := p.blockAhead("root", brace)
	p.unwind = p.unwind || lost
	return lost
}

// blockAhead detects a block of the given section in a place where it cannot be, which means that a
// closing brace is missing.
func (p *parser) blockAhead(section string, brace Pos) bool {
	pc, ok := p.r.peek()
	if !ok || pc.kind != pieceWords {
		return false
	}
	word := pc.toks[0]
	if word.Text != "" && word.Text[0] <= '9' {
		return false // an address, as in most lists; no keyword starts like that
	}
	kw := p.table.section[section][word.Text]
	if kw == nil || !kw.block() {
		return false
	}
	if open, ok := p.r.second(); !ok || open.kind != pieceOpen {
		return false
	}
	p.missing(word, brace)
	return true
}

func (p *parser) missing(before Token, brace Pos) {
	p.damaged = true
	if p.d.lost.Line == 0 {
		p.d.lost = before.Pos
	}
	p.d.closed = before.Pos
	p.d.problemAt(before.Pos, Error, General, "", "} is missing before "+before.Text, p.opened(brace))
}

func (p *parser) opened(brace Pos) string {
	title := "a block"
	if f := p.d.top(); f != nil {
		title = titleLabel(f.title())
	}
	return title + " was opened at " + brace.String()
}

// unclosed reports only the innermost block, whose missing brace explains the outer ones.
func (p *parser) unclosed(brace Pos) {
	if p.d.unclosed || p.r.tooDeep {
		return
	}
	p.d.unclosed, p.damaged = true, true
	p.d.closed = p.r.last
	p.d.problemAt(p.r.last, Error, General, "", "} is missing at the end of the file", p.opened(brace))
}

// maxOver limits how many words of a skipped block are kept.
const maxOver = 1 << 16

// skipBlock skips a block whose opening brace has been consumed.
func (p *parser) skipBlock(brace Pos) {
	p.over = nil
	for depth := 1; depth > 0; {
		if p.lostBrace(brace) {
			return
		}
		pc, ok := p.r.next()
		if !ok {
			p.unclosed(brace)
			return
		}
		switch pc.kind {
		case pieceOpen:
			depth++
		case pieceClose:
			depth--
		case pieceWords:
			for _, t := range pc.toks {
				if len(p.over) < maxOver {
					p.over = append(p.over, t.Text)
				}
			}
			if p.damaged {
				p.passed[pc.pos] = true
			}
		}
	}
}

// skipIfBlock skips a block that follows a statement, and reports whether there was one.
func (p *parser) skipIfBlock() bool {
	if pc, ok := p.r.peek(); ok && pc.kind == pieceOpen {
		brace := pc.pos
		p.r.next()
		p.skipBlock(brace)
		return true
	}
	return false
}

// statement handles one statement. kw is its keyword in this section, or nil if that is unknown.
func (p *parser) statement(section string, kw *Keyword, pc piece) {
	d := p.d
	// Each open block has one statement in use. Finished ones are reused.
	if len(p.spare) == 0 {
		p.spare = append(p.spare, new(stmt))
	}
	s := p.spare[len(p.spare)-1]
	p.spare = p.spare[:len(p.spare)-1]
	*s = stmt{key: pc.toks[0], args: pc.toks[1:], raw: pc.raw, ours: pc.ours, cut: pc.cut}
	defer func() { p.spare = append(p.spare, s) }()
	if kw == nil || s.ours && !kw.Ours {
		p.unknown(section, s)
		return
	}
	s.kw = kw
	// In mesh.conf every keyword is an extension.
	if use := (Seen{kw.Name, s.key.Pos}); kw.Ours && !s.ours && !p.r.mesh && !p.extensions[use] {
		if p.extensions == nil {
			p.extensions = map[Seen]bool{}
		}
		p.extensions[use] = true
		d.reportHere(Problem{
			Pos: s.key.Pos, Severity: Note, Code: OursOnly, Kind: KindExtension, Keyword: kw.Name,
			Message: "is a keepmesh extension", Hint: "if keepalived also reads this file, start the line with #keepmesh:",
		})
	}
	if f := d.top(); f != nil && f.block != nil && kw.recorded && !f.block.Has(kw.Name) {
		if f.block.Seen == nil {
			f.block.Seen = make([]Seen, 0, 8)
		}
		f.block.Seen = append(f.block.Seen, Seen{kw.Name, s.key.Pos})
	}
	switch { // notes from the keyword table
	case kw.Instead != "":
		d.problemAt(s.key.Pos, Note, OursOnly, kw.Name, "has no effect: "+kw.Instead, "")
	case kw.Since != "":
		d.problemAt(s.key.Pos, Note, OursOnly, kw.Name, "needs keepalived "+kw.Since+" on peers that run it", "")
	}
	if !d.permits(s) || d.repeated(s) {
		p.skipIfBlock()
		return
	}
	if !kw.block() {
		if kw.set != nil {
			d.readWith(kw.set, s)
		}
		if pc, ok := p.r.peek(); ok && pc.kind == pieceOpen {
			p.damaged = true
			hint := "the block is skipped"
			if p.placeholder(s) {
				hint = "if this is a template placeholder, fill it in first"
			}
			d.fail(s, "takes no { }", hint)
			p.skipIfBlock()
		}
		return
	}
	p.block(s)
}

// placeholder reports whether the next brace belongs to ${NAME}, {{ NAME }} or {% ... %}.
func (p *parser) placeholder(s *stmt) bool {
	if strings.HasSuffix(s.raw, "$") {
		return true
	}
	in, ok := p.r.second()
	return ok && (in.kind == pieceOpen || in.kind == pieceWords && strings.HasPrefix(in.toks[0].Text, "%"))
}

func (p *parser) block(s *stmt) {
	d, kw := p.d, s.kw
	d.blocks++
	d.stack = append(d.stack, frame{kw: kw, raw: s.raw, pos: s.key.Pos, number: d.blocks})
	defer func() { d.stack = d.stack[:len(d.stack)-1] }()
	d.skip, d.opened, d.lineCount = false, nil, 0
	d.closed = s.key.Pos
	if kw.set != nil {
		d.readWith(kw.set, s)
	}
	skip := d.skip
	if d.skip = false; skip {
		p.skipped[s.key.Pos] = true
	}
	if kw.lines != nil && len(s.args) > 0 && kw.Name != "virtual_server_group" {
		d.problemAt(s.key.Pos, lossy, d.code(s), kw.Name, fmt.Sprintf("%q after the keyword is ignored", printable(s.args[0].Text)), "put it on a line of its own between { and }")
	}
	d.top().block = d.opened
	pc, ok := p.r.peek()
	if !ok || pc.kind != pieceOpen {
		p.damaged = true
		code := General
		if !ok {
			code = OursOnly // keepalived treats the end of the file as an empty block
		}
		d.reportHere(Problem{
			Pos: s.key.Pos, Severity: Error, Code: code, Kind: KindMissingBrace, Keyword: s.kw.Name,
			Message: "{ is missing", Hint: "the block must follow, on this line or the next",
		})
		d.unread(kw.Name, s.key.Pos)
		if skip {
			return // the following lines have no object to belong to
		}
		if !ok || pc.kind != pieceWords || p.table.section[kw.sub][pc.toks[0].Text] == nil {
			if kw.done != nil {
				kw.done(d)
			}
			return
		}
		p.body(kw.sub, s.key.Pos)
	} else {
		brace := pc.pos
		p.r.next()
		switch {
		case skip:
			words := s.words() // copy them before the arena is reused
			p.skipBlock(brace)
			d.passedOver(s.key.Pos, append(words, p.over...))
			return
		case kw.lines != nil:
			p.plainLines(s, brace)
		default:
			p.body(kw.sub, brace)
		}
	}
	if b := d.top().block; b != nil && kw.set != nil && b.Pos == s.key.Pos {
		b.End = d.closed
	}
	if !skip && kw.done != nil {
		kw.done(d)
	}
}

// plainLines hands the lines of a block without keywords to its decoder.
func (p *parser) plainLines(s *stmt, brace Pos) {
	for {
		if p.lostBrace(brace) || p.blockAhead(s.kw.Section, brace) { // the list lacks its brace
			return
		}
		pc, ok := p.r.next()
		if !ok {
			p.unclosed(brace)
			return
		}
		switch pc.kind {
		case pieceOpen:
			p.damaged = true
			p.d.problemAt(pc.pos, Error, General, s.kw.Name, "{ inside a list", "skipped with its block")
			p.skipBlock(pc.pos)
			p.d.unread(s.kw.Name, pc.pos)
		case pieceClose:
			p.d.closed = pc.pos
			return
		case pieceWords:
			if pc.ours {
				p.d.problemAt(pc.pos, lossy, OursOnly, pc.toks[0].Text, "#keepmesh: inside a list is ignored", "put it outside "+s.kw.Name)
				continue
			}
			p.d.lineCount++
			p.listed = append(p.listed, listedLine{pc.pos, s.kw})
			p.d.readWith(s.kw.lines, &stmt{kw: s.kw, key: pc.toks[0], args: pc.toks[1:], raw: pc.raw})
		}
	}
}

func (p *parser) unknown(section string, s *stmt) {
	code := General
	if s.ours {
		code = OursOnly
	}
	problem := Problem{Pos: s.key.Pos, Severity: Error, Code: code, Kind: KindUnknownKeyword}
	if pc, ok := p.r.peek(); ok && pc.kind == pieceOpen {
		problem.skipsBlock = true
		p.damaged = true
	}
	hint := ""
	if p.unknowns++; p.unknowns <= maxSuggestions {
		hint = p.table.suggest(section, s.key.Text)
	}
	if s.ours && hint == "" {
		hint = "not a keyword of keepmesh here"
	}
	if len(s.key.Text) > 64 {
		s.key.Text = s.key.Text[:64] + "..."
	}
	problem.Keyword, problem.Hint = printable(s.key.Text), hint
	problem.Message = "unknown keyword" + problem.ignoredPart()
	isPlainLine := !problem.skipsBlock && !p.r.mesh
	if advice, isHarmless := harmlessKeyword(section, s.key.Text); isHarmless && isPlainLine {
		problem.Severity, problem.Hint = Warning, advice
	}
	p.d.reportHere(problem)
	meant, words := "", s.words()
	if hint != "" {
		meant = Closest(s.key.Text, maps.Keys(p.table.section[section]))
	}
	if p.skipIfBlock() {
		p.d.passedOver(s.key.Pos, append(words, p.over...))
		p.d.unread(meant, s.key.Pos)
	}
}
