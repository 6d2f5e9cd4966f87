package confmerge

import (
	"iter"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// item is a line or a block of a configuration, with the nodes that have it.
type item struct {
	line  string // as written, without an @id
	said  string // its normalized words; empty for a comment
	gap   bool   // preceded by an empty line
	in    []*item
	end   string // the line that closes a block; empty for a plain line
	nodes []string
}

func (x *item) word() string {
	word, _, _ := strings.Cut(x.said, " ")
	return word
}

// value returns the words after the keyword, which for a block is its name.
func (x *item) value() string {
	_, value, _ := strings.Cut(x.said, " ")
	return strings.TrimRight(value, " {")
}

// is reports whether two items are the same statement or the same block.
func (x *item) is(y *item) bool {
	return x.said == y.said && (x.end == "") == (y.end == "") && (x.said != "" || strings.TrimSpace(x.line) == strings.TrimSpace(y.line))
}

func find(list []*item, word string) *item {
	if n := slices.IndexFunc(list, func(x *item) bool { return x.word() == word }); n >= 0 {
		return list[n]
	}
	return nil
}

// findActive is find, but returns the last of several priority lines, which is the one that counts.
func findActive(list []*item, word string) *item {
	if word == "priority" {
		list = slices.Clone(list)
		slices.Reverse(list)
	}
	return find(list, word)
}

// parse reads a node's file, after formatting it if possible.
func parse(t text) []*item {
	lines := own(t)
	list, usual, whole := read(lines, t.node)
	if !usual || !whole {
		if laid, err := config.Format(strings.Join(lines, "\n") + "\n"); err == nil {
			lines = strings.Split(laid, "\n")
			list, _, whole = read(lines, t.node)
		}
	}
	if whole {
		return list
	}
	var flat []*item // fall back to a flat list of lines
	for _, l := range lines {
		flat = append(flat, newItem(l, t.node))
	}
	return flat
}

func newItem(line, node string) *item {
	return &item{line: line, said: strings.Join(strings.Fields(config.Statement(line)), " "), nodes: []string{node}}
}

// read groups lines into blocks. It expects formatted input, and reports an incomplete result if a
// block starts or ends within a line.
func read(lines []string, node string) (list []*item, usual, whole bool) {
	stack := []*item{{}}
	usual = true
	gap := false
	for _, l := range lines {
		if strings.TrimSpace(l) == "" {
			gap = true
			continue
		}
		x, top := newItem(l, node), stack[len(stack)-1]
		x.gap, gap = gap, false
		switch opens, closes := strings.Count(x.said, "{"), strings.Count(x.said, "}"); {
		case x.said == "}" && len(stack) > 1:
			top.end = l
			stack = stack[:len(stack)-1]
			continue
		case opens == 1 && closes == 0 && strings.HasSuffix(x.said, "{"):
			usual = usual && x.said != "{" // formatting joins a lone brace to its keyword
			x.said = strings.TrimRight(x.said, " {") + " {"
			stack = append(stack, x)
		case opens != closes:
			return nil, false, false
		case opens > 0:
			usual = false
		}
		top.in = append(top.in, x)
	}
	return stack[0].in, usual, len(stack) == 1
}

// own returns the lines that apply to the file's node, without their @id.
func own(t text) (out []string) {
	for l := range strings.Lines(t.text) {
		if rest, applies := lineFor(t.id, strings.TrimRight(l, "\r\n")); applies {
			out = append(out, rest)
		}
	}
	return out
}

// lineFor returns a line without its @id, and whether it applies to a host.
func lineFor(id, line string) (rest string, applies bool) {
	mark, rest, isMarked := marked(line)
	if !isMarked {
		return line, true
	}
	named, isNegated := strings.CutPrefix(mark, "^")
	return rest, (named == id) != isNegated
}

// markedLines yields the mark, without its @, and the rest of each @id line.
func markedLines(b *config.Bundle) iter.Seq2[string, string] {
	return func(yield func(mark, rest string) bool) {
		for _, f := range b.Files {
			for line := range strings.Lines(f.Text) {
				if mark, rest, isMarked := marked(strings.TrimRight(line, "\r\n")); isMarked && !yield(mark, rest) {
					return
				}
			}
		}
	}
}

// markedIDs returns the IDs of the @id lines, and those of the @^id lines.
func markedIDs(b *config.Bundle) (selected, excluded []string) {
	for mark := range markedLines(b) {
		if id, isNegated := strings.CutPrefix(mark, "^"); isNegated {
			excluded = append(excluded, id)
		} else {
			selected = append(selected, id)
		}
	}
	return distinct(selected), distinct(excluded)
}

// distinct returns each non-empty ID once, in the order of its first appearance.
func distinct(ids []string) (out []string) {
	for _, id := range ids {
		if id != "" && !slices.Contains(out, id) {
			out = append(out, id)
		}
	}
	return out
}

func marked(l string) (mark, rest string, ok bool) {
	bare := strings.TrimLeft(l, "\t ")
	if !strings.HasPrefix(bare, "@") {
		return "", "", false
	}
	mark = bare[1:]
	if n := strings.IndexAny(mark, "\t "); n >= 0 {
		mark, rest = mark[:n], strings.TrimLeft(mark[n:], "\t ")
	}
	return mark, "    " + rest, true
}

// fold merges a node's items into those of the others. Equal statements in a different order are
// merged too, unless ordered is set.
func fold(merged, more []*item, ordered bool) []*item {
	at := 0 // the position after the last added or matched item
	for _, x := range more {
		free := func(y *item) bool { return !slices.Contains(y.nodes, x.nodes[0]) }
		from := 0
		if ordered {
			from = at
		}
		if n := slices.IndexFunc(merged[from:], func(y *item) bool { return free(y) && y.is(x) }); n >= 0 {
			y := merged[from+n]
			y.nodes = append(y.nodes, x.nodes[0])
			y.in = fold(y.in, x.in, ordered)
			at = from + n + 1
			continue
		}
		// Put another value of the same keyword next to the first one.
		if n := slices.IndexFunc(merged[from:], func(y *item) bool {
			return free(y) && x.said != "" && y.word() == x.word() && y.end == "" && x.end == "" && !slices.ContainsFunc(more, y.is)
		}); n >= 0 {
			for at = from + n + 1; at < len(merged) && merged[at].word() == x.word() && free(merged[at]); at++ {
			}
		}
		merged = slices.Insert(merged, at, x)
		at++
	}
	return merged
}

// write prints items, with an @id unless all nodes have them.
func write(b *strings.Builder, list []*item, all []text) {
	for _, x := range list {
		if x.gap && b.Len() > 0 {
			b.WriteByte('\n')
		}
		marks := marksFor(x.nodes, all)
		if x.said == "" {
			marks = []string{""} // comments need no @id
		}
		for _, m := range marks {
			b.WriteString(marking(m, x.line))
		}
		write(b, x.in, all)
		for _, m := range marks {
			if x.end != "" {
				b.WriteString(marking(m, x.end))
			}
		}
	}
}

func marking(mark, line string) string {
	if mark == "" {
		return line + "\n"
	}
	return mark + " " + strings.TrimLeft(line, "\t ") + "\n"
}

// marksFor returns the @id prefixes for a line that the given nodes have, or one empty prefix if
// all have it.
func marksFor(nodes []string, all []text) []string {
	var has, not []string
	for _, t := range all {
		if !slices.Contains(nodes, t.node) {
			not = append(not, "@^"+t.id)
		} else if !slices.Contains(has, "@"+t.id) { // several nodes may have one ID
			has = append(has, "@"+t.id)
		}
	}
	switch {
	case len(not) == 0:
		return []string{""}
	case len(not) == 1 && len(has) > 1:
		return not
	}
	return has
}
