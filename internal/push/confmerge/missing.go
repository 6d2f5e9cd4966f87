package confmerge

import (
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// Setting is a statement that a host lacks. It has no value, which differs between hosts and may be secret.
type Setting struct {
	Block   string // the enclosing blocks, as in "vrrp_instance VI_1"; empty at the top level
	Keyword string // with its name, if it opens a block
	Kind    SettingKind
}

// SettingKind says what a host lacks of a Setting.
type SettingKind int

// The kinds of settings.
const (
	Line      SettingKind = iota // the statement
	Block                        // the whole block
	ListEntry                    // its own entry in a list, such as unicast_peer
)

// Missing returns the other hosts that b names in @id lines, and the settings that all of them have and the
// host id lacks. The lines of witnesses do not count, and neither do lines that exclude the host with @^.
func Missing(b *config.Bundle, id string, witnesses []string) (named []string, missing []Setting) {
	named, _ = markedIDs(b)
	isNamed := slices.Contains(named, id)
	named = slices.DeleteFunc(named, func(other string) bool { return other == id || slices.Contains(witnesses, other) })
	isNamedPair := isNamed && len(named) == 1 // their differences are deliberate
	if len(named) == 0 || isNamedPair {
		return nil, nil
	}
	mine := treeFor(b, id)
	c := comparison{isNamed: isNamed, isOneNamed: len(named) == 1, excluded: statementsWithout(b, id)}
	missing = c.lacking("", mine, treeFor(b, named[0]))
	for _, other := range named[1:] {
		if len(missing) == 0 {
			break
		}
		theirs := map[Setting]bool{}
		for _, s := range c.lacking("", mine, treeFor(b, other)) {
			theirs[s] = true
		}
		missing = slices.DeleteFunc(missing, func(s Setting) bool { return !theirs[s] })
	}
	if len(missing) == 0 {
		return nil, nil
	}
	return named, withoutUnknown(missing, config.CheckSyntax(b, named[0]))
}

func treeFor(b *config.Bundle, id string) (tree []*item) {
	for _, f := range b.Files {
		tree = append(tree, parse(text{id, id, f.Text})...)
	}
	return tree
}

// statementsWithout returns the statements that are for all hosts but one.
func statementsWithout(b *config.Bundle, id string) map[string]bool {
	statements := map[string]bool{}
	for mark, rest := range markedLines(b) {
		if mark == "^"+id {
			statements[strings.TrimRight(newItem(rest, "").said, " {")] = true
		}
	}
	return statements
}

// withoutUnknown drops the keywords that have no effect on any host.
func withoutUnknown(settings []Setting, problems []config.Problem) []Setting {
	unknown := map[string]bool{}
	for _, p := range problems {
		if p.Kind == config.KindUnknownKeyword {
			unknown[p.Keyword] = true
		}
	}
	return slices.DeleteFunc(settings, func(s Setting) bool { return unknown[s.Keyword] })
}

// comparison compares one host's statements with those of others.
type comparison struct {
	isNamed    bool            // the host has @id lines
	isOneNamed bool            // only one other host has @id lines
	excluded   map[string]bool // see statementsWithout
}

// lacking returns the settings of a block that only theirs has.
func (c *comparison) lacking(block string, mine, theirs []*item) (out []Setting) {
	own := map[string]*item{}
	for _, x := range joinRepeated(mine) {
		own[x.key()] = x
	}
	seen := map[string]bool{}
	for _, x := range joinRepeated(theirs) {
		same := own[x.key()]
		switch {
		case same == nil:
			if !seen[x.key()] && c.isExpected(x) {
				out = append(out, Setting{block, x.key(), x.kind()})
			}
			seen[x.key()] = true
		case x.isList():
			if c.hasOtherEntry(x, same) && !c.hasOtherEntry(same, x) {
				out = append(out, Setting{block, x.key(), ListEntry})
			}
		case x.end != "":
			out = append(out, c.lacking(strings.TrimPrefix(block+" > "+x.key(), " > "), same.in, x.in)...)
		}
	}
	return out
}

// joinRepeated returns the statements with one block for each key, because a repeated block such as
// global_defs adds to the first.
func joinRepeated(items []*item) (out []*item) {
	blocks := map[string]*item{}
	for _, x := range items {
		switch first := blocks[x.key()]; {
		case x.end == "":
			out = append(out, x)
		case first != nil:
			first.in = append(first.in, x.in...)
		default:
			joined := *x
			joined.in = slices.Clone(x.in)
			blocks[x.key()] = &joined
			out = append(out, &joined)
		}
	}
	return out
}

// isExpected reports whether the host should have a statement that the others have.
func (c *comparison) isExpected(x *item) bool {
	switch {
	case x.said == "", c.excluded[strings.TrimRight(x.said, " {")]:
		return false
	case x.word() == "state": // the default, BACKUP, suits any further host
		return false
	case !c.isNamed && !c.isOneNamed:
		return true
	case x.end != "":
		return x.value() == "" // an instance or a server may be meant for some hosts only
	case c.isOneNamed:
		return x.word() != "priority" // one host's priority ranks it against the default
	}
	return !slices.Contains(perNode, x.word()) // the host's lines were written with their defaults in mind
}

// hasOtherEntry reports whether a list has an entry that another lacks.
func (c *comparison) hasOtherEntry(list, other *item) bool {
	has := map[string]bool{}
	for _, x := range other.in {
		has[x.said] = true
	}
	return slices.ContainsFunc(list.in, func(x *item) bool { return x.said != "" && !has[x.said] && !c.excluded[x.said] })
}

// key identifies a setting in its block, whatever its value.
func (x *item) key() string {
	if x.end != "" {
		return strings.TrimRight(x.said, " {")
	}
	name, _, _ := strings.Cut(x.word(), "=") // a definition, as in $PEER=10.0.0.1
	return name
}

func (x *item) kind() SettingKind {
	if x.end != "" {
		return Block
	}
	return Line
}

// isList reports whether a block has entries instead of keywords.
func (x *item) isList() bool {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(x.said, prefix) }
	return x.end != "" && x.value() == "" &&
		slices.ContainsFunc([]string{"track_", "virtual_", "static_", "unicast_peer", "notification_email", "group"}, hasPrefix)
}
