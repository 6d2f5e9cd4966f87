package vrrpd

import (
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// This file ends the process in `keepmesh restart`. inherit.go starts its successor.

const (
	// longLeaseWait is how long a holder waits for the long lease. Without it the successor gets the
	// lease as it is, and loses the addresses if it is late.
	longLeaseWait = 500 * time.Millisecond
	longLeasePoll = 2 * time.Millisecond
)

// beginHandOver hands over as soon as the leases are long enough to outlast the gap.
func (p *process) beginHandOver() {
	p.speaker.Quorum.ProlongAll()
	err := p.when(p.speaker.Quorum.HasLongLeases, longLeasePoll, longLeaseWait, func(bool) {
		for _, i := range p.instances {
			if i != nil {
				p.stopHearingOwner(i)
			}
		}
		p.tasks.Do(p.handOver) // after all pending changes of the kernel
	})
	if err != nil {
		p.log.Warn("cannot wait for the long lease before the restart", "err", err)
		p.tasks.Do(p.handOver)
	}
}

// handOver sends the state to the guardian and exits. Addresses, routes, interfaces, tables and the
// gate stay as they are. If the state gets lost, the guardian cleans up as after a crash.
func (p *process) handOver() {
	p.tasks.Inline(p.endOverlaps)
	p.backlog.lines = p.logBuffer.setBuffering(false)
	p.catchUp(0, false)
	files := restart.Files{}
	state := p.save()
	err := errors.Join(p.votes.save(files), p.ports.save(files), p.bfd.save(files), files.SetState(state))
	if err == nil {
		err = files.Send(p.control)
	}
	// The loop must not run again, not even for the rest of this turn: the successor owns the
	// addresses and the leases now.
	if err != nil {
		p.log.Error("cannot hand over to the new vrrp process", "err", err)
		p.exit(1)
	}
	p.exit(0)
}

func (p *process) save() *restart.VRRP {
	state := &restart.VRRP{
		Speaker: p.speaker.HandOver(), Standing: (*restart.Standing)(p.standing), BFD: p.bfd.set.Save(), Sysctls: p.kernel.sysctls.Save(),
	}
	state.Links = p.saveDelays()
	state.Duplicates = p.saveDuplicates()
	if p.wire != nil {
		state.PeerLink = &ipc.Wire{Boot: p.wire.Boot, Self: p.wire.Self, SelfName: p.wire.SelfName, Binds: p.wire.Binds}
		for _, peer := range p.peers {
			state.PeerLink.Peers = append(state.PeerLink.Peers, ipc.WirePeer(peer))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.overridden)) {
		state.Overrides = append(state.Overrides, restart.Override(p.overridden[name]))
	}
	for o, slot := range p.states.slots {
		if t := p.states.table; t.Finished(t.Latest(slot)) {
			state.Notified = append(state.Notified, restart.Object{Kind: o.kind, Name: o.name})
		}
	}
	for _, i := range p.instances {
		if i != nil && i.holding && p.planner.Keeps(plan.ID(i.id)).IsValid() {
			state.HostOwned = append(state.HostOwned, i.cfg.Name)
		}
	}
	return state
}

func (v *votes) save(files restart.Files) error {
	if v.private == nil {
		return nil
	}
	return files.Add(restart.VotesFile, int(v.private.Fd()))
}

// save adds the listening sockets, so that no probe is refused during the restart.
func (x *ports) save(files restart.Files) (err error) {
	for n := range x.list {
		if p := &x.list[n]; p.open != nil {
			err = errors.Join(err, files.Add(restart.ProbeFile(p.at), p.open.Listener()))
		}
	}
	return err
}

// save adds the sending sockets, and frees the listening ports for the successor.
func (b *sessions) save(files restart.Files) (err error) {
	for key, s := range b.senders {
		if s.Sender != nil {
			err = errors.Join(err, files.Add(restart.BFDFile(key.name), s.FD()))
		}
	}
	for _, l := range b.listeners {
		b.loop.Unwatch(l.FD())
		l.Close()
	}
	return err
}
