package clonecheck

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"time"
)

// The search simulates members that die, move, are copied, restored and partitioned, and that
// decide with this package. Two disjoint groups of nodes must never both have a majority of the
// voters. Once the faults are over, each identity must take part again.

const tick = 250 * time.Millisecond

// disk is a node's persistent state, which a copy of the node also has.
type disk struct {
	term     uint64
	known    uint64
	copy     bool
	machine  *Machine
	voters   []string
	register Register
}

// host is a machine with the disk of a node.
type host struct {
	name     string
	addr     string
	identity string
	machine  Machine
	disk     disk
	group    int
	up, runs bool
	begun    time.Duration
	asked    time.Duration // when to start the next round of queries
	start    uint64
	register Register
	heard    map[string]life
	met      map[*host]bool
	vouched  bool
}

type life struct {
	at   time.Duration
	by   *host
	addr string
	left bool
}

type world struct {
	*rand.Rand
	now    time.Duration
	found  time.Duration // when two majorities were last seen
	moved  time.Duration // when the network was last cut or healed
	taken  string        // describes a start that has replaced a live node
	serial uint64
	hosts  []*host
	ids    []string
	counts map[string]int
	log    []string
	rules  rules
}

// rules are what a mutant breaks.
type rules struct {
	judge  func(*Application) Verdict
	answer func(*Register, time.Duration, string, Claim, Life) Word
	// superseded is how members, and the node itself, recognise an earlier start.
	superseded func(*Register, string, uint64) bool
	// blind makes a start ignore another machine with its own identity.
	blind bool
}

func sound() rules {
	return rules{judge: (*Application).Judge, answer: (*Register).Answer, superseded: (*Register).Superseded}
}

func (w *world) say(format string, args ...any) {
	w.log = append(w.log, fmt.Sprintf("%8s ", w.now)+fmt.Sprintf(format, args...))
}

func (w *world) number() uint64 { w.serial++; return w.serial }

func newWorld(seed uint64, n int, r rules) *world {
	w := &world{Rand: rand.New(rand.NewPCG(seed, 0)), counts: map[string]int{}, rules: r, serial: 100}
	for i := range n {
		w.ids = append(w.ids, string(rune('A'+i)))
	}
	for _, id := range w.ids {
		h := &host{name: id, addr: id, identity: id, machine: w.newMachine(), up: true, runs: true}
		h.disk.term, h.disk.voters, h.disk.register.Met = 1, w.ids, w.ids
		m := h.machine
		h.disk.machine = &m
		h.reset(w)
		w.hosts = append(w.hosts, h)
	}
	return w
}

func (w *world) newMachine() Machine {
	n := strconv.FormatUint(w.number(), 10)
	return Machine{Boot: "b" + n, Network: "n", Folder: "f" + n, Product: "p" + n, Cards: []string{"c" + n}}
}

func (h *host) reset(w *world) {
	h.begun, h.asked = w.now, w.now
	h.register, h.start = h.disk.register, w.number()
	h.heard, h.met = map[string]life{}, map[*host]bool{}
}

func (w *world) boot(h *host) {
	h.up, h.runs = true, false
	h.reset(w)
}

func (w *world) reaches(a, b *host) bool { return a != b && a.up && b.up && a.group == b.group }

// ask runs one round of queries to all reachable hosts.
func (w *world) ask(h *host, next uint64) Application {
	a := Application{Self: h.identity, Claim: Claim{Start: h.start, Term: h.disk.term, Next: next, Waited: w.now - h.begun}, Machine: h.machine, Former: h.disk.machine,
		Addrs: []string{h.addr}, Voters: h.disk.voters, Complete: true, Known: h.disk.known, Copy: h.disk.copy, Vouched: h.vouched}
	for _, o := range w.hosts {
		if !w.reaches(h, o) {
			continue
		}
		if o.identity == h.identity {
			if h.machine.Compare(h.disk.machine, nil) == Elsewhere && !w.rules.blind {
				a.Words = append(a.Words, Word{Heard: true, Addr: o.addr})
			}
			continue
		}
		l := Life{Ago: w.now - o.begun, Answered: -1}
		if x, ok := o.heard[h.identity]; ok {
			l = Life{Ago: w.now - x.at, Answered: w.now - x.at, Addr: x.addr, Left: x.left}
		}
		word := w.rules.answer(&o.register, w.now, h.identity, a.Claim, l)
		o.save()
		word.Node, word.Waits = o.identity, !o.runs
		word.Stayed = word.Waits && o.hasStayed()
		a.Words = append(a.Words, word)
	}
	return a
}

// hasStayed returns Verdict.Stayed for what the host knows so far.
func (h *host) hasStayed() bool {
	a := Application{Claim: Claim{Term: h.disk.term}, Known: h.disk.known, Machine: h.machine, Former: h.disk.machine}
	return a.Judge().Stayed
}

