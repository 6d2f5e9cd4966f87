package sim

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/internal/settings"
)

// trial is a search in which operators push configurations during random faults.
type trial struct {
	*pushed
	rnd    *rand.Rand
	policy string
	sheets map[uint64]*sheet // by version
	// beside tracks the addresses that two nodes hold although they can hear each other.
	beside map[couple]*together
	found  string
}

type couple struct {
	address netip.Addr
	a, b    string
}

// together is a period in which both nodes of a couple hold an address.
type together struct{ since, allowed time.Duration }

// longestBeside is how long two nodes that hear each other may both hold an address: until the
// slower one's next advert, or until the rollback of a push that a silent router does not obey.
const longestBeside = 3500 * time.Millisecond

func newTrial(t testing.TB, policy string, seed uint64, watch observers) *trial {
	t.Helper()
	rnd := rand.New(rand.NewPCG(seed, 9))
	first := newSheet(rnd, 3)
	old := ""
	if rnd.IntN(3) == 0 {
		old = strings.Replace(first.instances[0].text(1, 3), "@lb1", fmt.Sprintf("@old priority %d\n@lb1", []int{20, 250}[rnd.IntN(2)]), 1)
	}
	x := &trial{rnd: rnd, policy: policy, sheets: map[uint64]*sheet{firstVersion: first}, beside: map[couple]*together{}}
	x.pushed = newPushed(t, 3, policy, first.text(), old, Options{Seed: seed, Log: watch.log, Wire: watch.wire})
	for _, m := range x.members {
		m.saved = &image{m.journal, m.own}
	}
	x.watch, x.kept = x.notice, x.misses
	return x
}

// misses sometimes cuts a node off just as a version is kept, so that it rolls back alone.
func (x *trial) misses() {
	if x.rnd.IntN(3) == 0 {
		x.met["a node misses that it is kept"]++
		x.suffer(fmt.Sprintf("%s cut from the mesh for %dms", x.someone().Name, 20_000+x.rnd.IntN(30_000)))
	}
}

// notice records the addresses that have more than one holder.
func (x *trial) notice() {
	now := map[couple]bool{}
	for a, list := range x.held.open {
		if len(list) < 2 {
			continue
		}
		var who []*node
		for _, n := range x.nodes {
			if n.answersUntil(a) > x.now {
				who = append(who, n)
			}
		}
		for i := range who {
			for _, o := range who[i+1:] {
				c := couple{a, who[i].Name, o.Name}
				if !x.near(who[i], o) || !who[i].alive() || !o.alive() {
					continue
				}
				strange := o == x.outsider // the keepalived is always the last node
				if strange {
					c.a = "a member"
				}
				now[c] = true
				x.judge(&c, strange && x.unwatched(who[i], a))
			}
		}
	}
	for c := range x.beside {
		if !now[c] {
			delete(x.beside, c)
		}
	}
}

// judge records a finding if two nodes have both held an address for too long.
func (x *trial) judge(c *couple, excused bool) {
	t := x.beside[*c]
	if t == nil {
		t = &together{since: x.now, allowed: longestBeside}
		x.beside[*c] = t
	}
	if excused { // the push that watched it may have ended since
		t.allowed = forever
	}
	t.allowed = max(t.allowed, longestBeside+x.allowance(c))
	if x.now-t.since > t.allowed && x.found == "" {
		x.found = fmt.Sprintf("two holders that hear each other: %s and %s have %s since %.1f s", c.a, c.b, c.address, t.since.Seconds())
		x.log("!! %s", x.found)
	}
}

// unwatched reports whether nothing can detect that a keepalived ignores a node's adverts. Either no
// push watches the node, or the active version already clashes, because a released or returning node
// has brought it there.
func (x *trial) unwatched(n *node, a netip.Addr) bool {
	p := x.head.Push
	if p == nil || !slices.Contains(p.Names(), n.Name) || slices.Contains(p.Before.Wrong, "beside "+a.String()) {
		return true
	}
	old, kept := x.model(x.outsider.Name, x.texts[0]), x.model(n.Name, x.texts[x.head.Kept])
	return len(effects.Clashes([]effects.Router{{Name: "old", Now: old, Keeps: effects.Stranger, Lists: true}, {Name: n.Name, Next: kept}})) > 0
}

