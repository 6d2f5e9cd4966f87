package whatif

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
// happen with nopreempt or equal priorities. The keys are the instances' first addresses. The levels of a
// pool decide its holders.
func (r *run) misplaced(s *status.Status) map[netip.Addr]string {
	holders := map[netip.Addr]string{}
	actual := map[string][]*status.Instance{}
	for i := range xslices.Refs(s.Instances) {
		actual[i.Name] = append(actual[i.Name], i)
	}
	for _, simulated := range r.instances {
		address, namesakes := netip.MustParseAddr(simulated.Addresses[0]), actual[simulated.Name]
		for _, i := range namesakes {
			isSame := len(namesakes) == 1 || slices.Contains(phrase.BareAddresses(i.Addresses()), simulated.Addresses[0])
			hasHolder := i.Held == status.ByOne && i.Pool == nil && i.Owner != ""
			if isSame && hasHolder && !slices.Contains(r.c.Holders(address), i.Owner) {
				holders[address] = i.Owner
			}
		}
	}
	return holders
}

// place moves instances to their holders. They stay there unless another node preempts without a delay.
func (r *run) place(holders map[netip.Addr]string) error {
	end := r.c.Reserve(holders)
	if err := r.settle(); err != nil {
		return err
	}
	end()
	return r.c.Run(r.c.Now() + r.preemption + time.Second)
}
