package status

import (
	"fmt"
	"io"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// writeKeptConnections prints how complete each backup's copy of the connections is.
func (s *Status) writeKeptConnections(w io.Writer) {
	var lines []string
	for n := range s.Instances {
		if line := s.Instances[n].keptConnectionsText(); line != "" {
			lines = append(lines, line)
		}
	}
	section(w, lines...)
}

func (i *Instance) keptConnectionsText() string {
	if i.Kept == nil {
		return ""
	}
	sentences := []string{fmt.Sprintf("Balanced connections of %s: %d.", i.Name, i.Kept.Open)}
	var complete []string
	for _, c := range i.Kept.Copies {
		switch {
		case c.Complete:
			complete = append(complete, c.Node)
		case c.Problem == "":
			sentences = append(sentences, fmt.Sprintf("%s has copied %d so far.", c.Node, c.Copied))
		default:
			sentences = append(sentences, fmt.Sprintf("%s has a copy of %d (%s).", c.Node, c.Copied, c.Problem))
		}
	}
	if len(complete) > 0 {
		sentences = append(sentences, phrase.Listed(complete)+phrase.Either(len(complete) == 1, " has", " have")+" a complete copy.")
	}
	if len(i.Kept.Copies) == 0 {
		sentences = append(sentences, "No backup has a copy.")
	}
	return strings.Join(sentences, " ")
}

// KeptConnectionsNote says how many connections through virtual servers a move to a node is expected
// to lose. It is empty without keep_connections.
func (i *Instance) KeptConnectionsNote(to string) string {
	if i.Kept == nil {
		return ""
	}
	copied := ipc.ConnectionCopy{Problem: "the holder does not know it"}
	for _, c := range i.Kept.Copies {
		if c.Node == to {
			copied = c
		}
	}
	of := fmt.Sprintf("of %s through the virtual servers of %s", phrase.Plural(i.Kept.Open, "connection"), i.Name)
	missing := i.Kept.Open - copied.Copied
	switch {
	case copied.Complete:
		return fmt.Sprintf("expected to lose 0 %s; %s has a complete copy", of, to)
	case copied.Problem == "":
		return fmt.Sprintf("expected to lose up to %d %s; %s is still copying them", missing, of, to)
	}
	return fmt.Sprintf("expected to lose up to %d %s; the copy on %s is incomplete (%s)", missing, of, to, copied.Problem)
}
