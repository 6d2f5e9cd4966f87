package lvs

import "time"

// Saved is the state with which a Planner in another process continues.
type Saved struct {
	Checkers []SavedChecker `json:"checkers,omitempty"` // those that have run
	Virtuals []SavedVirtual `json:"virtual_servers,omitempty"`
	Role     SyncRole       `json:"sync_role,omitempty"` // the sync daemon that the VRRP state asks for
	// The kernel's timeouts in seconds before lvs_timeouts changed them.
	TCP    uint32 `json:"tcp_timeout,omitempty"`
	TCPFin uint32 `json:"tcpfin_timeout,omitempty"`
	UDP    uint32 `json:"udp_timeout,omitempty"`
}

// SavedChecker is the last result of a checker.
type SavedChecker struct {
	ID         string     `json:"id"`
	Up         bool       `json:"up"`
	WeightKind WeightKind `json:"weight_kind,omitempty"`
	Weight     int32      `json:"weight,omitempty"`
}

// SavedVirtual is the state of a virtual server, which hysteresis makes depend on its past.
type SavedVirtual struct {
	ID     string `json:"id"`
	Quorum bool   `json:"quorum"`
	Sorry  bool   `json:"sorry,omitempty"` // the sorry server is in the table
}

// Save returns the state for a successor.
func (p *Planner) Save() Saved {
	saved := Saved{Role: p.role, TCP: p.original.TCP, TCPFin: p.original.TCPFin, UDP: p.original.UDP}
	for _, v := range p.virtuals {
		saved.Virtuals = append(saved.Virtuals, SavedVirtual{ID: v.cfg.ID, Quorum: v.up, Sorry: v.sorryIn})
		for j := range v.reals {
			for k, cfg := range v.cfg.Reals[j].Checkers {
				if c := &p.checks[int(v.reals[j].first)+k]; c.ran {
					saved.Checkers = append(saved.Checkers, SavedChecker{ID: cfg.ID, Up: c.up, WeightKind: c.kind, Weight: c.n})
				}
			}
		}
	}
	return saved
}

// Resume replaces the event Start for a Planner that continues a saved one. It reports no server
// and no quorum that is unchanged, and ignores lvs_flush. have is as in Start.
func (p *Planner) Resume(now time.Time, have *Table, saved *Saved) []Action {
	if p.started {
		return nil
	}
	p.now, p.started, p.role = now, true, saved.Role
	p.original = Timeouts{TCP: saved.TCP, TCPFin: saved.TCPFin, UDP: saved.UDP}
	results := make(map[string]check, len(saved.Checkers))
	for _, c := range saved.Checkers {
		results[c.ID] = check{up: c.Up, ran: true, kind: c.WeightKind, n: c.Weight}
	}
	quorums := make(map[string]SavedVirtual, len(saved.Virtuals))
	for _, v := range saved.Virtuals {
		quorums[v.ID] = v
	}
	for _, v := range p.virtuals {
		for j := range v.reals {
			p.newChecks(v, j, func(id string) check { return results[id] })
			p.alphaDown(v, j)
			r := &v.reals[j]
			r.alive, r.since = r.failed == 0, now.UnixNano()
			v.weigh(j, p.checks)
		}
		was := quorums[v.cfg.ID]
		v.up, v.sorryIn = was.Quorum, was.Sorry && v.cfg.Sorry != nil
		v.since = now.UnixNano()
		p.judge(v, ByReload)
	}
	if have == nil {
		have = &Table{}
	}
	ops := Diff(have, p.desired(), nil)
	p.markSent()
	p.followSync()
	return p.finish(ops, 0)
}
