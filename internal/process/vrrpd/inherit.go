package vrrpd

import (
	"os"
	"slices"

	"github.com/keepmesh/keepmesh/checks/bfd"
	"github.com/keepmesh/keepmesh/checks/bfd/udp"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/probeport"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// inheritance is what the previous vrrp process has handed over in `keepmesh restart`. It applies
// to the first configuration only.
type inheritance struct {
	files restart.Files
	state *restart.VRRP // nil until the last file has arrived, and without a restart
}

// receive takes one file from the guardian.
func (h *inheritance) receive(name string, file *os.File) error {
	if h.files == nil {
		h.files = restart.Files{}
	}
	h.files[name] = file
	if name != restart.StateFile {
		return nil
	}
	state := &restart.VRRP{}
	if err := h.files.State(state); err != nil {
		return err
	}
	h.state = state
	return nil
}

// inheritObjects takes over what the masters have in the kernel, before the planner could take it
// for leftovers.
func (p *process) inheritObjects(cfg *settings.VRRP, instances []*instance, owners []plan.Owner) *plan.Change {
	state := p.inherited.state
	p.kernel.sysctls.Inherit(state.Sysctls)
	active := map[string]bool{}
	for n := range state.Speaker.Speaker.Router.Instances {
		saved := &state.Speaker.Speaker.Router.Instances[n]
		active[saved.Name] = saved.Active()
	}
	var added []plan.ID
	for _, i := range instances {
		if i.holding = active[i.cfg.Name]; !i.holding {
			continue
		}
		p.planner.Continue(i.owner())
		if !slices.Contains(state.HostOwned, i.cfg.Name) {
			added = append(added, plan.ID(i.id))
		}
		p.firewall.keepBlocked(cfg, i)
	}
	change := p.planner.Configure(owners...)
	p.planner.Inherit(added...)
	return change
}

// keepBlocked records the addresses that no_accept blocks before the tables are first rebuilt.
func (f *firewall) keepBlocked(cfg *settings.VRRP, i *instance) {
	if i.settings.NoAccept && f.tables == nil {
		f.check(f.open(cfg.Firewall))
	}
	f.block(i)
}

// inheritProtocols continues the Router, the leases and the peer link. It replaces votes.update.
func (p *process) inheritProtocols() {
	state := p.inherited.state
	if p.cfg.VotesFile != "" {
		p.votes.open(p.cfg.VotesFile, p.inherited.files[restart.VotesFile])
		delete(p.inherited.files, restart.VotesFile)
	}
	p.inheritDelays(state)
	p.states.inherit(state.Notified) // before an inherited handover looks at the table
	p.speaker.Inherit(&state.Speaker)
	if saved := state.Speaker.Leases; saved != nil {
		p.votes.voters = lease.Set{Version: saved.Set}
		for _, v := range saved.Voters {
			p.votes.voters.Voters = append(p.votes.voters.Voters, v.ID)
		}
	}
	p.bfd.inherit(p.cfg.BFD, state.BFD, p.inherited.files)
	p.ports.inherit(p.inherited.files)
}

// resume starts the Router with the inherited state, once the interfaces are known.
func (p *process) resume() {
	state := p.inherited.state
	for _, o := range state.Overrides {
		p.override(new(ipc.Override(o)))
	}
	// The new gate gets the deadlines of the old one before it replaces that on any interface.
	p.gates.reportFailure(p.gates.load(&p.cfg, p.instances), &p.cfg, p.instances)
	for _, i := range p.instances {
		if i != nil && i.holding {
			v, _ := p.speaker.Instance(i.id)
			p.gates.deadlines().Reopen(v.AdvertAt.Add(-i.cfg.AdvertInterval), p.gates.holder(i))
		}
	}
	if state.PeerLink != nil {
		// A new boot number restarts the sequence numbers. The next control process uses a higher one.
		state.PeerLink.Boot++
		p.setWire(state.PeerLink)
	}
	if state.Standing != nil {
		p.setStanding((*ipc.ConfigStanding)(state.Standing))
	}
	p.votes.update(&p.cfg)
	p.speaker.Resume()
	p.inheritDuplicates(state.Duplicates)
	p.gates.update(&p.cfg, p.instances, p.planner)
}

// inherit records for each object whether its scripts have finished. The next control process runs
// the others again, as it does after a crash of its predecessor.
func (s *states) inherit(notified []restart.Object) {
	finished := make(map[object]bool, len(notified))
	for _, o := range notified {
		finished[object{o.Kind, o.Name}] = true
	}
	for o, slot := range s.slots {
		mark := s.table.Advance(slot)
		s.table.SetFinished(mark, finished[o])
		if finished[o] {
			s.table.SetStarted(mark)
		}
	}
}

// inherit continues the saved sessions with their sockets. configure must follow.
func (b *sessions) inherit(list []settings.BFD, saved []bfd.Saved, files restart.Files) {
	peers := peersOf(list)
	b.set.Inherit(bfd.Instant(speaker.Now()), peers, saved)
	for n := range peers {
		if fd, ok := files.Take(restart.BFDFile(peers[n].Name)); ok {
			b.senders[pathOf(&peers[n])] = &sender{Sender: udp.Adopt(fd, peers[n].Neighbor, peers[n].Multihop)}
		}
	}
}

// inherit serves the ports that were open. One that fails is opened again by update.
func (x *ports) inherit(files restart.Files) {
	for n := range x.list {
		p := &x.list[n]
		fd, ok := files.Take(restart.ProbeFile(p.at))
		if !ok {
			continue
		}
		var err error
		if p.open, err = probeport.Adopt(x.loop, p.at, fd); err != nil {
			x.log.Warn("cannot take over a probe_listen port, opening it again", "port", p.at, "err", err)
		}
	}
}