// allowance is the extra time allowed next to a keepalived, which sends no probes. It lasts until
// the leader gives up on a silent node, which takes longest if that node was told to apply the
// version and has not replied. A new leader restarts the wait, and without a leader the nodes roll
// back alone.
func (x *trial) allowance(c *couple) time.Duration {
	if x.outsider == nil || c.b != x.outsider.Name {
		return 0
	}
	silence := time.Duration(max(x.led, 1)) * rollout.Silence
	if x.leader != nil && len(x.leader.applying) > 0 {
		silence += rollout.Hold - rollout.Silence
	}
	if x.head.Push != nil {
		silence += x.head.Push.Options.Watch // a node in a later step is not missed any earlier
	}
	for _, m := range x.members {
		if m.journal.Trial != nil && (!x.writes(m) || x.head.Push == nil || x.head.Push.State == versions.Undoing) {
			return silence + rollout.Hold
		}
	}
	return silence
}

func (x *trial) suffer(text string) {
	f, err := ParseFault(text)
	if err == nil {
		err = x.Apply(f)
	}
	if err != nil {
		x.t.Fatal(err)
	}
}

func (x *trial) someone() *member { return x.members[x.rnd.IntN(len(x.members))] }

// operate performs one random operator action.
func (x *trial) operate() {
	by := x.someone()
	switch x.rnd.IntN(12) {
	case 0:
		x.detaches(by)
	case 1:
		by.journal.Detached = nil
		x.log("-- %s is released", by.Name)
	case 2, 3:
		x.joins(by)
	case 4, 5:
		x.isRestored(by)
	default:
		next := x.sheets[x.head.Kept].clone()
		for range 1 + x.rnd.IntN(2) {
			next.change()
		}
		o := versions.Options{Watch: time.Duration(2+x.rnd.IntN(12)) * time.Second, Now: x.outsider == nil && x.rnd.IntN(6) == 0}
		if x.rnd.IntN(5) == 0 {
			o.Skip = []string{x.someone().Name}
		}
		x.pushes(by, next, o)
	}
}

// detaches makes a member run its own file, which is either what it already runs or as old as the
// cluster.
func (x *trial) detaches(m *member) {
	if m.journal.Detached != nil || m.journal.Trial != nil || m.journal.Version == 0 || !m.alive() {
		return
	}
	own := m.own
	if x.rnd.IntN(2) == 0 {
		own = m.runs
	}
	all := x.known(m)
	if clashes := effects.ByItself(all, m.Name, x.model(m.Name, own)); len(clashes) > 0 {
		x.met["refused to detach"]++
		x.log("-- %s is not detached: %+v", m.Name, clashes[0])
		return
	}
	if err := m.journal.Detach(x.time(), time.Duration(x.rnd.IntN(3))*time.Minute); err != nil {
		x.t.Fatal(err)
	}
	m.own = own
	x.met["somebody detaches a node"]++
	x.log("-- %s is detached", m.Name)
}

// joins replaces a member with a new machine, whose own file may be as old as the cluster.
func (x *trial) joins(m *member) {
	x.met["joins"]++
	own := x.texts[x.head.Kept]
	if x.rnd.IntN(2) == 0 {
		own = x.texts[firstVersion]
	}
	x.reinstall(m, configstore.Journal{}, own)
	x.log("-- a new %s joins", m.Name)
}

// isRestored resets a node's disk to an earlier state, as a restored backup or a clone would.
func (x *trial) isRestored(m *member) {
	if m.saved != nil {
		x.met["copies"]++
		x.reinstall(m, m.saved.journal, m.saved.own)
		x.log("-- a copy of the disk of %s runs in its place", m.Name)
	}
	m.saved = &image{m.journal, m.own}
	if t := m.journal.Trial; t != nil {
		trial := *t
		m.saved.journal.Trial = &trial
	}
}

func (x *trial) pushes(by *member, next *sheet, o versions.Options) {
	switch why := x.push(by, next.text(), o); {
	case why == "":
		x.met["pushes"]++
		x.sheets[x.head.Last] = next
	case x.head.Push == nil && x.writes(by):
		x.met["refused"]++
		x.log("-- refused: %s", why)
	}
}

