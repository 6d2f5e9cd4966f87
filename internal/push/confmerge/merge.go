// Package confmerge merges the configuration files of several nodes into one, as a person would
// write it. Shared lines appear once, and differences become @id lines. It is pure.
package confmerge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
)

// File is one node's configuration.
type File struct {
	Node   string
	Bundle *config.Bundle
	ID     string // selects the node's @id lines; empty for Node
}

func (f *File) id() string { return cmp.Or(f.ID, f.Node) }

// text is one file of a node.
type text struct{ node, id, text string }

// Merge returns one configuration that means the same on each node as that node's own file. The
// guests also get the blocks that the others share. If the result has @id lines, any other host gets the
// lowest priority.
func Merge(files []File, guests ...string) (*config.Bundle, error) {
	if len(files) == 0 {
		return nil, errors.New("no node has a file")
	}
	var err error
	for _, ordered := range []bool{false, true} {
		out := &config.Bundle{Name: files[0].Bundle.Name, Dir: files[0].Bundle.Dir}
		for _, path := range paths(files) {
			name := path
			if path == "" {
				name = out.Name
			}
			out.Files = append(out.Files, config.BundleFile{Path: name, Text: join(textsOf(files, path), guests, ordered)})
		}
		if err = same(out, files, guests); err == nil {
			return withLastPlace(out, files), nil
		}
	}
	return nil, err
}

// paths returns the paths of all files. The main files count as one, whatever their names.
func paths(files []File) (out []string) {
	for _, f := range files {
		for _, part := range f.Bundle.Files {
			if name := f.name(part.Path); !slices.Contains(out, name) {
				out = append(out, name)
			}
		}
	}
	return out
}

// name resolves a path, where "" is the main file.
func (f *File) name(path string) string {
	if path == f.Bundle.Name {
		return ""
	}
	return path
}

// textsOf returns each node's content of one path. A node that lacks the file gets the others'
// lines.
func textsOf(files []File, path string) (out []text) {
	for _, f := range files {
		t := text{node: f.Node, id: f.id()}
		for _, part := range f.Bundle.Files {
			if f.name(part.Path) == path {
				t.text = part.Text
			}
		}
		out = append(out, t)
	}
	return out
}

func join(texts []text, guests []string, ordered bool) string {
	if !slices.ContainsFunc(texts, func(t text) bool { return t.text != texts[0].text }) {
		return texts[0].text
	}
	var merged []*item
	for _, t := range texts {
		merged = fold(merged, parse(t), ordered)
	}
	for _, g := range guests {
		invite(merged, g, !slices.ContainsFunc(texts, func(t text) bool { return t.node == g && !blank(t.text) }))
	}
	var b strings.Builder
	write(&b, merged, texts)
	return b.String()
}

func blank(text string) bool { return config.Bundle{Files: []config.BundleFile{{Text: text}}}.Empty() }

// same fails if the merged configuration differs from a node's own file in meaning. A guest may
// gain whole blocks, and a guest with an empty file may gain anything.
func same(b *config.Bundle, files []File, guests []string) error {
	for _, f := range files {
		own, _ := config.Load(f.Bundle, config.Options{NodeID: f.id()})
		merged, problems := config.Load(b, config.Options{NodeID: f.id()})
		switch {
		case own == nil:
			return fmt.Errorf("%s: its file cannot be read", f.Node)
		case merged == nil:
			return fmt.Errorf("%s cannot read the merged configuration (%s); write one with @id lines and push that", f.Node, problems[0])
		}
		guest := slices.Contains(guests, f.Node)
		if guest && f.Bundle.Empty() {
			continue
		}
		for _, c := range config.Diff(own, merged) {
			if !guest || c.Op != "+" || c.Keyword != "" {
				return fmt.Errorf("the file of %s cannot be merged with the others (%s %s); %s", f.Node, c.Path, c.Keyword, mergeAdvice(c.Keyword))
			}
		}
	}
	return nil
}

