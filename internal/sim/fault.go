package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Fault is an event that happens to one or more nodes. See [Grammar].
type Fault struct {
	Text  string // as it was written
	Kind  Kind
	Nodes []string
	From  []string      // for Cut, the other side; empty for all other nodes
	What  string        // for Breaks and Mends, the condition, such as "script:chk" or "link:eth0"
	For   time.Duration // the duration; 0 until another fault ends it
}

// Kind is the type of a Fault.
type Kind uint8

// The kinds of faults. Each comment names the kind that ends the fault after Fault.For.
const (
	Dies    Kind = iota // the machine, until Starts
	Starts              // starts whatever is not running on the node
	Crashes             // the whole daemon, without cleanup, until Starts
	Stops               // the daemon shuts down cleanly, until Starts
	Freezes             // the daemon, until Thaws
	Thaws
	Cut        // nothing passes between Nodes and From, on any path, until Heals
	CutLAN     // nothing passes on the LAN
	CutMesh    // the mesh is cut
	DeafMesh   // the node receives no mesh traffic but can send
	CutAdverts // VRRP is filtered, all else passes
	Breaks     // a tracked condition fails, until Mends
	Mends
	Heals          // ends all cuts
	Respawns       // its vrrp process dies, and the guardian starts another one
	Restarts       // `keepmesh restart`; Fault.For is the time without a vrrp process
	GoesStandalone // `keepmesh cluster standalone --force`, until EndsStandalone or the mode ends by itself
	EndsStandalone
)

// verbs are the phrases that follow the nodes in a fault, longest first.
var verbs = []struct {
	words string
	kind  Kind
	takes bool // the verb takes an argument
}{
	{"cut from the mesh", CutMesh, false}, {"cut from the lan", CutLAN, false},
	{"deaf on the mesh", DeafMesh, false}, {"adverts filtered", CutAdverts, false},
	{"cut from", Cut, true}, {"cut off", Cut, false}, {"isolated", Cut, false},
	{"dies", Dies, false}, {"die", Dies, false}, {"crashes", Crashes, false}, {"crash", Crashes, false},
	{"starts", Starts, false}, {"start", Starts, false}, {"returns", Starts, false}, {"return", Starts, false},
	{"stops", Stops, false}, {"stop", Stops, false}, {"freezes", Freezes, false}, {"freeze", Freezes, false}, {"thaws", Thaws, false}, {"thaw", Thaws, false},
	{"loses", Breaks, true}, {"lose", Breaks, true}, {"regains", Mends, true}, {"regain", Mends, true},
	{"heals", Heals, false}, {"heal", Heals, false},
	{"loses its vrrp process", Respawns, false}, {"restarts", Restarts, false}, {"restart", Restarts, false},
	{"goes standalone", GoesStandalone, false}, {"go standalone", GoesStandalone, false},
	{"ends standalone", EndsStandalone, false}, {"end standalone", EndsStandalone, false},
}

// Grammar describes the syntax of a fault, for help texts and errors.
const Grammar = `NODE[,NODE...] WHAT [for TIME]
  dies | crashes | stops | starts      power loss; kill -9 of the daemon; clean shutdown
  freezes | thaws                      the daemon is suspended or resumed
  loses its vrrp process               and the daemon starts another one
  restarts                             keepmesh restart; with TIME, the new process is that late
  goes standalone | ends standalone    keepmesh cluster standalone with --force, or with --off
  cut off | cut from NODE[,NODE...]    nothing passes, on the LAN or on the mesh
  cut from the lan | cut from the mesh | adverts filtered
  deaf on the mesh                     the node can send on the mesh but not receive
  loses CONDITION | regains CONDITION  a tracker, such as link:eth0 or script:check
  heals                                ends all cuts
"all" means every node; TIME is a duration such as 5s or 2m`

// ParseFault parses a fault such as "lb1 dies for 5s". See [Grammar].
func ParseFault(text string) (Fault, error) {
	f := Fault{Text: text}
	words := strings.Fields(text)
	if len(words) < 2 {
		return f, fmt.Errorf("invalid fault %q: expected a node and an event, such as \"lb1 dies\"", text)
	}
	f.Nodes = strings.Split(words[0], ",")
	words = words[1:]
	if n := len(words); n > 2 && words[n-2] == "for" {
		d, err := time.ParseDuration(words[n-1])
		if err != nil || d <= 0 {
			return f, fmt.Errorf("%q: %q is not a duration, such as 5s or 2m", text, words[n-1])
		}
		f.For, words = d, words[:n-2]
	}
	rest := strings.Join(words, " ")
	for _, v := range verbs {
		tail, ok := strings.CutPrefix(rest, v.words)
		tail, spaced := strings.CutPrefix(tail, " ")
		if !ok || v.takes != spaced || v.takes == (tail == "") || strings.Contains(tail, " ") {
			continue
		}
		f.Kind = v.kind
		if v.kind == Cut && v.takes {
			f.From = strings.Split(tail, ",")
		} else {
			f.What = tail // empty unless it is a condition
		}
		return f, nil
	}
	return f, fmt.Errorf("%q: unknown event %q. The syntax is:\n%s", text, rest, Grammar)
}

