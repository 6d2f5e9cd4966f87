package status

import (
	"io"
	"slices"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// fencingSummary says in a word or two whether the addresses are fenced. It is empty if that is
// unknown. It is also empty during an outage of fenced addresses, where it would read as if a node had been shot.
func (s *Status) fencingSummary() string {
	anyFenced := slices.ContainsFunc(s.Instances, func(i Instance) bool { return i.Fencing.Fenced })
	anyUnfenced := slices.ContainsFunc(s.Instances, func(i Instance) bool { return i.Fencing.Advice != "" })
	switch {
	case anyFenced && anyUnfenced:
		return "Partly fenced"
	case anyFenced && s.Service.State == NotServed:
		return ""
	case anyFenced:
		return "Fenced"
	case anyUnfenced:
		return "Not fenced"
	}
	return ""
}

// writeFencing prints which instances are not fenced, and how to fence them. During a fault that
// would distract, so only the headline says it.
func (s *Status) writeFencing(w io.Writer) {
	if hasFault := s.Service.Reason != "" && s.Service.Reason != reasoncode.NoBackup; hasFault {
		return
	}
	s.writeAdvice(w, "not fenced against split-brain", func(i *Instance) string { return i.Fencing.Advice })
}

// writeUnrouted prints the instances whose addresses nothing is known to route.
func (s *Status) writeUnrouted(w io.Writer) {
	s.writeAdvice(w, "spread over subnets", func(i *Instance) string { return i.Unrouted })
}

// writeAdvice prints one line for each different advice, with the instances that are in that state.
func (s *Status) writeAdvice(w io.Writer, state string, adviceOf func(*Instance) string) {
	const maxNames = 6
	var texts, lines []string
	names := map[string][]string{}
	for n := range s.Instances {
		text := adviceOf(&s.Instances[n])
		if text == "" {
			continue
		}
		if names[text] == nil {
			texts = append(texts, text)
		}
		names[text] = append(names[text], s.Instances[n].Name)
	}
	for _, text := range texts {
		verb := phrase.Either(len(names[text]) == 1, " is ", " are ")
		lines = append(lines, phrase.FirstOf(names[text], maxNames)+verb+state+". "+text+".")
	}
	section(w, lines...)
}
