package confmerge

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// maxRepeatedPriorities limits how many priority lines of one instance may apply to an unnamed host.
const maxRepeatedPriorities = 4

// withLastPlace makes a host that b does not name rank below all named ones. A plain priority line goes
// before the @id lines, of which the last applicable one wins. It returns b itself if that names no host,
// or if the change would affect a named one.
func withLastPlace(b *config.Bundle, files []File) *config.Bundle {
	ids, excluded := markedIDs(b)
	if len(ids)+len(excluded) == 0 {
		return b
	}
	var members []string
	for _, f := range files {
		members = append(members, f.id())
	}
	ids = distinct(slices.Concat(members, ids, excluded))
	before := loadAll(b, ids)
	places := lastPlaces(b, before)
	if len(places) == 0 {
		return b
	}
	out := b
	for range maxRepeatedPriorities {
		named := withNamedPriorities(out, ids, places)
		if named == nil {
			break
		}
		out = named
	}
	out = withDefaultPriorities(out, ids, places)
	if !slices.EqualFunc(before, loadAll(out, ids), reading.equals) {
		return b
	}
	return out
}

// reading is a configuration as one host reads it.
type reading struct {
	id        string
	model     *config.Config
	errors    int
	instances map[string]*config.Instance // by name
	// priorityAt has a priority line of each instance that states one, even if its value is invalid for this host.
	priorityAt map[string]config.Pos
}

// unnamedID is an ID that no @id line can have.
const unnamedID = " "

func load(b *config.Bundle, id string) reading {
	model, problems := config.Load(b, config.Options{NodeID: id})
	r := reading{id: id, model: cmp.Or(model, &config.Config{}), instances: map[string]*config.Instance{}}
	r.priorityAt = map[string]config.Pos{}
	for _, p := range problems {
		if name, isInstance := strings.CutPrefix(p.Path, "vrrp_instance "); isInstance && p.Keyword == "priority" {
			r.priorityAt[name] = p.Pos
		}
		if p.Severity == config.Error {
			r.errors++
		}
	}
	for _, i := range r.model.Instances {
		r.instances[i.Name] = i
		if at, isStated := i.At("priority"); isStated {
			r.priorityAt[i.Name] = at
		}
	}
	return r
}

// loadUnnamed reads b as an unnamed host does. It adds the instances that such a host ignores only until it has
// its own line for the interface, the VRID or the source address.
func loadUnnamed(b *config.Bundle) reading {
	r, completed := load(b, unnamedID), load(withBorrowedLines(b), unnamedID)
	for _, i := range completed.model.Instances {
		if r.instances[i.Name] != nil {
			continue
		}
		r.instances[i.Name] = i
		r.model.Instances = append(r.model.Instances, i)
		if at, isStated := completed.priorityAt[i.Name]; isStated {
			r.priorityAt[i.Name] = at
		}
	}
	return r
}

// withBorrowedLines gives every host the @id lines without which an instance is ignored. No line moves.
func withBorrowedLines(b *config.Bundle) *config.Bundle {
	text := newEditor(b)
	for _, lines := range text.lines {
		for n, line := range lines {
			_, rest, _ := marked(line)
			switch newItem(rest, "").word() {
			case "interface", "virtual_router_id":
				lines[n] = rest
			case "unicast_src_ip": // with its peers, it replaces an interface
				lines[n] = "interface routed"
			}
		}
	}
	return text.bundle()
}

func loadAll(b *config.Bundle, ids []string) (out []reading) {
	for _, id := range ids {
		out = append(out, load(b, id))
	}
	return out
}

func (r reading) equals(other reading) bool {
	return r.errors == other.errors && len(config.Diff(r.model, other.model)) == 0
}

// lastPlaces returns the priority that an unnamed host needs, by instance. It omits the instances that need
// no change, and those that a definition or a loop generates.
func lastPlaces(b *config.Bundle, named []reading) map[string]int {
	type router struct {
		dev  string
		vrid int
	}
	byName, byRouter := map[string]int{}, map[router]int{} // the lowest priorities
	for _, r := range named {
		for _, i := range r.model.Instances {
			key := router{i.Interface, i.VRID}
			byName[i.Name] = min(cmp.Or(byName[i.Name], i.Priority), i.Priority)
			byRouter[key] = min(cmp.Or(byRouter[key], i.Priority), i.Priority)
		}
	}
	places, text := map[string]int{}, newEditor(b)
	for _, i := range loadUnnamed(b).model.Instances {
		lowest := byName[i.Name]
		last := max(min(lowest, cmp.Or(byRouter[router{i.Interface, i.VRID}], lowest))-1, 1)
		isLast := i.Priority <= last && i.Has("priority")
		isWrittenOut := text.statement(i.Pos).word() == "vrrp_instance"
		if lowest > 0 && i.Pool == "" && !isLast && isWrittenOut { // a pool ignores priorities
			places[i.Name] = last
		}
	}
	return places
}

