package sim

import (
	"fmt"
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// pushed is a cluster whose nodes run pushed configurations. The daemon's own code decides a push's
// effect on holders, the order of the nodes, the verdict and what each node runs. This type models
// the rest: the log, which a majority writes, and the replies of reachable nodes.
type pushed struct {
	*Cluster
	t        testing.TB
	mesh     *config.Mesh
	members  []*member
	outsider *node // a keepalived in the groups; nil: none
	texts    map[uint64]string
	models   map[reading]*config.Config
	head     versions.Head
	revision uint64
	leader   *leader
	led      int            // how many leaders the current push has had
	met      map[string]int // counts of what has happened, by name
	watch    func()         // called several times a second
	kept     func()         // called when a version is kept, before any node knows
}

// member is a node's disk state, and the configuration that its process was told to run.
type member struct {
	*node
	journal configstore.Journal
	own     string // its own file
	runs    string
	alone   bool          // it is outdated: the others may run a newer version
	busy    time.Duration // when its reload ends
	heard   time.Duration // when it last had a majority
	away    configstore.Away
	seen    uint64 // the last version that was pushed while it was present
	started uint64 // how often its daemon was started
	saved   *image // a backup
}

// image is the configuration state in a copy of a node's disk.
type image struct {
	journal configstore.Journal
	own     string
}

// leader is a member that leads a push.
type leader struct {
	of      *member
	push    string
	machine *rollout.Machine
	judge   rollout.Judge
	seen    map[string]rollout.Seen
	// applying has the nodes that were told to apply the version. The request is repeated until they
	// report that they run it.
	applying map[string]bool
}

const firstVersion = 1

// newPushed starts nodes that run a version of the cluster already.
func newPushed(t testing.TB, count int, policy, text string, keepalived string, opt Options) *pushed {
	t.Helper()
	w := &pushed{t: t, mesh: &config.Mesh{}, texts: map[uint64]string{firstVersion: text}, models: map[reading]*config.Config{}, revision: 1, met: map[string]int{}, watch: func() {}, kept: func() {}}
	w.mesh.Fencing.Policy = policy
	w.head = versions.Head{Kept: firstVersion, Last: firstVersion, History: []versions.Entry{{Version: firstVersion, Outcome: versions.Kept}}}
	var list []Node
	for n := range count {
		name := fmt.Sprintf("lb%d", n+1)
		list = append(list, Node{Name: name, VRRP: w.settings(name, text), Mesh: true})
	}
	if keepalived != "" {
		w.texts[0] = keepalived
		v, _ := translate.VRRP(w.model("old", keepalived), nil)
		list = append(list, Node{Name: "old", VRRP: v, Refuses: otherList})
	}
	c, err := New(list, opt)
	if err != nil {
		t.Fatal(err)
	}
	w.Cluster = c
	for _, n := range c.nodes {
		if n.Refuses != nil {
			w.outsider = n
			continue
		}
		w.members = append(w.members, &member{node: n, journal: configstore.Journal{Version: firstVersion, Cluster: "c", Revision: 1}, own: text, runs: text})
	}
	return w
}

// reading is a configuration as one node reads it.
type reading struct{ node, text string }

func (w *pushed) model(name, text string) *config.Config {
	if c := w.models[reading{name, text}]; c != nil {
		return c
	}
	c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{NodeID: name})
	if c == nil {
		w.t.Fatal(problems)
	}
	w.models[reading{name, text}] = c
	return c
}

func (w *pushed) settings(name, text string) (v settings.VRRP) {
	v, _ = translate.VRRP(w.model(name, text), w.mesh)
	return v
}

func (w *pushed) time() clock.Time {
	return clock.Time{Boot: "b", Since: w.now, Wall: time.Unix(1e9, 0).Add(w.now)}
}

// alive reports whether the node's daemon is running and not frozen.
func (n *node) alive() bool { return n.up && n.process != nil && n.process.frozen <= n.cluster.now }

// reaches reports whether two members can talk over the mesh.
func (w *pushed) reaches(a, b *node) bool {
	m := w.routes.mesh
	return a.alive() && b.alive() && (a == b || m[a.id][b.id]+m[b.id][a.id] == 0)
}

