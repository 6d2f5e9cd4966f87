package main

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/internal/util/termtext"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// removedNodes notes the previous members that the events mention, and whose own events are missing.
type removedNodes struct {
	notes   io.Writer
	members []string // the current ones; empty if they are unknown

	mentioned []string
	// isSettled has the nodes that have an event in the list, or a note.
	isSettled map[string]bool
}

// add takes the events in the order of their times.
func (r *removedNodes) add(e *events.Event) {
	if r.isSettled == nil {
		r.isSettled = map[string]bool{}
	}
	r.isSettled[e.Node] = true // a node that was renamed, or has joined again, still has its log
	switch {
	case e.Reason == reasoncode.MemberRemoved:
		name, _, _ := strings.Cut(e.Text, " ") // an event that was stored before capability 16 has no Member
		r.note(cmp.Or(e.Member, name))         // a new machine may have that name now
	case e.Member != "" && !slices.Contains(r.mentioned, e.Member):
		r.mentioned = append(r.mentioned, e.Member)
	}
}

// noteOthers notes the nodes whose removal has no event in the list. A node that removes itself takes
// that event with it.
func (r *removedNodes) noteOthers() {
	for _, node := range r.mentioned {
		if len(r.members) > 0 && !slices.Contains(r.members, node) {
			r.note(node)
		}
	}
}

func (r *removedNodes) note(node string) {
	if !r.isSettled[node] {
		fmt.Fprintf(r.notes, "note: the log of %s is missing, because that node was removed; `keepmesh moves` still lists its moves\n", termtext.Line(node))
	}
	r.isSettled[node] = true
}