// mergeAdvice says what to do about a keyword that cannot be merged. A comment gets no @id line.
func mergeAdvice(keyword string) string {
	if bare, isInComment := strings.CutPrefix(keyword, "#keepmesh: "); isInComment {
		return "remove `#keepmesh:` before " + bare + " in each node's file, and push again"
	}
	return "write one file with @id lines and push that"
}

// Adapt turns one node's configuration into one for all nodes. The other nodes keep their own
// priority, state, source addresses and peers. A node that gains an instance which others already
// have joins it as a guest. A configuration that already has @id lines is returned unchanged.
func Adapt(b *config.Bundle, node string, files []File) (*config.Bundle, error) {
	if slices.ContainsFunc(b.Files, func(f config.BundleFile) bool {
		return slices.ContainsFunc(strings.Split(f.Text, "\n"), func(l string) bool { _, _, ok := marked(l); return ok })
	}) {
		return b, nil
	}
	blocks := map[string]map[string]*item{} // by node and first line
	there := map[string]bool{}
	for _, f := range files {
		blocks[f.Node] = map[string]*item{}
		for _, part := range f.Bundle.Files {
			for _, x := range parse(text{f.Node, f.id(), part.Text}) {
				if x.end != "" {
					blocks[f.Node][x.said], there[x.said] = x, true
				}
			}
		}
	}
	var wanted []File
	if node != "" { // empty for a witness, which does not appear in the configuration
		author := File{Node: node, Bundle: b}
		if at := slices.IndexFunc(files, func(f File) bool { return f.Node == node }); at >= 0 {
			author.ID = files[at].ID
		}
		wanted = append(wanted, author)
	}
	var guests []string
	for _, f := range files {
		if f.Node == node {
			continue
		}
		theirs := &config.Bundle{Name: b.Name, Dir: b.Dir}
		guest := false
		for _, part := range b.Files {
			var list []*item
			for _, x := range parse(text{f.Node, f.id(), part.Text}) {
				switch mine := blocks[f.Node][x.said]; {
				case x.end == "" || !there[x.said]:
				case mine != nil:
					x.in = withOwn(x.in, mine.in)
				case x.word() == "vrrp_instance" && open(x):
					guest = true
					continue
				}
				list = append(list, x)
			}
			var adapted strings.Builder
			write(&adapted, list, []text{{node: f.Node}})
			theirs.Files = append(theirs.Files, config.BundleFile{Path: part.Path, Text: adapted.String()})
		}
		wanted = append(wanted, File{f.Node, theirs, f.ID})
		if guest {
			guests = append(guests, f.Node)
		}
	}
	return Merge(wanted, guests...)
}

// withOwn replaces another node's per-node statements by this node's. Those that it lacks get their
// defaults.
func withOwn(list, mine []*item) (out []*item) {
	for _, x := range list {
		if !slices.Contains(perNode, x.word()) {
			out = append(out, x)
		} else if y := findActive(mine, x.word()); y != nil {
			out = append(out, y)
		}
	}
	for n, word := range perNode {
		if y := findActive(mine, word); y != nil && find(list, word) == nil {
			out = slices.Insert(out, min(n, len(out)), y)
		}
	}
	return out
}

// perNode lists the statements that normally differ between nodes. unicast_peer is a block.
var perNode = []string{"priority", "state", "mcast_src_ip", "unicast_src_ip", "unicast_peer", "router_id"}

// Lacks lists the instances that other nodes have and one node does not.
type Lacks struct {
	Node      string
	Bare      bool // the node's file has no statements at all
	Instances []string
}

// Lacking returns the nodes that could join the others' instances as guests, in the order of the
// files.
func Lacking(files []File) []Lacks {
	var merged []*item
	for _, path := range paths(files) {
		for _, t := range textsOf(files, path) {
			merged = fold(merged, parse(t), false)
		}
	}
	var out []Lacks
	for _, f := range files {
		x := Lacks{Node: f.Node, Bare: f.Bundle.Empty()}
		for _, b := range merged {
			if b.word() == "vrrp_instance" && b.value() != "" && open(b) && !slices.Contains(b.nodes, f.Node) {
				x.Instances = append(x.Instances, b.value())
			}
		}
		if len(x.Instances) > 0 {
			out = append(out, x)
		}
	}
	return out
}