// Apply injects a fault at the current time. It fails if a node or condition is unknown.
func (c *Cluster) Apply(f Fault) error {
	nodes, err := c.named(f.Nodes)
	if err != nil {
		return fmt.Errorf("%q: %w", f.Text, err)
	}
	others, err := c.named(f.From)
	if err != nil {
		return fmt.Errorf("%q: %w", f.Text, err)
	}
	if len(f.From) == 0 {
		others = slices.DeleteFunc(slices.Clone(c.nodes), func(n *node) bool { return slices.Contains(nodes, n) })
	}
	if len(others) == 0 { // the fault names every node, so a cut separates each from the rest
		others = nodes
	}
	if id := vrrp.TrackerID(f.What); f.Kind == Breaks || f.Kind == Mends {
		if !slices.ContainsFunc(nodes, func(n *node) bool { return n.conditions()[id] }) {
			return fmt.Errorf("%q: no instance on that node tracks %q (tracked: %s)", f.Text, f.What, conditionsOf(nodes))
		}
	}
	c.log("-- %s", f.Text)
	undo := c.inject(&f, nodes, others)
	if f.For > 0 && undo != nil {
		c.after(f.For, undo)
	}
	return nil
}

func conditionsOf(nodes []*node) string {
	var all []string
	for _, n := range nodes {
		for id := range n.conditions() {
			all = append(all, string(id))
		}
	}
	slices.Sort(all)
	return strings.Join(slices.Compact(all), ", ")
}

func (c *Cluster) named(names []string) (out []*node, err error) {
	for _, name := range names {
		at := slices.IndexFunc(c.nodes, func(n *node) bool { return n.Name == name })
		switch {
		case name == "all":
			return slices.Clone(c.nodes), nil
		case at < 0:
			var have []string
			for _, n := range c.nodes {
				have = append(have, n.Name)
			}
			return nil, fmt.Errorf("unknown node %q (nodes: %s)", name, strings.Join(have, ", "))
		}
		out = append(out, c.nodes[at])
	}
	return out, nil
}

// inject starts the fault and returns a function that ends it.
func (c *Cluster) inject(f *Fault, nodes, others []*node) (undo func()) {
	each := func(do func(*node)) func() {
		return func() {
			for _, n := range nodes {
				do(n)
			}
		}
	}
	starts := each(func(n *node) {
		n.boot()
		if n.process == nil {
			n.suspendStandalone(waiver.Suspended)
		}
		n.start()
	})
	thaws := each(func(n *node) {
		if p := n.process; p != nil && p.frozen > c.now {
			p.frozen, n.lateUntil = 0, max(n.lateUntil, c.now+expiryDelay)
			n.stalled = max(n.stalled, c.now)
			c.after(0, p.run)
		}
	})
	condition := func(why string) func() {
		return each(func(n *node) {
			if n.down[vrrp.TrackerID(f.What)] = why; why == "" {
				delete(n.down, vrrp.TrackerID(f.What))
			}
			n.do(func(p *process) { p.reportCondition(vrrp.TrackerID(f.What)) })
		})
	}
	cut := func(ways ...[][]int) func() {
		blockBoth(nodes, others, 1, ways...)
		return func() { blockBoth(nodes, others, -1, ways...) }
	}
	endsStandalone := each(func(n *node) { n.do((*process).endStandalone) })
	r := &c.routes
	switch f.Kind {
	case Dies:
		each((*node).halt)()
		return starts
	case Starts:
		starts()
	case Crashes:
		each((*node).kill)()
		return starts
	case Stops:
		each(func(n *node) { n.do((*process).stop) })()
		return starts
	case Respawns:
		each((*node).respawn)()
	case Restarts:
		each(func(n *node) { n.restart(f.For) })()
	case GoesStandalone:
		each((*node).beginStandalone)()
		return endsStandalone
	case EndsStandalone:
		endsStandalone()
	case Freezes:
		each(func(n *node) {
			if n.process != nil {
				n.process.frozen = forever
			}
		})()
		return thaws
	case Thaws:
		thaws()
	case Cut:
		return unplug(f, nodes, cut(r.lan, r.mesh))
	case CutLAN:
		return unplug(f, nodes, cut(r.lan))
	case CutMesh:
		return cut(r.mesh)
	case DeafMesh:
		block(others, nodes, 1, r.mesh)
		return func() { block(others, nodes, -1, r.mesh) }
	case CutAdverts:
		return cut(r.adverts)
	case Breaks:
		condition("simulated fault")()
		return condition("")
	case Mends:
		condition("")()
	case Heals:
		each(func(n *node) { n.unplugged = 0 })()
		for _, way := range [][][]int{r.lan, r.mesh, r.adverts} {
			for _, n := range nodes {
				for k := range way {
					way[n.id][k], way[k][n.id] = 0, 0
				}
			}
		}
	}
	return nil
}

// unplug also cuts nodes from the gateways, unless the fault names the other side. It extends undo.
func unplug(f *Fault, nodes []*node, undo func()) func() {
	if len(f.From) > 0 {
		return undo
	}
	for _, n := range nodes {
		n.unplugged++
	}
	return func() {
		undo()
		for _, n := range nodes {
			n.unplugged = max(n.unplugged-1, 0)
		}
	}
}

// block adjusts the number of faults on the paths from some nodes to others.
func block(from, to []*node, by int, ways ...[][]int) {
	for _, way := range ways {
		for _, a := range from {
			for _, b := range to {
				if a != b {
					way[a.id][b.id] = max(way[a.id][b.id]+by, 0)
				}
			}
		}
	}
}

func blockBoth(nodes, others []*node, by int, ways ...[][]int) {
	block(nodes, others, by, ways...)
	block(others, nodes, by, ways...)
}
