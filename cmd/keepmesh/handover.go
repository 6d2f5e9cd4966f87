package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// maxHandoverLines is the number of instances up to which each gets a line. A longer list is summarised.
const maxHandoverLines = 10

// groupedBy splits a list into the parts with equal keys, in the order of their first elements.
func groupedBy[T any, K comparable](list []T, keyOf func(T) K) (groups [][]T) {
	index := map[K]int{}
	for _, x := range list {
		at, exists := index[keyOf(x)]
		if !exists {
			at = len(groups)
			index[keyOf(x)] = at
			groups = append(groups, nil)
		}
		groups[at] = append(groups[at], x)
	}
	return groups
}

// abridged names the first elements of a list, and counts the others.
func abridged[T any](list []T, nameOf func(T) string) string {
	names := make([]string, len(list))
	for n, x := range list {
		names[n] = nameOf(x)
	}
	return phrase.Abridged(names)
}

// printFailoverPlan prints the plan of a failover.
func printFailoverPlan(w io.Writer, moves []failover.Move) {
	type key struct{ instance, from, to string }
	keyOf := func(m failover.Move) key {
		return key{phrase.Either(len(moves) > maxHandoverLines, "", m.Instance), m.From, m.To}
	}
	for _, group := range groupedBy(moves, keyOf) {
		names := abridged(group, func(m failover.Move) string { return m.Instance })
		fmt.Fprintf(w, "%s: %s -> %s\n", names, group[0].From, group[0].To)
	}
}

// printHandedOver prints when each address was released and when its successor replied.
func printHandedOver(w io.Writer, done []client.HandedOver) {
	if len(done) <= maxHandoverLines {
		for n := range done {
			printHandover(w, done[n].Instance, &done[n])
		}
		return
	}
	type key struct{ from, to, problem string }
	for _, group := range groupedBy(done, func(h client.HandedOver) key { return key{h.From, h.To, h.Problem} }) {
		slowest := slices.MaxFunc(group, func(a, b client.HandedOver) int {
			first, _ := a.Gap()
			second, _ := b.Gap()
			return cmp.Compare(first, second)
		})
		subject := abridged(group, func(h client.HandedOver) string { return h.Instance })
		if _, isMeasured := slowest.Gap(); isMeasured && len(group) > 1 {
			fmt.Fprintf(w, "%s moved from %s to %s (%s). The longest gap was that of %s:\n",
				phrase.Plural(len(group), "instance"), slowest.From, orSomebody(slowest.To), subject, slowest.Instance)
			subject = slowest.Instance
		}
		printHandover(w, subject, &slowest)
	}
}

// printHandover prints one line, which begins with subject.
func printHandover(w io.Writer, subject string, h *client.HandedOver) {
	const clock = "15:04:05.000"
	switch gap, isMeasured := h.Gap(); {
	case isMeasured:
		own := ""
		if h.Skew > 0 && gap >= h.Skew { // a member of the mesh does not wait that long
			own = fmt.Sprintf(", including %d ms of VRRP's own delay", h.Skew.Milliseconds())
		}
		fmt.Fprintf(w, "%s: %s released the address at %s, %s answered at %s (no holder for %d ms%s)\n",
			subject, h.From, h.Released.Local().Format(clock), orSomebody(h.To), h.Reached.Local().Format(clock), gap.Milliseconds(), own)
	case h.Released.IsZero():
		fmt.Fprintf(w, "%s: %s took over from %s; the gap was not measured (%s)\n", subject, orSomebody(h.To), h.From, h.Problem)
	default:
		fmt.Fprintf(w, "%s: %s released the address at %s; the gap was not measured (%s)\n", subject, h.From, h.Released.Local().Format(clock), h.Problem)
	}
}
