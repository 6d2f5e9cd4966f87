package cluster

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
)

// claimant is a node that keeps asking for admission: a copy of the node that runs at original or,
// if that is empty, a moved node that lacks confirmation.
type claimant struct {
	name, from, original string
	start                uint64
	at                   time.Time
}

const (
	// claimantTTL is how long a claimant is reported after its last query. It asks about once a
	// second.
	claimantTTL = 15 * time.Second
	// movedAdmissionTime is the time after which a moved node would be admitted if the others had a
	// majority.
	movedAdmissionTime = clonecheck.Silence + 4*time.Second
)

// restartAdmissionTime is how long a node that restarts in place may take to be admitted. Its previous
// start was heard a moment ago, so it looks like a copy until then.
const restartAdmissionTime = 3 * time.Second

// isKeptOut reports whether a claimant has waited for longer than its admission should take. both is
// that field of the reply.
func (c *claimant) isKeptOut(waited time.Duration, both bool) bool {
	if c.original != "" {
		return waited > restartAdmissionTime
	}
	return waited > movedAdmissionTime && !both
}

func (m *Member) claimantAlarms() (out []status.Alarm) {
	currentView := sync.OnceValue(m.mesh.View) // most clusters have no claimant
	m.claimants.Range(func(uuid, v any) bool {
		c := v.(claimant)
		view := currentView()
		n, known := view.Find(uuid.(string))
		if known && n.Boot == c.start || time.Since(c.at) > claimantTTL {
			m.claimants.Delete(uuid) // it was admitted, as after a rename, or has stopped asking
			return true
		}
		if known {
			c.name = n.Name // the copy may have another name
		}
		a := status.NewAlarm(status.OfMesh, fmt.Sprintf(
			"%s runs at %s, and a host at %s has a copy of its data_dir and is kept out; run `keepmesh cluster reset` there to make it a separate node", c.name, c.original, c.from)).
			As(status.Advice)
		if c.original == "" {
			a = status.NewAlarm(status.OfMesh, fmt.Sprintf(
				"%s was moved to the host %s and has no vote there yet; if its previous machine stays off permanently, run `keepmesh cluster vouch` on that host", c.name, c.from))
		}
		out = append(out, a)
		return true
	})
	slices.SortFunc(out, func(a, b status.Alarm) int { return strings.Compare(a.Text, b.Text) })
	return out
}
