package lvs

import "net/netip"

// Recover prepares the event Start for a table that a crashed process has left, so that no working
// server leaves the kernel. Alpha checkers of such servers start as up, a quorum that hysteresis has
// kept stays, and lvs_flush is ignored. It returns the IDs of those checkers.
func (p *Planner) Recover(have *Table) (assumedUp []string) {
	if p.started || have == nil {
		return nil
	}
	type destination struct {
		service Key
		real    netip.AddrPort
	}
	weights := map[destination]int32{}
	for i := range have.Entries {
		for _, d := range have.Entries[i].Dests {
			weights[destination{have.Entries[i].Key, d.key()}] = d.Weight
		}
	}
	for _, v := range p.virtuals {
		service := v.services[0].Key
		for j := range v.reals {
			cfg := &v.cfg.Reals[j]
			weight, isInKernel := weights[destination{service, v.cfg.DestOf(cfg, service)}]
			p.cfg.Flush = p.cfg.Flush && !isInKernel
			if !isInKernel || weight == 0 && cfg.Inhibit {
				continue
			}
			assumedUp = append(assumedUp, p.assumeUp(v, j)...)
			// Without a quorum, the sorry server would have replaced this one.
			v.up = v.up || weight > 0 && v.cfg.Sorry != nil && v.hysteresis > 0
		}
	}
	return assumedUp
}

// assumeUp reverses alphaDown, and returns the IDs of the checkers that it has changed.
func (p *Planner) assumeUp(v *virtual, j int) (ids []string) {
	r := &v.reals[j]
	for k, cfg := range v.cfg.Reals[j].Checkers {
		if c := &p.checks[int(r.first)+k]; cfg.Alpha && !c.ran {
			c.ran = true
			r.setUp(c, true)
			ids = append(ids, cfg.ID)
		}
	}
	return ids
}
