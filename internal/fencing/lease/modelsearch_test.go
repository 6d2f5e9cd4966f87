package lease

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
)

// This file has the breadth-first search of the exhaustive check in model_test.go, and prints its
// counterexamples.

// interner numbers distinct values, so that a state needs only a few bytes. Nothing is hashed with loss.
type interner[T comparable] struct {
	ids    map[T]uint32
	values []T
}

func (in *interner[T]) id(value *T) uint32 {
	id, known := in.ids[*value]
	if !known {
		if in.ids == nil {
			in.ids = map[T]uint32{}
		}
		id = uint32(len(in.values))
		in.ids[*value] = id
		in.values = append(in.values, *value)
	}
	return id
}

// stateKey identifies a world.
type stateKey struct {
	shared  uint32
	columns [modelVoters]uint32
}

// maxStates bounds the time and the memory of one search.
const maxStates = 3_000_000

// search visits every state that a model can reach.
type search struct {
	*model
	shareds interner[shared]
	columns interner[column]
	states  interner[stateKey] // in the order of their discovery, which is also the queue
	parents []uint32           // by state

	current    world // the state whose successors are visited
	currentKey stateKey

	violation string
	// These show that the search is not vacuous, for each holder.
	held     [modelHolders]bool
	tookOver [modelHolders]bool // it has had a lease while the other holder still counted a majority of expired grants
}

func (s *search) key(w *world) stateKey {
	k := s.currentKey // most steps change little
	if s.current.shared != w.shared {
		k.shared = s.shareds.id(&w.shared)
	}
	for n := range w.columns {
		if s.current.columns[n] != w.columns[n] {
			k.columns[n] = s.columns.id(&w.columns[n])
		}
	}
	if s.isSymmetric() {
		slices.Sort(k.columns[:])
	}
	return k
}

func (s *search) world(state uint32) world {
	k := s.states.values[state]
	w := world{shared: s.shareds.values[k.shared]}
	for n, id := range k.columns {
		w.columns[n] = s.columns.values[id]
	}
	return w
}

// explore searches until no state is left within maxSteps, two holders are found, or there are more than
// maxStates.
func explore(b bounds) *search {
	s := &search{model: newModel(b)}
	var current uint32
	s.visit = func(w *world) {
		if s.violation == "" && int(s.states.id(new(s.key(w)))) == len(s.parents) {
			s.parents = append(s.parents, current)
			s.inspect(w)
		}
	}
	s.visit(new(s.initial()))
	goesOn := func() bool { return len(s.parents) <= maxStates && s.violation == "" }
	for steps := 0; steps < cmp.Or(b.maxSteps, math.MaxInt) && int(current) < len(s.parents) && goesOn(); steps++ {
		for end := len(s.parents); int(current) < end && goesOn(); current++ {
			s.current, s.currentKey = s.world(current), s.states.values[current]
			s.successors(&s.current)
		}
	}
	return s
}

// inspect checks the invariant.
func (s *search) inspect(w *world) {
	for a := range modelAddresses {
		if w.holders[0].uses(a) && w.holders[1].uses(a) {
			s.violation = fmt.Sprintf("two holders: A and B both have a lease on address %d", a+1)
		}
	}
	for h := range w.holders {
		if !w.holders[h].uses(0) {
			continue
		}
		otherGrants := 0
		for n := range w.columns {
			if w.columns[n].views[1-h].granted[0] {
				otherGrants++
			}
		}
		s.held[h] = true
		s.tookOver[h] = s.tookOver[h] || otherGrants > modelVoters/2
	}
}

// path returns the states that lead to the last one found, without the initial state. No path is shorter.
func (s *search) path() (states []uint32) {
	for state := uint32(len(s.parents) - 1); state != 0; state = s.parents[state] {
		states = append(states, state)
	}
	slices.Reverse(states)
	return states
}

// counterexample repeats the path to the violation and describes each step.
func (s *search) counterexample() string {
	var text strings.Builder
	w := s.initial()
	s.logging = true
	for n, state := range s.path() {
		var found world
		s.visit = func(next *world) {
			if found.log == "" && s.key(next) == s.states.values[state] {
				found = *next
			}
		}
		s.successors(&w)
		fmt.Fprintf(&text, "%2d. %s\n", n+1, found.log)
		w = found
		w.log = ""
	}
	return text.String() + s.violation
}

func (w *world) note(text string) {
	if w.log != "" {
		w.log += "; "
	}
	w.log += text
}

func (m *model) note(w *world, text string) {
	if m.logging {
		w.note(text)
	}
}

func describeHolderCall(h int, c call, result *holderResult) string {
	voter, address := c.voter+1, c.address+1
	texts := map[action]string{
		sendRequest:    fmt.Sprintf("sends voter %d a request (%s)", voter, describeRequest(&result.request)),
		receiveReply:   fmt.Sprintf("gets the reply of voter %d", voter),
		claimAddress:   fmt.Sprintf("begins to claim address %d", address),
		releaseAddress: fmt.Sprintf("releases address %d", address),
		retryClaim:     fmt.Sprintf("retries its claim of address %d", address),
		resetClaim:     fmt.Sprintf("resets its claim of address %d", address),
		changeUrgency:  fmt.Sprintf("changes the urgency of address %d", address),
		limitVoter:     fmt.Sprintf("relies on voter %d for at most %d ms", voter, c.durations.rest),
		invalidate:     "was suspended meanwhile, and notices",
		inherit:        "restarts with its saved state",
		crash:          "crashes and starts again",
		learnSet:       fmt.Sprintf("is given voter set %d", c.version),
	}
	text := fmt.Sprintf("%c %s", 'A'+h, texts[c.action])
	if left := slices.Max(result.gate[:]); left > 0 && c.action != sendRequest {
		text += fmt.Sprintf(", and has a lease for %d ms", left)
	}
	return text
}

func describeRequest(d *datagram) string {
	text := fmt.Sprintf("%d ms", d.durations.rest)
	add := func(applies bool, format string, value any) {
		if applies {
			text += fmt.Sprintf(", "+format, value)
		}
	}
	add(d.durations.urgent != 0, "%d ms if urgent", d.durations.urgent)
	add(d.claims&^d.urgent != 0, "claims %v", addressesIn(d.claims&^d.urgent))
	add(d.urgent != 0, "claims %v as urgent", addressesIn(d.urgent))
	add(d.releases != 0, "releases %v", addressesIn(d.releases))
	add(d.shorten, "%s", "shortens")
	return text
}

func describeVoterCall(n int, c call, reply datagram) string {
	holder := 'A' + rune(c.holder)
	var answer string
	switch {
	case reply.kind == noDatagram:
		answer = "ignores"
	case reply.session == 0:
		answer = "declines"
	case reply.refused != 0:
		answer = "refuses"
	}
	texts := map[action]string{
		answerRequest:  fmt.Sprintf("%s %c's request", cmp.Or(answer, "grants"), holder),
		leave:          fmt.Sprintf("announces its stop to %c", holder),
		restartVoter:   "restarts with its memory",
		wipeVoter:      "restarts without its memory",
		hearSet:        fmt.Sprintf("hears of voter set %d", c.version),
		releaseCrashed: fmt.Sprintf("frees the removed addresses of %c's crashed process", holder),
	}
	return fmt.Sprintf("voter %d %s", n+1, texts[c.action])
}
