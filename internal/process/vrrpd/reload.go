package vrrpd

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// reload carries out one step of a change of configuration.
func (p *process) reload(m *ipc.Message, file *os.File) {
	switch {
	case m.Prepare != nil:
		p.prepare(m.Prepare, file)
	case m.Commit != nil:
		p.commit(m.Commit.Gen)
	}
	if file != nil {
		file.Close()
	}
}

// preparedConfig is a configuration that is validated and waits for its commit.
type preparedConfig struct {
	gen       int
	cfg       settings.VRRP
	packets   []*fencing.Settings
	keyErrors map[string]string // why the key of an instance cannot be used
	plan      *fencing.Plan
}

func (p *process) prepare(m *ipc.Prepare, file *os.File) {
	p.heap.beginReload(speaker.Now())
	answer := &ipc.Prepared{Gen: m.Gen}
	err := p.tryPrepare(m.Gen, file)
	if err == nil && m.CommitUntil != 0 && int64(speaker.Now()) > m.CommitUntil {
		err = errLate
	}
	if err != nil {
		p.prepared = nil
		answer.Err, answer.Whole = err.Error(), errors.Is(err, errIncomplete)
		answer.Late = errors.Is(err, errLate)
	}
	p.answer(&ipc.Message{Prepared: answer})
	if err == nil && m.CommitUntil != 0 {
		p.commit(m.Gen)
	}
}

var (
	errIncomplete = errors.New("the configuration is not complete")
	errLate       = errors.New("the process was stalled and read the configuration after the deadline")
)

func (p *process) tryPrepare(gen int, file *os.File) error {
	if file == nil {
		return errors.New("no configuration came with the request")
	}
	o := &preparedConfig{gen: gen}
	if err := ipc.ReadMemfile(file, &o.cfg); err != nil {
		return err
	}
	if err := o.cfg.Complete(&p.cfg); err != nil {
		return fmt.Errorf("%w: %w", errIncomplete, err)
	}
	o.cfg.Router.StartupDelay = startupDelay(&o.cfg, sinceBoot())
	p.packetSettings(o)
	plan, err := p.speaker.Prepare(o.cfg.Router, o.packets)
	if err != nil {
		return err
	}
	o.plan = plan
	p.prepared = o
	return nil
}

// packetSettings builds the speaker's settings for each instance. Unchanged instances keep theirs,
// unless they have keys, which are always reread.
func (p *process) packetSettings(o *preparedConfig) {
	cfg := &o.cfg
	o.packets, o.keyErrors = make([]*fencing.Settings, len(cfg.Instances)), map[string]string{}
	for n, s := range cfg.Instances {
		if cfg.Same != nil && cfg.Same[n] > 0 && s.HMAC == nil {
			o.packets[n] = p.packets[cfg.Same[n]-1]
			continue
		}
		out := s.Packets(cfg.Router.Instances[n].Key)
		name := cfg.Router.Instances[n].Name
		if reason := p.authSettings(name, s, out); reason != "" {
			o.keyErrors[name] = reason
		}
		o.packets[n] = out
	}
}

func (p *process) commit(gen int) {
	if p.prepared == nil || p.prepared.gen != gen {
		return // a duplicate commit, or one that was never prepared
	}
	o := p.prepared
	p.prepared = nil
	p.send(&ipc.Message{Begun: &ipc.Begun{Gen: gen}})
	p.reconcile(o)
	p.answer(&ipc.Message{Committed: &ipc.Committed{Gen: gen}})
	// The Router has ignored earlier results for trackers that it did not know yet. The Hello makes
	// the control process resend all of them.
	p.send(&ipc.Message{Hello: &ipc.Hello{Boot: p.boot}})
	p.collectGarbage()
}

// gain is a master that a reload has changed, with its new addresses.
type gain struct {
	of       *instance
	announce addressesByDev
}