// near reports whether all traffic, including adverts, passes between two nodes on the LAN.
func (w *pushed) near(a, b *node) bool {
	l, x := w.routes.lan, w.routes.adverts
	return a == b || l[a.id][b.id]+l[b.id][a.id]+x[a.id][b.id]+x[b.id][a.id] == 0
}

// writes reports whether a member reaches a majority, which it needs to write or read the log.
func (w *pushed) writes(m *member) bool {
	n := 0
	for _, o := range w.members {
		if w.reaches(m.node, o.node) {
			n++
		}
	}
	return n > len(w.members)/2
}

func (w *pushed) member(name string) *member {
	return w.members[slices.IndexFunc(w.members, func(m *member) bool { return m.Name == name })]
}

// seen returns a member's report, as the daemon builds it.
func (w *pushed) seen(m *member) rollout.Seen {
	s := rollout.Seen{Node: m.Name, At: w.now, Runs: m.onTrial(w.head.Push)}
	for _, v := range m.process.speaker.Views() {
		x := rollout.Instance{Name: v.Name, State: v.State.String(), Reason: v.Reason, DownMS: v.DownInterval.Milliseconds()}
		for _, a := range m.settingsOf(v.Name).VIPs {
			x.VIPs = append(x.VIPs, a.Prefix.String())
		}
		s.Instances = append(s.Instances, x)
	}
	return s
}

func (n *node) settingsOf(name string) *settings.Instance {
	for k := range n.VRRP.Instances {
		if n.VRRP.Router.Instances[k].Name == name {
			return n.VRRP.Instances[k]
		}
	}
	return &settings.Instance{}
}

func (m *member) onTrial(p *versions.Push) bool {
	return p != nil && m.journal.Trial != nil && m.journal.Trial.Push == p.ID && m.busy <= m.cluster.now
}

// answered returns the results of probing the LAN for the held addresses.
func (w *pushed) answered(seen []rollout.Seen) rollout.Answered {
	out := rollout.Answered{At: w.now}
	for _, q := range rollout.Questions(seen) {
		a, err := netip.ParsePrefix(q.VIP)
		if err != nil {
			w.t.Fatal(err)
		}
		switch count := w.hosts(w.member(q.Asker).node, a.Addr()); {
		case count == 0 && !q.Holds:
			out.None = append(out.None, q.VIP)
		case count > 1 || count > 0 && q.Holds:
			out.Several = append(out.Several, q.VIP)
		}
	}
	return out
}

// hosts counts the hosts that reply to a node's probe for an address.
func (w *pushed) hosts(by *node, a netip.Addr) (count int) {
	l := w.routes.lan
	for _, n := range w.nodes {
		if n != by && n.answersUntil(a) > w.now && l[n.id][by.id]+l[by.id][n.id] == 0 {
			count++
		}
	}
	return count
}

// known returns a member's view of all members.
func (w *pushed) known(by *member) []effects.Member {
	var out []effects.Member
	for _, m := range w.members {
		x := effects.Member{Name: m.Name, Answers: w.reaches(by.node, m.node), Detached: m.journal.Detached != nil}
		x.OnLAN = !x.Answers && m.up && w.onLAN(m.node)
		x.Runs, x.Due = w.model(m.Name, m.runs), w.model(m.Name, w.texts[w.head.Kept])
		out = append(out, x)
	}
	return out
}

// givenUp is how long gossip still counts on a silent member, which takes longer here. Until then, a
// push queries that member and fails.
const givenUp = 5 * time.Second

