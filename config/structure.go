package config

import (
	"cmp"
	"slices"
	"strings"
)

// structure matches braces as keepalived 2.2.7 does, which recovers from errors less often than
// this parser. keepalived does not skip the block of an unknown keyword, so that block's end closes
// the enclosing one, and after a missing brace it continues in the wrong section. Lines that it
// would misread are reported as consequences of the error, so that the operator does not expect a
// keepalived peer to apply them.
//
// The file is scanned once for each of keepalived's processes, because each skips the blocks of the
// others without looking inside.
type structure struct {
	r       *reader
	table   *keywordTable
	process string
	p       *parser          // the parser's result for the same file
	listed  map[Pos]*Keyword // the block of each line that has no keyword
	report  func(pos Pos, word string)
	stop    func(pos Pos, word string) // called where keepalived would exit

	depth int // braces that are open
	level int // blocks that are open
	skip  int // braces to be closed before reading goes on; -1: one is expected
}

// owners maps each top-level block to the keepalived process that reads it. The default is the vrrp
// process.
var owners = map[string]string{
	"global_defs": "parent", "virtual_server": "checker", "virtual_server_group": "checker", "SSL": "checker", "bfd_instance": "bfd",
}

func (p *parser) followStructure(src Source, opt *Options) {
	told := map[Pos]bool{}
	listed := make(map[Pos]*Keyword, len(p.listed))
	for _, l := range p.listed {
		listed[l.pos] = l.block
	}
	for _, process := range []string{"none", "parent", "vrrp", "checker", "bfd"} {
		k := &structure{table: p.table, process: process, p: p, listed: listed}
		k.r = newReader(src, opt, func(Problem) {})
		k.r.noChance = true
		k.report = func(pos Pos, word string) {
			line := Pos{File: pos.File, Line: pos.Line}
			if len(word) > 64 {
				word = word[:64] + "..."
			}
			if !told[line] {
				told[line] = true
				p.d.out(Problem{Pos: pos, Severity: divergent, Code: General, Keyword: printable(word), Follows: true,
					Message: "is out of place for keepalived 2.2.7", Hint: "fix the braces or the unknown block before it"})
			}
		}
		k.stop = func(pos Pos, word string) {
			if !p.d.ended {
				p.d.ended = true
				p.d.report(pos, Error, MissingArgument, "", word, "is read as a keyword without a value, which makes keepalived exit", "if this is a template placeholder, fill it in first")
			}
		}
		if k.r.open(src.Main(), nil) == nil {
			k.stream("root", false)
		}
	}
}

// next takes a piece and counts its brace.
func (k *structure) next() (piece, bool) {
	for {
		pc, ok := k.r.next()
		switch {
		case !ok:
			return pc, false
		case pc.ours:
			continue
		case pc.kind == pieceOpen:
			k.depth++
		case pc.kind == pieceClose && k.depth > 0:
			k.depth--
		case pc.kind == pieceClose:
			k.report(pc.pos, "}")
		}
		return pc, true
	}
}

func (pc *piece) word() string {
	if pc.kind == pieceWords {
		return pc.toks[0].Text
	}
	return [...]string{pieceOpen: "{", pieceClose: "}"}[pc.kind]
}

// stream reads the statements of a section up to its closing brace.
func (k *structure) stream(section string, needOpen bool) {
	for {
		pc, ok := k.next()
		if !ok {
			return
		}
		if k.skip == -1 {
			k.skip = 0
			if pc.kind == pieceOpen {
				k.skip, needOpen = 1, false
				continue
			}
		}
		if k.skip > 0 {
			if k.skipped(pc) && k.level > 0 {
				return
			}
			continue
		}
		switch {
		case needOpen && pc.kind == pieceOpen:
			needOpen = false
			continue
		case needOpen, pc.kind == pieceOpen:
			k.report(pc.pos, pc.word())
			if needOpen = false; pc.kind == pieceOpen {
				continue
			}
		}
		if pc.kind == pieceClose {
			if k.level > 0 {
				return
			}
			k.report(pc.pos, "}")
			continue
		}
		k.statement(section, &pc)
	}
}

// skipped counts a brace of a skipped block; true at its end.
func (k *structure) skipped(pc piece) bool {
	k.skip += [...]int{pieceOpen: 1, pieceClose: -1}[pc.kind]
	return k.skip == 0
}

func (k *structure) statement(section string, pc *piece) {
	word := pc.toks[0].Text
	kw := k.table.section[section][word]
	switch {
	case kw == nil || kw.Ours || kw.word:
		k.report(pc.pos, word)
	case !kw.block():
		if len(pc.toks) == 1 && k.p.passed[pc.pos] && kw.needsValue() {
			k.stop(pc.pos, word)
		}
	case section == "root" && !k.active(word):
		k.skip = -1
	case kw.lines != nil:
		if k.p.skipped[pc.pos] {
			k.skip = -1
			return
		}
		k.list(kw)
	default:
		if k.p.skipped[pc.pos] {
			k.skip = -1
		}
		k.level++
		k.stream(kw.sub, true)
		k.level--
	}
}

func (k *structure) active(word string) bool {
	owner := cmp.Or(owners[word], "vrrp")
	return owner == k.process || word == "bfd_instance" && k.process != "none" && k.process != "parent" || word == "track_file" && k.process == "checker"
}

// list reads the lines of a block without keywords. keepalived accepts any line there, and needs no
// opening brace.
func (k *structure) list(kw *Keyword) {
	needOpen := true
	for {
		pc, ok := k.next()
		switch {
		case !ok || pc.kind == pieceClose:
			return
		case pc.kind == pieceOpen && needOpen:
		case strings.HasPrefix(kw.Name, "notification_email"):
		case pc.kind == pieceOpen || k.listed[pc.pos] != kw:
			k.report(pc.pos, pc.word())
		}
		needOpen = false
	}
}

// dropExplained removes follow-up problems from lines that have a problem of their own.
func dropExplained(problems []Problem) []Problem {
	own := map[Pos]bool{}
	for _, p := range problems {
		if !p.Follows && p.Severity > Note {
			own[Pos{File: p.Pos.File, Line: p.Pos.Line}] = true
		}
	}
	return slices.DeleteFunc(problems, func(p Problem) bool {
		return p.Follows && own[Pos{File: p.Pos.File, Line: p.Pos.Line}]
	})
}