// reconcile applies a configuration. It first removes what instances lose, then updates the Router,
// then adds what masters gain. If no instance is removed, no address can be moving from one, and
// masters need not wait for the Router to process all instances.
func (p *process) reconcile(o *preparedConfig) {
	p.endOverlaps()
	next := make([]*instance, 0, len(o.plan.IDs))
	var gained []gain
	var renamed []renaming
	transfers, groups := p.findTransfers(o), p.heldGroups()
	o.plan.Transfers = transfers.list
	changed := []plan.Owner{staticOwner(&o.cfg.Static)}
	for n, id := range o.plan.IDs {
		cfg, set := &o.cfg.Router.Instances[n], o.cfg.Instances[n]
		i := p.lookup(id)
		taken, takesOver := transfers.gains[id]
		switch {
		case i == nil || i.cfg.Key != cfg.Key:
			i = &instance{id: id, holding: takesOver, continues: takesOver}
			i.configure(*cfg, set)
			if takesOver {
				gained = append(gained, gain{i, i.byIf})
			}
			changed = append(changed, i.takeOver(taken))
		case i.settings != set:
			if i.holding && i.settings.Leases() && i.cfg.Name != cfg.Name {
				renamed = append(renamed, renaming{i, i.cfg.Name})
			}
			if i.holding {
				gained = append(gained, gain{i, i.addedBy(set)})
			}
			i.configure(*cfg, set)
			changed = append(changed, i.takeOver(taken))
		}
		i.lacks, i.keyError = "", o.keyErrors[cfg.Name]
		next = append(next, i)
	}
	p.states.assignSlots(&o.cfg.Router, next)
	inherits := p.inherited.state != nil
	if inherits {
		p.readAddresses() // notifications of the predecessor's last changes may still be queued
		p.apply(p.inheritObjects(&o.cfg, next, changed))
	} else {
		p.apply(p.planner.Configure(changed...))
	}
	p.cfg, p.packets = o.cfg, o.packets
	p.assumeUnconfirmed()
	p.overridden = map[string]ipc.Override{}
	p.kernel.netlink.Enlarge(p.cfg.CommandBuffer)
	p.monitor.Enlarge(p.cfg.MonitorBuffer)
	p.scheduling.update(&p.cfg)
	p.watched = watchedInterfaces(&p.cfg)
	unwanted := p.virtuals.want(&p.cfg)
	if len(p.virtuals.wanted) > 0 {
		p.repairVirtuals()
	}
	p.firewall.update(&p.cfg, p.virtuals, p.instances)
	p.virtuals.tune(&p.cfg)
	p.linkbeat.configure(p.cfg.Polled)
	p.watchRoutes()
	p.addStatics()
	// Removed instances are still needed until they have resigned.
	for _, i := range next {
		for int(i.id) >= len(p.instances) {
			p.instances = append(p.instances, nil)
		}
		p.instances[i.id] = i
	}
	kept := make([]*instance, len(p.instances))
	for _, i := range next {
		kept[i.id] = i
	}
	var removed []plan.ID
	for id, i := range p.instances {
		if i != nil && kept[id] == nil {
			i.removed = true
			removed = append(removed, plan.ID(id))
			if to, has := transfers.successors[i.id]; has {
				i.successor = kept[to].cfg.Name
			}
		}
	}
	p.reportRenamed(renamed)
	p.reportEndedGroups(groups)
	p.addTransfers(&transfers)
	early := len(removed) == 0 && !slices.ContainsFunc(next, func(i *instance) bool { return i.continues })
	if early {
		p.gain(gained)
	}
	p.speaker.Commit(o.plan)
	p.planner.Forget(removed...)
	p.instances = kept
	p.guardTransfers(&transfers)
	p.vips, p.sources = make(map[netip.Addr]bool, len(next)), make(map[netip.Addr]bool, len(next))
	for _, i := range next {
		p.sources[i.cfg.Source] = true
		for _, a := range i.vips {
			p.vips[a] = true
			p.sources[a] = p.sources[a] || i.cfg.Priority == vrrp.Owner
		}
	}
	for _, i := range next {
		p.firewall.blockAgain(i)
	}
	if !early {
		p.gain(gained)
	}
	for _, v := range unwanted { // this is slow, so it follows the announcements
		p.virtuals.remove(v)
	}
	p.announceAgain(gained)
	p.ports.configure(p.cfg.Probes, o.plan.IDs)
	if inherits {
		p.inheritProtocols()
	} else {
		p.votes.update(&p.cfg)
	}
	p.bfd.configure(p.cfg.BFD, p.cfg.BFDFile)
	p.repair()
	p.publishLinks()
	p.announceExtra(speaker.Now())
	p.claims.stale, p.gates.stale, p.gates.misplaced = true, true, true
	p.firewall.checkAt = speaker.Now().Add(tableCheckInterval)
	if !p.started {
		p.started = true
		if inherits {
			p.resume()
		} else {
			p.awaitConnections(p.cfg.KeepsConnections) // until the control process knows better
			p.speaker.Inject(&vrrp.Start{})
		}
		p.inherited.files.Close()
		p.inherited = inheritance{}
	}
	p.stalls.update(speaker.Now(), &p.cfg)
}

// watchRoutes subscribes to changes of the configured routes by other programs.
func (p *process) watchRoutes() {
	routes := slices.Clone(p.cfg.Static.Routes)
	for _, set := range p.cfg.Instances {
		routes = append(routes, set.Routes...)
	}
	if len(routes) == 0 && !p.watchesRoutes {
		return
	}
	p.watchesRoutes = true
	if err := p.monitor.Routes(routes); err != nil {
		const blind = "a virtual route that another program replaces will not be restored"
		p.log.Warn(blind, "err", err)
		p.event(reasoncode.MonitoringUnavailable, "", blind+": "+err.Error())
	}
}

// gain adds what a reload has given to masters. An instance that the same reload has demoted gets
// nothing, and addresses that need a lease wait for it.
func (p *process) gain(gained []gain) {
	var announced []gain
	for _, g := range gained {
		i := g.of
		if !i.holding {
			continue
		}
		p.firewall.blockAgain(i)
		p.apply(p.planner.Restore(plan.Lost, plan.ID(i.id)))
		i.awaits = g.announce.where(func(a netip.Addr) bool { return p.planner.Waits(plan.ID(i.id), a) })
		if len(g.announce) > 0 {
			p.announce(i, g.announce, 1)
			announced = append(announced, g)
		}
	}
	if len(announced) == 0 {
		return
	}
	p.claims.update(p.instances, p.planner) // before the repeats, which the previous holder may answer
	for _, g := range announced {
		g.of.defence.Gained(speaker.Now())
		p.announce(g.of, g.announce, g.of.cfg.Announce.Repeat-1)
	}
}

// startupDelay is the longer of vrrp_startup_delay and what is left of
// vrrp_delay_after_boot.
func startupDelay(cfg *settings.VRRP, up time.Duration) time.Duration {
	return max(cfg.Router.StartupDelay, cfg.DelayAfterBoot-up)
}