// routers returns the routers that share addresses, as seen by the member that starts a push.
func (w *pushed) routers(by *member, text string, skip []string) (routers []effects.Router, takes []*member) {
	for _, m := range w.members {
		if !w.reaches(by.node, m.node) && w.now-m.heard < givenUp {
			return nil, nil
		}
		if w.reaches(by.node, m.node) && m.journal.Detached == nil && !slices.Contains(skip, m.Name) {
			takes = append(takes, m)
		}
	}
	members := w.known(by)
	for n := range members {
		members[n].Skipped = slices.Contains(skip, members[n].Name)
	}
	routers = effects.ByPush(members, func(name string) bool { return slices.Contains(takes, w.member(name)) }, func(name string) *config.Config { return w.model(name, text) })
	for n, r := range routers {
		if n > 0 && routers[n-1].Name == r.Name {
			continue
		}
		switch r.Keeps {
		case effects.Detached:
			w.met["detached"]++
		case effects.LeftOut:
			w.met["left out"]++
		case effects.CutOff:
			w.met["cut off"]++
		case effects.Absent:
			w.met["away"]++
		case effects.Reached, effects.Stranger:
		}
	}
	// A router that sends no adverts is unknown.
	if s := w.outsider; s != nil && s.alive() && len(s.holds()) > 0 && slices.ContainsFunc(w.members, func(m *member) bool { return m.alive() && w.near(m.node, s) }) {
		w.met["keepalived is heard"]++
		routers = append(routers, effects.Router{Name: s.Name, Now: w.model(s.Name, w.texts[0]), Keeps: effects.Stranger, Lists: true})
	}
	return routers, takes
}

// onLAN reports whether some node gets a reply from n on the LAN, as a push checks by ARP.
func (w *pushed) onLAN(n *node) bool {
	l := w.routes.lan
	return slices.ContainsFunc(w.nodes, func(o *node) bool { return o != n && o.alive() && l[o.id][n.id]+l[n.id][o.id] == 0 })
}

// holds returns the instances for which a node is MASTER.
func (n *node) holds() (names []string) {
	if n.process == nil {
		return nil
	}
	for _, v := range n.process.speaker.Views() {
		if v.State == vrrp.Active {
			names = append(names, v.Name)
		}
	}
	return names
}

// push runs the push command on a member. It returns the reason for a refusal, or "".
func (w *pushed) push(by *member, text string, o versions.Options) string {
	if w.head.Push != nil || !w.writes(by) {
		return "busy, or no quorum"
	}
	routers, takes := w.routers(by, text, o.Skip)
	if routers == nil {
		return "a node does not answer"
	}
	verdict := effects.Judge(routers)
	switch {
	case verdict.Refusal != "" && !o.Force:
		return verdict.Refusal
	case len(takes) == 0:
		return "every node is detached"
	}
	p := versions.Push{ID: fmt.Sprintf("p%d", w.head.Last+1), Version: w.head.Last + 1, Former: w.head.Kept, State: versions.Trying, Options: o, Together: verdict.Together}
	var seen []rollout.Seen
	for _, m := range takes {
		seen = append(seen, w.seen(m))
		p.Nodes = append(p.Nodes, versions.Node{Name: m.Name})
	}
	if verdict.Unsettles {
		p.Patience = rollout.Patience(seen)
	}
	p.Before = rollout.Before(seen, w.answered(seen))
	w.texts[p.Version], w.led = text, 0
	w.head.Begin(versions.Entry{Version: p.Version, Outcome: versions.Pending}, p)
	w.revision++
	w.log("-- %s pushes version %d to %v, together %v", by.Name, p.Version, p.Names(), p.Together)
	return ""
}

// live advances time, and runs the periodic work of the nodes and the leader several times a second.
func (w *pushed) live(d time.Duration) {
	const pace = 250 * time.Millisecond
	for end := w.now + d; w.now < end; {
		if err := w.Run(min(w.now+pace, end)); err != nil {
			w.t.Fatal(err)
		}
		for _, m := range w.members {
			w.follow(m)
		}
		w.lead()
		w.watch()
	}
}

// follow runs a node's own logic: it checks its deadline, and follows the log if it can reach it.
func (w *pushed) follow(m *member) {
	if !m.alive() {
		return // it checks again when it starts or resumes
	}
	if n := m.starts - m.respawns; m.started != n {
		m.started, m.away, m.seen = n, configstore.Away{}, 0
		if !slices.ContainsFunc(w.members, func(o *member) bool { return o != m && w.reaches(m.node, o.node) }) {
			m.journal.StartAlone("it reaches nobody", time.Time{})
		}
	}
	m.journal.Expire(w.time())
	if w.writes(m) {
		m.heard = w.now
		a := w.agreed(m)
		a.Whole = true
		if m.journal.Course(a, m.journal.Version) == configstore.Change {
			m.journal.Agree(a, time.Time{})
		}
	}
	w.reload(m)
	w.compares(m)
}

