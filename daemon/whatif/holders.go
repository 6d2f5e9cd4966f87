package whatif

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/xslices"
)

// adopt gives the simulation the holders of the running cluster, whose pools may be uneven. It returns from
// when on the outcome counts, because the moves that led there say nothing.
func (r *run) adopt(s *status.Status, hasPools bool) (since time.Duration, err error) {
	if holders := r.misplaced(s); len(holders) > 0 {
		if err := r.place(holders); err != nil {
			return 0, err
		}
		since = r.c.Now()
	}
	if !hasPools {
		return since, nil
	}
	since = r.c.Now()
	r.c.StartPools()
	return since, r.c.Run(since + poolGossipTime)
}

// misplaced returns the real holder of each instance whose simulated election another node has won, as can
// happen with nopreempt or equal priorities. The levels of a pool decide its holders.
func (r *run) misplaced(s *status.Status) map[string]string {
	holders := map[string]string{}
	actual := map[string]string{}
	for i := range xslices.Refs(s.Instances) {
		if i.Held == status.ByOne && i.Pool == nil {
			actual[i.Name] = i.Owner
		}
	}
	for _, i := range r.instances {
		simulated := r.c.Holders(netip.MustParseAddr(i.Addresses[0]))
		if holder := actual[i.Name]; holder != "" && !slices.Contains(simulated, holder) {
			holders[i.Name] = holder
		}
	}
	return holders
}

// place moves instances to their holders. They stay there unless another node preempts without a delay.
func (r *run) place(holders map[string]string) error {
	end := r.c.Reserve(holders)
	if err := r.settle(); err != nil {
		return err
	}
	end()
	return r.c.Run(r.c.Now() + r.preemption + time.Second)
}
