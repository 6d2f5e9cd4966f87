package election

import (
	"math/rand/v2"
	"testing"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
)

// elect runs the election on each of 49 backups, and returns the number of queries and the
// priorities of the winners.
func elect(chance func(priority uint8) Chance) (queries int, winners []uint8) {
	var members []veto.NodeID
	for _, n := range rand.New(rand.NewPCG(1, 1)).Perm(49) {
		members = append(members, veto.NodeID{byte(101 + n), 1}) // the first byte is its priority
	}
	for _, id := range members {
		self := backup()
		self.Priority, self.Chance = id[0], chance(id[0])
		var others []veto.NodeID
		for _, other := range members {
			if other != id {
				others = append(others, other)
			}
		}
		var e Election
		e.Released(now, holder)
		for query, _ := e.Start(now, self, others, 1); len(query.To) > 0; query = e.Next(now, self) {
			queries += len(query.To)
			for _, to := range query.To {
				if e.Reply(now, self, &veto.Answer{From: to, Nonce: query.Nonce, Kind: veto.NotHolding, Candidate: true, Priority: to[0]}) {
					winners = append(winners, id[0])
				}
			}
		}
	}
	return queries, winners
}

func TestQueriesAmongFiftyNodes(t *testing.T) {
	const best = 149
	queries, winners := elect(func(uint8) Chance { return Unknown })
	if len(winners) != 1 || winners[0] != best || queries > 10*49 {
		t.Errorf("with fixed priorities: %d queries, winners %v", queries, winners)
	}
	queries, winners = elect(func(priority uint8) Chance {
		if priority == best {
			return Favourite
		}
		return Underdog
	})
	if len(winners) != 1 || winners[0] != best || queries != 48 {
		t.Errorf("in a pool: %d queries, winners %v", queries, winners)
	}
}