// agreed returns the log's state as a member sees it.
func (w *pushed) agreed(m *member) versions.Agreed {
	a := w.head.Agreed(m.Name, "c", w.revision)
	if configstore.Attends(m.away.Since(), w.now) {
		m.seen = w.head.Last
	}
	a.Missed = w.head.Last > m.seen
	return a
}

// compares tells the vrrp process whether the others may have agreed on a version without this node,
// as the control process does.
func (w *pushed) compares(m *member) {
	tell := m.away.Look(w.now, w.writes(m), func() bool {
		return m.busy <= w.now && m.journal.IsCurrent(w.agreed(m), m.journal.Version)
	}, func() bool { return m.journal.Trial != nil })
	if s := m.away.Standing; tell && (s == configstore.Present || configstore.Elsewhere(len(w.members), true)) {
		m.do(func(p *process) {
			p.speaker.SetStanding(outdated.Standing{Apart: s == configstore.Apart, Behind: s == configstore.Behind})
		})
	}
}

// inForce returns the configuration that a node's journal selects, and whether it is outdated.
func (w *pushed) inForce(m *member) (text string, alone bool) {
	mark, _ := m.journal.Runs(nil, nil)
	if mark.Version == 0 {
		return m.own, mark.Alone != ""
	}
	return w.texts[mark.Version], mark.Alone != ""
}

// reload makes a node run its journal's configuration after a short delay.
func (w *pushed) reload(m *member) {
	want, alone := w.inForce(m)
	if m.runs == want && m.alone == alone {
		return
	}
	m.runs, m.alone, m.busy = want, alone, w.now+20*time.Millisecond+w.upTo(200*time.Millisecond)
	next := w.settings(m.Name, want)
	next.Router.MayBeOld = alone
	w.at(m.busy, func() {
		if m.runs == want && m.alone == alone {
			next.Inherit(&m.VRRP)
			if err := w.Reload(m.Name, next); err != nil {
				w.failed = err
			}
		}
	})
}

// reinstall starts a member's machine with another disk.
func (w *pushed) reinstall(m *member, j configstore.Journal, own string) {
	m.halt()
	m.journal, m.own = j, own
	m.journal.StartAlone("it is alone", time.Time{})
	m.busy = 0
	m.runs, m.alone = w.inForce(m)
	next := w.settings(m.Name, m.runs)
	next.Router.MayBeOld = m.alone
	m.latest = &next
	m.boot()
}

// lead lets the leader advance the push.
func (w *pushed) lead() {
	p := w.head.Push
	if w.leader != nil && (p == nil || w.leader.push != p.ID || !w.writes(w.leader.of)) {
		w.leader = nil
	}
	if p == nil {
		return
	}
	if w.leader == nil {
		at := slices.IndexFunc(w.members, w.writes)
		if at < 0 {
			return
		}
		l := &leader{of: w.members[at], push: p.ID, judge: rollout.Judge{Baseline: p.Before, Together: p.Together}, seen: map[string]rollout.Seen{}, applying: map[string]bool{}}
		var nodes []rollout.Candidate
		for _, node := range p.Nodes {
			n := rollout.Candidate{Name: node.Name, Holds: math.MaxInt}
			if m := w.member(node.Name); w.reaches(l.of.node, m.node) {
				n.Holds = len(m.holds())
			}
			nodes = append(nodes, n)
		}
		l.machine = rollout.New(rollout.PlanOf(p, nodes, 0), rollout.PhaseOf(p.State), p.Why, w.now)
		w.leader, w.led = l, w.led+1
	}
	w.step(rollout.Recorded{Phase: rollout.PhaseOf(p.State), Why: p.Why})
	for _, node := range p.Nodes {
		if w.leader == nil || w.head.Push != p && w.head.Push == nil {
			return
		}
		w.ask(w.member(node.Name))
	}
	w.step(rollout.Tick{})
	w.look()
}

