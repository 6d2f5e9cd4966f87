package incident

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Member is what a node gossips about its part in the delivery.
type Member struct {
	Name     string   `json:"-"`
	Channels Channels `json:"c,omitempty"`
	// IsReady is false while the node is still looking for the other members, and while it stops.
	IsReady    bool   `json:"y,omitempty"`
	IsReporter bool   `json:"r,omitempty"`
	IsWitness  bool   `json:"w,omitempty"`
	Ledger     uint64 `json:"l,omitempty"` // the hash of its ledger
	// Activity changes whenever something happens on the node that may start or end an alarm.
	Activity uint32 `json:"a,omitempty"`
}

// Reporter returns the name of the member that polls the status, or "" if none is ready. Each side
// of a partition has its own. A witness comes last, since it may not see the LAN. Otherwise the
// current reporter stays, so that a returning node interrupts no delivery.
func Reporter(members []Member) string {
	ready := slices.DeleteFunc(slices.Clone(members), func(m Member) bool { return !m.IsReady })
	if len(ready) == 0 {
		return ""
	}
	return slices.MinFunc(ready, compareMembers).Name
}

// Senders returns the names of the members that have a channel, the reporter first.
func Senders(members []Member, c Channels) (names []string) {
	for _, m := range slices.SortedFunc(slices.Values(members), compareMembers) {
		if m.Channels.Has(c) {
			names = append(names, m.Name)
		}
	}
	return names
}

func compareMembers(a, b Member) int {
	return cmp.Or(
		phrase.Bit(a.IsWitness)-phrase.Bit(b.IsWitness),
		phrase.Bit(b.IsReporter)-phrase.Bit(a.IsReporter),
		cmp.Compare(a.Name, b.Name),
	)
}