// withNamedPriorities replaces a priority line that an unnamed host reads in each of the instances
// by @id lines. It returns nil if there is no such line.
func withNamedPriorities(b *config.Bundle, ids []string, places map[string]int) *config.Bundle {
	text := newEditor(b)
	for name, at := range loadUnnamed(b).priorityAt {
		if places[name] == 0 || !isPriority(text.statement(at)) {
			continue
		}
		var lines strings.Builder
		for _, id := range ids {
			if rest, applies := lineFor(id, text.line(at)); applies {
				lines.WriteString(marking("@"+id, rest))
			}
		}
		text.replace(at, lines.String())
	}
	if len(text.replaced) == 0 {
		return nil
	}
	return text.bundle()
}

// withDefaultPriorities adds the priority for unnamed hosts, and a line for each named host that has none.
func withDefaultPriorities(b *config.Bundle, ids []string, places map[string]int) *config.Bundle {
	text, named := newEditor(b), loadAll(b, ids)
	unnamed := loadUnnamed(b)
	for _, i := range unnamed.model.Instances {
		if _, isStated := unnamed.priorityAt[i.Name]; isStated || places[i.Name] == 0 {
			continue
		}
		mark := "" // the line must not reach a host that lacks the block
		if id, _, isMarked := marked(text.line(i.Pos)); isMarked {
			mark = "@" + id
		}
		var lines strings.Builder
		lines.WriteString("    # for hosts that have no @ line below\n" + marking(mark, fmt.Sprintf("    priority %d", places[i.Name])))
		var stated []config.Pos
		for _, r := range named {
			theirs := r.instances[i.Name]
			if theirs == nil || theirs.Pos != i.Pos {
				continue
			}
			if at, isStated := r.priorityAt[i.Name]; isStated {
				stated = append(stated, at)
			} else {
				lines.WriteString(marking("@"+r.id, fmt.Sprintf("priority %d", theirs.Priority)))
			}
		}
		at := placeOfDefault(text, i, stated)
		text.replace(at, lines.String()+text.line(at)+"\n")
	}
	return text.bundle()
}

// placeOfDefault returns the line before which the default priority goes: the first of the stated
// priorities, or else the first line of the block.
func placeOfDefault(text *editor, i *config.Instance, stated []config.Pos) config.Pos {
	isElsewhere := func(at config.Pos) bool { return at.File != i.Pos.File || !isPriority(text.statement(at)) }
	if len(stated) > 0 && !slices.ContainsFunc(stated, isElsewhere) {
		return slices.MinFunc(stated, func(a, b config.Pos) int { return cmp.Compare(a.Line, b.Line) })
	}
	at := i.Pos
	for at.Line < i.End.Line && !strings.Contains(text.statement(at).said, "{") {
		at.Line++
	}
	at.Line++
	return at
}

// isPriority reports whether a line is one priority statement, and opens or closes no block.
func isPriority(x *item) bool {
	return x.word() == "priority" && strings.Count(x.said, "{") == strings.Count(x.said, "${") &&
		strings.Count(x.said, "}") == strings.Count(x.said, "${")
}

// editor replaces lines of a bundle. Positions refer to the original text.
type editor struct {
	from     *config.Bundle
	lines    [][]string // of each file, without their line feeds
	replaced map[lineIndex]string
}

// lineIndex is a line of a file. Both count from 0.
type lineIndex struct{ file, line int }

func newEditor(b *config.Bundle) *editor {
	e := &editor{from: b, replaced: map[lineIndex]string{}}
	for _, f := range b.Files {
		e.lines = append(e.lines, strings.Split(f.Text, "\n"))
	}
	return e
}

func (e *editor) find(at config.Pos) (_ lineIndex, exists bool) {
	file := slices.IndexFunc(e.from.Files, func(f config.BundleFile) bool {
		return f.Path == at.File || path.Join(e.from.Dir, f.Path) == at.File
	})
	return lineIndex{file, int(at.Line) - 1}, file >= 0 && at.Line > 0 && int(at.Line) <= len(e.lines[file])
}

// line returns the line at a position, or "" if there is none.
func (e *editor) line(at config.Pos) string {
	if n, exists := e.find(at); exists {
		return e.lines[n.file][n.line]
	}
	return ""
}

// statement returns the line at a position without its @id.
func (e *editor) statement(at config.Pos) *item {
	line := strings.TrimRight(e.line(at), "\r")
	if _, rest, isMarked := marked(line); isMarked {
		line = rest
	}
	return newItem(line, "")
}

// replace puts whole lines in the place of one.
func (e *editor) replace(at config.Pos, lines string) {
	if n, exists := e.find(at); exists {
		e.replaced[n] = strings.TrimSuffix(lines, "\n")
	}
}

func (e *editor) bundle() *config.Bundle {
	out := &config.Bundle{Name: e.from.Name, Dir: e.from.Dir}
	for file, f := range e.from.Files {
		lines := slices.Clone(e.lines[file])
		for line := range lines {
			if text, isReplaced := e.replaced[lineIndex{file, line}]; isReplaced {
				lines[line] = text
			}
		}
		f.Text = strings.Join(lines, "\n")
		out.Files = append(out.Files, f)
	}
	return out
}