// save writes the persistent part of the register to the disk.
func (h *host) save() { h.disk.register = Register{Terms: h.register.Terms, Met: h.register.Met} }

// living returns another start of h's identity that has had a majority for some time, or nil.
func (w *world) living(h *host) *host {
	for _, o := range w.hosts {
		if o.identity == h.identity && w.majority(o) != nil && w.reaches(h, o) && w.now-max(w.moved, o.begun) > 2*Silence {
			return o
		}
	}
	return nil
}

func (w *world) apply(h *host) {
	beside := w.living(h)
	a := w.ask(h, 0)
	v := w.rules.judge(&a)
	if v.Next == Bind {
		a = w.ask(h, v.Term)
		if v = w.rules.judge(&a); v.Next != Begin {
			w.say("%s has the word of some", h.name)
		}
	}
	if v.Copy && !h.disk.copy {
		w.say("%s is a copy", h.name)
		w.counts["copies seen"]++
	}
	h.disk.known, h.disk.copy = v.Known, v.Copy
	if v.Next != Begin {
		return
	}
	if beside != nil {
		w.taken = fmt.Sprintf("%s takes the place of %s, which has a majority", h.name, beside.name)
	}
	h.runs, h.begun = true, w.now
	if v.Anew {
		h.register.Met = nil
	}
	h.save()
	m := h.machine
	h.disk.machine, h.disk.term, h.disk.copy = &m, v.Term, false
	w.say("%s begins as %s, term %d, place %d", h.name, h.identity, v.Term, v.Place)
	w.counts[fmt.Sprint("begun at place ", v.Place)]++
}

// acceptsAsMember reports whether a treats b as a member.
func (w *world) acceptsAsMember(a, b *host) bool {
	if !w.reaches(a, b) || !a.runs || !b.runs || a.identity == b.identity || w.rules.superseded(&a.register, b.identity, b.disk.term) {
		return false
	}
	l, ok := a.heard[b.identity]
	return !ok || l.by == b || l.left || w.now-l.at >= 5*time.Second // gossip keeps the address that it already has
}

func (w *world) step() {
	w.now += tick
	for _, i := range w.Perm(len(w.hosts)) {
		h := w.hosts[i]
		switch {
		case !h.up:
		case !h.runs:
			if w.now >= h.asked {
				h.asked = w.now + time.Second + time.Duration(w.IntN(4))*tick
				w.apply(h)
			}
		default:
			w.live(h)
		}
	}
}

func (w *world) live(h *host) {
	for _, o := range w.hosts {
		if !w.reaches(h, o) {
			delete(h.met, o)
			continue
		}
		if !o.runs || o.identity == h.identity {
			continue
		}
		// A node checks that it is not superseded when it meets a member, and from time to time.
		if !h.met[o] || w.IntN(20) == 0 {
			h.met[o] = true
			if w.rules.superseded(&o.register, h.identity, h.disk.term) {
				w.say("%s is superseded, says %s", h.name, o.name)
				h.disk.known = max(h.disk.known, o.register.Terms[h.identity])
				w.counts["superseded"]++
				w.boot(h)
				return
			}
		}
		if w.acceptsAsMember(h, o) {
			h.heard[o.identity] = life{at: w.now, by: o, addr: o.addr}
			if h.register.Note(o.identity, o.disk.term) {
				h.save()
			}
		}
	}
}

// majority returns the physical machines whose votes h could get, or nil if they are too few.
func (w *world) majority(h *host) []*host {
	if !h.runs || !h.up {
		return nil
	}
	out := []*host{h}
	for _, id := range w.ids {
		for _, o := range w.hosts {
			if o.identity == id && w.acceptsAsMember(h, o) && w.acceptsAsMember(o, h) {
				out = append(out, o)
				break
			}
		}
	}
	if len(out) <= len(w.ids)/2 {
		return nil
	}
	return out
}

// check looks for two majorities. Among five voters, a replaced start may be counted by a node that
// does not know it was replaced, together with a node that knows and has just arrived. That lasts
// until the newcomer replies, which is the next step.
func (w *world) check() error {
	if w.taken != "" {
		return errors.New(w.taken)
	}
	err := w.apart()
	if err != nil && len(w.ids) > 3 && w.now != w.found+tick {
		w.found = w.now
		return nil
	}
	return err
}

func (w *world) apart() error {
	var sets [][]*host
	for _, h := range w.hosts {
		if m := w.majority(h); m != nil {
			for _, s := range sets {
				if !slices.ContainsFunc(m, func(x *host) bool { return slices.Contains(s, x) }) {
					return fmt.Errorf("two majorities: %s and %s", names(s), names(m))
				}
			}
			sets = append(sets, m)
		}
	}
	return nil
}

