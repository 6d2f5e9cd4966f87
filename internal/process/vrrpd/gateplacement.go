package vrrpd

import (
	"errors"
	"maps"
	"net/netip"
	"runtime"
	"slices"

	"github.com/keepmesh/keepmesh/internal/process/vrrpd/offload"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// placement tracks which interfaces have the gate. Attaching and detaching wait for the RTNL
// lock and for RCU grace periods, so a worker does both, one interface at a time.
type placement struct {
	worker    *offload.Worker
	wanted    []int            // interfaces that need the gate, by index
	misplaced bool             // the worker has to bring the gate in line with wanted
	doubted   []int            // interfaces on which another program has interfered
	attached  netif.GatePlaces // the result of the last complete round
	covered   bool             // the current gate has had a complete round
	placeErr  error            // errors of the last complete round
	retired   []*netif.Gate    // open gates that the worker has yet to remove
	swept     bool             // the gate of a dead process has been removed
}

// update brings the gate in line with the configuration and the interfaces.
func (g *gates) update(cfg *settings.VRRP, instances []*instance, planner *plan.Planner) {
	g.pendingUpdate = pendingUpdate{}
	err := g.load(cfg, instances)
	if wanted := planner.Inlets(cfg.GateInterfaces); !slices.Equal(wanted, g.wanted) {
		g.wanted, g.misplaced = wanted, true
	}
	g.reportFailure(errors.Join(err, g.placeErr), cfg, instances)
	g.whole = g.covered && g.failed == "" && !slices.ContainsFunc(instances, func(i *instance) bool { return i != nil && g.lacks(i) })
	g.work(cfg.GateID)
}

// settled reports whether the gate, if there is one, matches the configuration.
func (g *gates) settled() bool { return !g.stale && (g.gate == nil || g.covered) }

// load gives the gate the addresses of all instances, held or not, so that a takeover only has
// to set a deadline.
func (g *gates) load(cfg *settings.VRRP, instances []*instance) (err error) {
	addresses, numbers := g.guarded(instances), g.shared.ports.guards(len(instances))
	sameGuards := g.gate != nil && g.shared.instances == len(instances) && maps.Equal(numbers, g.portGuards)
	switch {
	case len(addresses)+len(numbers) == 0 || cfg.Ungated:
		g.retire()
		return nil
	case sameGuards && maps.Equal(addresses, g.addresses):
		return nil
	case sameGuards && g.gate.SetAddresses(g.addresses, addresses) == nil:
		for n, i := range instances {
			if i == nil || !g.holder(i).Guarded() {
				g.gate.Set(n+1, netif.NeverShut)
			}
		}
	default:
		err = g.replace(cfg.GateID, instances, addresses, numbers)
		if g.gate == nil {
			return err
		}
	}
	g.addresses, g.portGuards = addresses, numbers
	g.shared.Settle()
	for _, i := range instances {
		if i != nil && i.silentFirst() && !i.holding && i.overlapEnd == 0 {
			g.unguard(i)
		}
	}
	return err
}

// replace loads a new gate. Taking the place of an existing one waits for the RTNL lock, but only
// a reload makes that necessary.
func (g *gates) replace(id uint16, instances []*instance, addresses map[netip.Addr]int, numbers map[uint16]int) error {
	next, err := netif.OpenGate(id, len(instances)+len(numbers), addresses, numbers)
	if err != nil {
		g.retire() // its deadlines would no longer be moved
		return err
	}
	if g.gate != nil {
		same := map[int]int{}
		for n := 1; n <= min(g.shared.instances, len(instances)); n++ {
			if i := instances[n-1]; i != nil && g.holder(i).Guarded() {
				same[n] = n
			}
		}
		g.worker.Wait()
		err = next.Succeed(g.gate, same)
	}
	g.gate, g.shared.Gate = next, next
	g.shared.instances = len(instances)
	g.misplaced = true
	return err
}

// retire opens the gate at once, and leaves its removal to the worker.
func (g *gates) retire() {
	if g.gate == nil {
		return
	}
	g.gate.Open()
	g.retired = append(g.retired, g.gate)
	g.gate, g.shared.Gate, g.addresses, g.portGuards, g.faults = nil, nil, nil, nil, nil
	g.attached, g.covered = netif.GatePlaces{}, false
	g.placeErr, g.doubted = nil, nil
	g.sendPlaces()
}

// work gives an idle worker its next job. Each job ends by scheduling another update.
func (g *gates) work(id uint16) {
	switch {
	case g.worker.Busy():
	case g.gate != nil && len(g.retired) == 0:
		if g.misplaced {
			g.placeNext()
		}
	case len(g.retired) > 0 || !g.swept:
		g.worker.Start(g.removal(id), func() { g.stale = true })
	}
}

// placeNext attaches the gate to one more interface.
func (g *gates) placeNext() {
	gate, wanted, doubted := g.gate, g.wanted, g.doubted
	g.misplaced, g.doubted = false, nil
	var more bool
	var err error
	var places netif.GatePlaces
	g.worker.Start(func() {
		for _, index := range doubted {
			gate.Doubt(index)
		}
		more, err = gate.Extend(wanted)
		places = gate.Places()
	}, func() {
		g.stale = true
		if more || gate != g.gate {
			g.misplaced = true
			return
		}
		g.attached, g.placeErr = places, err
		g.covered, g.swept = true, true
		g.sendPlaces()
	})
}

// removal returns a blocking call that removes the retired gates, and the gate of a dead process
// if none of ours has replaced it.
func (g *gates) removal(id uint16) func() {
	retired, sweep := g.retired, !g.swept && id != 0
	g.retired, g.swept = nil, true
	return func() {
		var errs []error
		for _, gate := range retired {
			errs = append(errs, gate.Close())
		}
		if sweep {
			_, err := netif.RemoveGates(id, false)
			errs = append(errs, err)
		}
		if err := errors.Join(errs...); err != nil {
			g.log.Warn("cannot remove the gate; run keepmesh purge", "err", err)
		}
	}
}

// leave removes the gate at the end of the process, in the background, or leaves it shut for the
// next process.
func (g *gates) leave(cfg *settings.VRRP, instances []*instance) {
	if !g.left {
		g.retire()
		remove := g.removal(cfg.GateID)
		runtime.GOMAXPROCS(2)
		g.worker.Wait()
		g.ended.Go(remove)
		return
	}
	k := g.deadlines()
	for _, i := range instances {
		if i != nil {
			k.Left(g.holder(i))
		}
	}
	k.Settle()
}
