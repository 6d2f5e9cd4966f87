package defence

import (
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

const (
	// sharedSilences is how many instances in a row must miss a claimant before it counts as gone for all. Fewer
	// are no proof, because it may have left only those instances.
	sharedSilences = 3
	// silenceKeptFor is how long an instance remembers a claimant that it has missed, so that the next instances
	// get their turns.
	silenceKeptFor = 5 * time.Second
)

// ShareDepartures applies the probes of some instances to the others, which may wait one second for each
// instance on their port until it is their turn. It is called after a Silent result, with the Machines of all
// instances. It returns the indexes of those for which the caller must do as for Announce.
func ShareDepartures(now vrrp.Instant, machines []*Machine) (survivors []int) {
	silences := countSilences(machines)
	for n, m := range machines {
		announces := false
		for _, r := range m.rivals {
			mayHaveClients := r.presence == replying || (r.presence == unconfirmed && r.hasLastWord())
			if mayHaveClients && silences[r.mac] >= sharedSilences {
				r.depart(now)
				announces = true
			}
		}
		if announces {
			survivors = append(survivors, n)
		}
	}
	return survivors
}

// countSilences counts, for each claimant, the instances that have missed it since its last claim or reply.
func countSilences(machines []*Machine) map[MAC]int {
	heardAt := map[MAC]vrrp.Instant{}
	for _, m := range machines {
		for _, r := range m.rivals {
			heardAt[r.mac] = max(heardAt[r.mac], r.claimedAt, r.repliedAt)
		}
	}
	silences := map[MAC]int{}
	for _, m := range machines {
		for _, r := range m.rivals {
			if !r.isShared && r.missedAt > heardAt[r.mac] {
				silences[r.mac]++
			}
		}
	}
	return silences
}