func names(hosts []*host) string {
	var out []string
	for _, h := range hosts {
		out = append(out, h.name)
	}
	return strings.Join(out, "+")
}

func (w *world) pick() *host { return w.hosts[w.IntN(len(w.hosts))] }

// injectFault injects one random fault.
func (w *world) injectFault() {
	h := w.pick()
	var what string
	switch n := w.IntN(10); {
	case n < 2 && h.up:
		if what = "dies"; n == 0 {
			what = "leaves"
			w.farewell(h)
		}
		h.up, h.runs = false, false
	case n < 5 && !h.up:
		what = "starts"
		if n > 2 {
			what = "reboots"
			h.machine.Boot = "b" + strconv.FormatUint(w.number(), 10)
		}
		if n > 3 {
			what = "is renumbered"
			h.addr = "a" + strconv.FormatUint(w.number(), 10)
		}
		w.boot(h)
	case n < 6 && !h.up && w.doubts() < len(w.ids)-1:
		what = "moves"
		h.machine = w.newMachine()
		w.boot(h)
	case n < 7 && len(w.hosts) < len(w.ids)+2 && w.doubts() < len(w.ids)-1:
		what = "is copied"
		c := *h
		c.name = h.name + "'"
		if w.IntN(2) == 0 { // a clone may have the address of its original too
			c.addr = c.name
		}
		c.machine = w.newMachine()
		c.up, c.runs = false, false
		c.reset(w)
		c.group = w.IntN(2)
		w.hosts = append(w.hosts, &c)
		if w.IntN(2) == 0 {
			w.boot(&c)
		}
	case n < 8 && len(w.hosts) == len(w.ids) && w.IntN(4) == 0:
		what = "and all others move"
		for _, o := range w.hosts {
			o.machine, o.group, o.addr = w.newMachine(), 0, "a"+strconv.FormatUint(w.number(), 10)
			w.boot(o)
		}
	default:
		what, w.moved = "cut", w.now
		if w.IntN(3) == 0 {
			what = "heal"
		}
		for _, o := range w.hosts {
			o.group = 0
			if what == "cut" {
				o.group = w.IntN(2)
			}
		}
	}
	w.counts[what]++
	groups := ""
	for _, o := range w.hosts {
		groups += fmt.Sprintf(" %s:%d", o.name, o.group)
	}
	w.say("%s %s%s", h.name, what, groups)
}

func (w *world) farewell(h *host) {
	for _, o := range w.hosts {
		if l, ok := o.heard[h.identity]; ok && l.by == h && w.reaches(h, o) {
			l.left = true
			o.heard[h.identity] = l
		}
	}
}

// doubts returns how many identities have a machine that cannot be told from one that has moved. If
// all do, a copy of the whole cluster looks like a cluster that has moved as a whole.
func (w *world) doubts() int {
	in := map[string]bool{}
	for n, h := range w.hosts {
		if n >= len(w.ids) || !h.runs && h.machine.Compare(h.disk.machine, nil) == Elsewhere {
			in[h.identity] = true
		}
	}
	return len(in)
}

// run simulates the cluster through a series of faults and then lets it recover.
func (w *world) run() error {
	for range 6 + w.IntN(20) {
		w.injectFault()
		for range 1 + w.IntN(60) {
			w.step()
			if err := w.check(); err != nil {
				return err
			}
		}
	}
	return w.settle()
}

// settle ends the faults: all networks work, and one machine of each identity runs. An operator has
// to vouch only if several identities are in doubt.
func (w *world) settle() error {
	w.say("the trouble is over")
	alive := map[string]*host{}
	for _, h := range w.hosts {
		if h.group = 0; alive[h.identity] == nil || h.runs && !alive[h.identity].runs {
			alive[h.identity] = h
		}
	}
	for _, h := range w.hosts {
		switch {
		case alive[h.identity] != h:
			h.up, h.runs = false, false
		case !h.up:
			w.boot(h)
		}
	}
	for round := range 2 {
		for range 200 {
			w.step()
			if err := w.check(); err != nil {
				return err
			}
		}
		var waiting []*host
		for _, id := range w.ids {
			if !alive[id].runs {
				waiting = append(waiting, alive[id])
			}
		}
		if len(waiting) == 0 {
			break
		}
		if len(waiting) == 1 && !waiting[0].disk.copy || round == 1 {
			return fmt.Errorf("%s wait after fifty quiet seconds", names(waiting))
		}
		w.counts["vouched"]++
		for _, h := range waiting {
			h.vouched = true
		}
	}
	for _, id := range w.ids {
		if h := alive[id]; len(w.majority(h)) != len(w.ids) {
			return fmt.Errorf("%s has %s after fifty quiet seconds", h.name, names(w.majority(h)))
		}
	}
	return nil
}
