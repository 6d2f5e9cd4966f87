package turn

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"
)

const modelSize = 3

type phase int

const (
	idle phase = iota
	contending
	hasTurn
	finished // or crashed; either way it has no flag
)

// modelNode is a node with one command. It reads the other nodes one at a time, in any order.
type modelNode struct {
	phase
	contender
	isRead, wasRaised [modelSize]bool // in the present reading
}

type model [modelSize]modelNode

// rule is contender.observe, or a mutant of it.
type rule func(c *contender, others []flag) bool

// steps returns the states that one step of a node leads to, apart from a crash.
func (m model) steps(at int, observe rule) (next []model) {
	with := func(change func(n *modelNode)) {
		after := m
		change(&after[at])
		next = append(next, after)
	}
	switch m[at].phase {
	case idle:
		with(func(n *modelNode) { n.phase, n.contender = contending, newContender(flagOf(at)) })
	case hasTurn:
		with(func(n *modelNode) { *n = modelNode{phase: finished} })
	case contending:
		var seen []flag
		for other := range m {
			if other != at && !m[at].isRead[other] {
				with(func(n *modelNode) { n.isRead[other], n.wasRaised[other] = true, m[other].isRaised })
			}
			if m[at].wasRaised[other] {
				seen = append(seen, flagOf(other))
			}
		}
		if len(next) == 0 {
			with(func(n *modelNode) {
				*n = modelNode{phase: contending, contender: n.contender}
				if observe(&n.contender, seen) {
					n.phase = hasTurn
				}
			})
		}
	case finished:
	}
	return next
}

// flagOf gives two nodes the same time. The order of the flags is independent of that of the arrivals.
func flagOf(at int) flag { return flag{ID: fmt.Sprint(at), Since: time.Unix(int64(at/2), 0).UTC()} }

func (m model) count(p phase) int {
	return len(slices.DeleteFunc(m[:], func(n modelNode) bool { return n.phase != p }))
}

// finishes reports whether all commands get their turn if the nodes continue in lockstep, without a crash.
func (m model) finishes(observe rule) bool {
	const maxRounds = 100
	for range maxRounds {
		for at := range m {
			if next := m.steps(at, observe); len(next) > 0 {
				m = next[0]
			}
		}
	}
	return m.count(finished) == modelSize
}

var (
	errTogether = errors.New("two commands have the turn")
	errStarved  = errors.New("a command never gets the turn")
)

// explore visits every interleaving, in which any node may crash at any time.
func explore(observe rule) (states int, err error) {
	isSeen := map[model]bool{{}: true}
	for queue := []model{{}}; len(queue) > 0; queue = queue[1:] {
		m := queue[0]
		if m.count(hasTurn) > 1 {
			return len(isSeen), fmt.Errorf("%w: %+v", errTogether, m)
		}
		if !m.finishes(observe) {
			return len(isSeen), fmt.Errorf("%w: %+v", errStarved, m)
		}
		for at := range m {
			crashed := m
			crashed[at] = modelNode{phase: finished}
			for _, next := range append(m.steps(at, observe), crashed) {
				if !isSeen[next] {
					isSeen[next] = true
					queue = append(queue, next)
				}
			}
		}
	}
	return len(isSeen), nil
}

func TestEachCommandGetsTheTurnAlone(t *testing.T) {
	states, err := explore((*contender).observe)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d states", states)
}

func TestExplorationFindsMutants(t *testing.T) {
	for name, c := range map[string]struct {
		observe rule
		want    error
	}{
		"a lowered flag suffices": {func(c *contender, others []flag) bool { c.observe(others); return len(others) == 0 }, errTogether},
		"later commands are ignored": {func(c *contender, others []flag) bool {
			return c.observe(slices.DeleteFunc(others, func(f flag) bool { return compareFlags(f, c.flag) > 0 }))
		}, errTogether},
		"no flag is lowered": {func(_ *contender, others []flag) bool { return len(others) == 0 }, errStarved},
		"every flag is lowered": {func(c *contender, others []flag) bool {
			mayGo := c.observe(others)
			c.isRaised = len(others) == 0
			return mayGo
		}, errStarved},
	} {
		if _, err := explore(c.observe); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}