// run performs one search and returns its finding, or "".
func (x *trial) run() string {
	x.live(beginning)
	for end := x.now + 4*time.Minute; x.now < end && x.found == ""; {
		if x.rnd.IntN(2) == 0 {
			x.operate()
		} else {
			kind, longest := onMesh[x.rnd.IntN(len(onMesh))], []int{500, 5_000, 30_000}[x.rnd.IntN(3)]
			x.suffer(fmt.Sprintf("%s %s for %dms", x.someone().Name, kind, 1+x.rnd.IntN(longest)))
			x.met[kind]++
		}
		x.live(time.Duration(x.rnd.Int64N(int64(10 * time.Second))))
	}
	x.kept = func() {} // that was the last fault
	for _, end := range []string{"all heals", "all thaws", "all starts"} {
		x.suffer(end)
		x.live(100 * time.Millisecond) // a stalled node may have been told to stop
	}
	for _, m := range x.members {
		m.journal.Detached = nil
	}
	x.live(90 * time.Second) // the last faults expire, and the last push ends
	if len(x.head.Without) > 0 {
		x.pushes(x.members[0], x.sheets[x.head.Kept].clone(), versions.Options{Now: true, Force: true})
		x.live(time.Minute)
	}
	return x.settled()
}

// settled returns what is still wrong after all faults have ended, or "".
func (x *trial) settled() string {
	switch {
	case x.found != "":
		return x.found
	case x.policy == "quorum" && len(x.Forbidden()) > 0:
		return "two holders: " + x.Forbidden()[0].String()
	case x.head.Push != nil:
		return "the push has not ended"
	}
	for _, m := range x.members {
		if m.journal.Version != x.head.Kept || m.journal.Trial != nil {
			return fmt.Sprintf("%s runs version %d, and the cluster has agreed on %d", m.Name, m.journal.Version, x.head.Kept)
		}
	}
	// A sync group has no holder while a keepalived holds one of its instances.
	if x.outsider != nil && len(x.outsider.holds()) > 0 {
		return ""
	}
	for _, late := range x.Shifts(x.now - 10*time.Second) {
		if !x.isMissingOnAMember(late.Address) {
			return "not settled: " + late.String()
		}
	}
	return ""
}

// isMissingOnAMember reports whether an address is held only while certain nodes hold its instance.
func (x *trial) isMissingOnAMember(a netip.Addr) bool {
	return slices.ContainsFunc(x.members, func(m *member) bool { return !m.has(a) })
}

func (n *node) has(a netip.Addr) bool {
	return slices.ContainsFunc(n.VRRP.Instances, func(s *settings.Instance) bool { return slices.Contains(addressesOf(s), a) })
}

// searchPushes performs one run and returns its finding, or "".
func searchPushes(t testing.TB, s *scenario, seed uint64, watch observers) string {
	x := newTrial(t, s.policy, seed, watch)
	defer x.Close()
	found := x.run()
	met.add(x.met)
	if x.outsider != nil {
		return found // it may hold one instance of a sync group, or have other addresses
	}
	return searchRecoveryOf(t, x.Cluster, slices.DeleteFunc(slices.Clone(x.Addresses()), x.isMissingOnAMember), found)
}

// Without faults, each change becomes active and causes no more downtime than a takeover.
func TestEachChangeBecomesActive(t *testing.T) {
	for k := range changes {
		if changes[k].name == "an address that goes to one node" {
			continue // nobody has the address while another node holds the instance
		}
		for seed := uint64(1); seed <= 4; seed++ {
			s := newSheet(rand.New(rand.NewPCG(seed, 3)), 3)
			w := newPushed(t, 3, "availability", s.text(), "", Options{Seed: seed})
			w.live(20 * time.Second)
			// Each change is also reverted.
			for _, next := range []*sheet{s.clone(), s} {
				if next != s && !changes[k].do(next) {
					break
				}
				since, before := w.now, w.Addresses()
				if why := w.push(w.members[0], next.text(), versions.Options{Watch: 5 * time.Second}); why != "" {
					t.Fatalf("%s, seed %d: %s", changes[k].name, seed, why)
				}
				w.live(time.Minute)
				if last := w.head.History[len(w.head.History)-1]; last.Outcome != versions.Kept {
					t.Errorf("%s, seed %d: the outcome is %s: %s", changes[k].name, seed, last.Outcome, last.Why)
				}
				for _, x := range w.Shifts(since) { // only addresses that existed before count
					if slices.Contains(before, x.Address) && x.To-x.From > 1500*time.Millisecond {
						t.Errorf("%s, seed %d: %s", changes[k].name, seed, x)
					}
				}
			}
			w.Close()
		}
	}
}