// Levelled returns the instances whose priority differs between the nodes in old, but is the same
// on all in next.
func Levelled(old, next *config.Bundle, nodes []string) []string {
	before, after := priorities(old, nodes), priorities(next, nodes)
	var out []string
	for name, p := range after {
		if len(p) > 1 && slices.Min(p) == slices.Max(p) && len(before[name]) > 1 && slices.Min(before[name]) < slices.Max(before[name]) {
			out = append(out, name)
		}
	}
	slices.Sort(out)
	return out
}

// LostDifferences lists the settings in which other nodes differ from the local one under previous,
// and no longer under next, as in "lb2: vrrp_instance VI_1 priority". It omits their values, which may be secret.
func LostDifferences(previous, next *config.Bundle, local string, nodes []string) (lost []string) {
	differences := func(b *config.Bundle, node string) (found []string) {
		here, _ := config.Load(b, config.Options{NodeID: config.ReadingID(b, local, "", nodes...)})
		there, _ := config.Load(b, config.Options{NodeID: config.ReadingID(b, node, "", nodes...)})
		if here == nil || there == nil || len(there.Instances)+len(there.VirtualServers) == 0 { // as on a witness
			return nil
		}
		for _, c := range config.Diff(here, there) {
			found = append(found, node+": "+strings.TrimSpace(c.Path+" "+c.Keyword))
		}
		return found
	}
	for _, node := range nodes {
		kept := differences(next, node)
		lost = append(lost, slices.DeleteFunc(differences(previous, node), func(d string) bool { return slices.Contains(kept, d) })...)
	}
	return slices.Compact(lost)
}

func priorities(b *config.Bundle, nodes []string) map[string][]int {
	out := map[string][]int{}
	for _, n := range nodes {
		if c, _ := config.Load(b, config.Options{NodeID: config.ReadingID(b, n, "", nodes...)}); c != nil {
			for _, i := range c.Instances {
				out[i.Name] = append(out[i.Name], i.Priority)
			}
		}
	}
	return out
}

const defaultPriority = 100

// open reports whether a node can join a block without changes on the others. Nodes with a list of
// unicast peers would not hear it.
func open(b *item) bool { return b.end != "" && find(b.in, "unicast_peer") == nil }

// invite adds a node to the shared lines of each block, with the lowest priority in an instance. A
// node with an empty file gets all shared lines.
func invite(merged []*item, node string, bare bool) {
	for _, b := range merged {
		switch {
		case slices.Contains(b.nodes, node):
		case b.end == "":
			if bare && !slices.Contains(perNode, b.word()) {
				b.nodes = append(b.nodes, node)
			}
		case open(b) && (bare || b.word() != "global_defs"):
			lowest := lowestPriority(b)
			share(b, node)
			if b.word() == "vrrp_instance" {
				setPriority(b, node, lowest)
			}
		}
	}
}

// share gives a node the lines that all owners of the block have, except the per-node ones.
func share(b *item, node string) {
	all := len(b.nodes)
	for _, x := range b.in {
		if len(x.nodes) == all && !slices.Contains(perNode, x.word()) {
			share(x, node)
		}
	}
	b.nodes = append(b.nodes, node)
}

func lowestPriority(b *item) int {
	lowest := 0
	for _, x := range b.in {
		if p, err := strconv.Atoi(x.value()); x.word() == "priority" && err == nil && (lowest == 0 || p < lowest) {
			lowest = p
		}
	}
	return cmp.Or(lowest, defaultPriority)
}

// setPriority gives the node a lower priority than the block's other nodes.
func setPriority(b *item, node string, lowest int) {
	next := lowest - 50
	if next < 1 {
		next = max(lowest/2, 1)
	}
	x := newItem(fmt.Sprintf("    priority %d", next), node)
	at := 0
	for n, y := range b.in {
		if w := y.word(); w == "priority" || at == 0 && w == "virtual_router_id" {
			at = n + 1
		}
	}
	b.in = slices.Insert(b.in, at, x)
}