// ask delivers a node's report to the leader, and extends that node's deadline.
func (w *pushed) ask(m *member) {
	l, p := w.leader, w.head.Push
	if l == nil || p == nil || !w.reaches(l.of.node, m.node) {
		return
	}
	w.apply(m)
	if w.leader == nil || w.head.Push == nil {
		return
	}
	if l.machine.Holds() {
		m.journal.Extend(p.ID, w.time().In(rollout.Hold))
	}
	l.seen[m.Name] = w.seen(m)
	r := rollout.Report{Node: m.Name, Asked: w.now, Runs: m.onTrial(p)}
	if b := m.journal.WentBack; b != nil && b.Push == p.ID {
		r.WentBack = b.Why
	}
	w.step(r)
}

// look lets the judge evaluate the nodes' latest reports.
func (w *pushed) look() {
	l, p := w.leader, w.head.Push
	if l == nil || p == nil || p.Options.Now || !l.machine.Holds() || len(l.seen) < len(p.Nodes) {
		return
	}
	var seen []rollout.Seen
	for _, name := range p.Names() {
		seen = append(seen, l.seen[name])
	}
	if bad, any := l.judge.Look(w.now, seen, w.answered(seen)); any {
		w.step(bad)
	} else if l.judge.Doubts {
		w.step(rollout.Doubt{})
	}
	w.step(rollout.Probed{Asked: w.now, IsDoubtful: l.judge.Doubts})
}

func (w *pushed) step(e rollout.Event) {
	l, p := w.leader, w.head.Push
	if l == nil || p == nil {
		return
	}
	for _, a := range l.machine.Step(w.now, e) {
		switch a := a.(type) {
		case rollout.ToApply:
			l.applying[a.Node] = true
			w.apply(w.member(a.Node))
		case rollout.ToGoBack:
			delete(l.applying, a.Node)
			if m := w.member(a.Node); w.reaches(l.of.node, m.node) {
				m.journal.Undo(p.ID, l.machine.Why(), a.Alone, time.Time{})
				w.reload(m)
			}
		case rollout.ToWrite:
			if rollout.Record(&w.head, a.Phase, l.machine.Why(), w.time().Wall) {
				w.revision++
				w.ended(p, a.Phase, l.machine.Why())
			}
		}
	}
}

func (w *pushed) apply(m *member) {
	l, p := w.leader, w.head.Push
	if !l.applying[m.Name] || !w.reaches(l.of.node, m.node) {
		return
	}
	if m.onTrial(p) {
		delete(l.applying, m.Name)
		return
	}
	if err := m.journal.Try(p.ID, p.Version, w.time().In(rollout.Hold)); err != nil {
		delete(l.applying, m.Name)
		w.step(rollout.Refused{Node: m.Name, Why: err.Error()})
		return
	}
	w.reload(m)
}

func (w *pushed) ended(p *versions.Push, phase rollout.Phase, why string) {
	w.log("-- version %d: %s %s", p.Version, phase, why)
	switch phase {
	case rollout.Keeping:
		w.met["kept"]++
		w.kept()
	case rollout.Over:
		w.met["undone"]++
	case rollout.Trying, rollout.Confirming, rollout.Undoing:
	}
}

// otherList reports whether keepalived before 2.3.3 would reject an advert because its number of
// addresses differs. keepalived 2.2.7 compares them in vrrp_in_chk.
func otherList(v *settings.VRRP, six bool, b []byte) bool {
	family := uint8(6)
	if !six {
		family = packet.FamilyIPv4
		h, err := packet.DecodeIPv4(b)
		if err != nil {
			return false
		}
		b = h.Payload
	}
	a, err := packet.Decode(b, family)
	if err != nil {
		return false
	}
	for k, s := range v.Instances {
		if key := &v.Router.Instances[k].Key; key.VRID == a.VRID && key.Family == family {
			return len(a.Addresses) != len(packet.AppendAddresses(nil, addressesOf(s)))
		}
	}
	return false
}
