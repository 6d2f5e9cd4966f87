package config

import (
	"fmt"
	"slices"
	"strings"
)

// keepalived splits a script line twice: into the command and its user, and the command into its
// arguments. Up to 2.3.1 both steps decode backslash escapes. Since 2.3.2 only the second one does.

// The values of script_escapes.
const (
	escapesOnce  = "once"
	escapesTwice = "twice"
)

func escapesLine(mode string) string { return "#keepmesh: script_escapes " + mode }

func scriptEscapesKeyword() Keyword {
	return Keyword{Section: "root", Name: "script_escapes", Ours: true, Args: "once|twice", value: choice(func(d *decoder) *string { return &d.scriptEscapes }, escapesOnce, escapesTwice), Doc: &Doc{
		Meaning: "How often backslash escapes are decoded in the lines below it that name a script. keepalived decodes them " +
			"twice up to 2.3.1, and once since 2.3.2. Write it as the comment `" + escapesLine(escapesOnce) + "`, so that keepalived skips it.",
		Values:  "`once` or `twice`",
		Default: "`twice`, with a warning for each line that the two ways read differently",
		Example: "script_escapes once",
	}}
}

// scriptEscapes returns the value of script_escapes under which keepmesh reads scripts as r does.
func (r Release) scriptEscapes() string {
	if r.atLeast(releaseDecodingOnce) {
		return escapesOnce
	}
	return escapesTwice
}

// scriptLine is the result of splitting KEYWORD SCRIPT [USER [GROUP]].
type scriptLine struct {
	spec ScriptSpec
	open byte // the quote that is not closed, or 0
}

func (l scriptLine) equal(other scriptLine) bool {
	return l.open == other.open && l.spec.User == other.spec.User && slices.Equal(l.spec.Args, other.spec.Args)
}

// splitScriptLine splits a statement under a value of script_escapes.
func splitScriptLine(statement, mode string) (l scriptLine) {
	if mode == escapesOnce {
		statement = protectEscapes(statement)
	}
	words, open := SplitCommand(statement)
	if open != 0 {
		return scriptLine{open: open}
	}
	words = append(words, "", "", "", "")
	l.spec = ScriptSpec{Line: words[1], User: words[2], Group: words[3]}
	l.spec.Args, l.open = SplitCommand(l.spec.Line)
	return l
}

// protectEscapes encodes each escape once more, so that it survives one SplitCommand.
func protectEscapes(text string) string {
	var out strings.Builder
	for {
		before, after, found := strings.Cut(text, `\`)
		if !found || after == "" {
			return out.String() + text
		}
		// Unlike its predecessors, keepalived 2.3.2 reads at most two hexadecimal digits.
		if _, used := escape(after); after[0] == 'x' && used > len("xHH") {
			value, _ := escape(after[:len("xHH")])
			fmt.Fprintf(&out, `%s\\%03o`, before, value)
			text = after[len("xHH"):]
			continue
		}
		fmt.Fprintf(&out, `%s\\\%03o`, before, after[0])
		text = after[1:]
	}
}

// readScriptLine splits a statement that names a script, and warns if the script's arguments depend on
// keepalived's version.
func (d *decoder) readScriptLine(s *stmt) scriptLine {
	twice := splitScriptLine(s.raw, escapesTwice)
	if s.kw.Ours || !strings.Contains(s.raw, `\`) {
		return twice
	}
	once := splitScriptLine(s.raw, escapesOnce)
	line, mode := twice, escapesTwice
	if d.scriptEscapes == escapesOnce {
		line, mode = once, escapesOnce
	}
	installed := d.opt.Keepalived
	problem := Problem{Pos: s.key.Pos, Code: OursOnly, Kind: KindScriptEscapes, Path: d.path(0), Keyword: s.kw.Name}
	switch {
	case once.equal(twice):
		return line
	case installed != Release{} && installed.scriptEscapes() != mode:
		problem.Severity = divergent
		problem.Message = fmt.Sprintf("keepalived %s decodes the backslashes of this line %s and keepmesh %s, so the script would get other arguments", installed, installed.scriptEscapes(), mode)
		problem.Hint = "to read it as keepalived does, begin the file with the line `" + escapesLine(installed.scriptEscapes()) + "`"
	case d.scriptEscapes == "":
		problem.Severity = Warning
		problem.Message = "the backslashes of this line are decoded twice, as by keepalived up to 2.3.1; later versions decode them once, and give the script other arguments"
		problem.Hint = "begin the file with the line `" + escapesLine(escapesOnce) + "` or `" + escapesLine(escapesTwice) + "`"
	default:
		return line
	}
	d.out(problem)
	return line
}

// scriptEntries returns the statements that name a script in one of keepalived's keywords.
func scriptEntries(entries []*entry) (found []*entry) {
	for _, e := range entries {
		if e.kind == entryLine && isKeepalivedCommand(e.key) {
			found = append(found, e)
		}
		found = append(found, scriptEntries(e.body)...)
	}
	return found
}

// withScriptEscapes rewrites a configuration for a value of script_escapes, and declares that value if
// it affects a script.
func withScriptEscapes(entries []*entry, mode string) []*entry {
	matters := false
	for _, e := range scriptEntries(entries) {
		want := splitScriptLine(e.text, escapesTwice)
		matters = matters || !want.equal(splitScriptLine(e.text, escapesOnce))
		// Prefer the operator's own way to write the command.
		for _, command := range []string{want.spec.Line, strings.Join(each(want.spec.Args, commandWord), " ")} {
			if !want.equal(splitScriptLine(e.text, mode)) {
				e.text = joined(e.key, `"`+command+`"`, want.spec.User, want.spec.Group)
			}
		}
	}
	if !matters {
		return entries
	}
	return slices.Insert(entries, 0, &entry{text: escapesLine(mode)})
}

// IsRequoting reports whether the change only writes the same command in another way.
func (c Change) IsRequoting() bool {
	read := func(value string) scriptLine { return splitScriptLine(c.Keyword+" "+value, escapesTwice) }
	if c.Old == "" || c.New == "" || !isKeepalivedCommand(c.Keyword) {
		return false
	}
	before, after := read(c.Old), read(c.New)
	return before.equal(after) && before.spec.Group == after.spec.Group
}
