package vrrpd

import (
	"log/slog"
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// virtuals are the interfaces that are created for instances (use_vmac, use_ipvlan). They exist in
// every state of their instances, because a backup receives the master's adverts on them.
type virtuals struct {
	log     *slog.Logger
	event   func(code reasoncode.Code, instance, text string)
	kernel  *kernelCalls
	planner *plan.Planner
	backoff *repairBackoff
	retry   func() // repairs the interfaces after a backoff delay

	wanted    map[string]netif.Virtual // by name
	order     []string                 // the names in the order of the configuration, in which they are created
	errors    map[string]string        // why one could not be created, by name
	lent      map[string]netip.Prefix  // the source address that was added to each, by name
	renamed   map[int]netif.Virtual    // those that another program has renamed, by index
	checkAt   vrrp.Instant             // when the sysctl settings are checked; 0: not scheduled
	nextCheck vrrp.Instant             // when the next periodic check is due
	checked   int                      // the index in order that was checked last
}

func newVirtuals(kernel *kernelCalls) *virtuals {
	return &virtuals{wanted: map[string]netif.Virtual{}, errors: map[string]string{}, lent: map[string]netip.Prefix{}, renamed: map[int]netif.Virtual{}, kernel: kernel}
}

// want sets the interfaces of a configuration. It returns those that are no longer wanted, which
// must stay until their instances have resigned.
func (x *virtuals) want(cfg *settings.VRRP) (unwanted []netif.Virtual) {
	next := map[string]netif.Virtual{}
	x.order = nil
	for i := range cfg.Instances {
		for _, v := range cfg.Instances[i].Virtuals {
			if _, twice := next[v.Name]; !twice {
				x.order = append(x.order, v.Name)
			}
			next[v.Name] = v
		}
	}
	for name, v := range x.wanted {
		switch n, still := next[name]; {
		case !still:
			x.backoff.forget(interfaceObject(name))
			unwanted = append(unwanted, v)
		case n != v:
			x.backoff.forget(interfaceObject(name))
			x.remove(v)
		}
	}
	x.wanted = next
	clear(x.errors)
	return unwanted
}

// tune applies the sysctl settings that the configuration asks for. They are restored at exit.
func (x *virtuals) tune(cfg *settings.VRRP) {
	promoted, silent := cfg.Promoted, cfg.SilentIGMP
	x.kernel.do(func(_ *netif.Kernel, sysctls *netif.Sysctls) {
		for _, dev := range promoted {
			sysctls.PromoteSecondaries(dev)
		}
		if silent {
			sysctls.SilenceIGMP()
		}
	})
}

// interfaceObject names a virtual interface for the backoff.
func interfaceObject(name string) string { return "Interface " + name }

// noteRename records a virtual interface that has lost its name. before is nil for a new interface.
func (x *virtuals) noteRename(before, after *netif.Link) {
	if before == nil || before.Name == after.Name {
		return
	}
	if v, ours := x.wanted[before.Name]; ours {
		x.renamed[after.Index] = v
	}
}

// repair creates the missing interfaces, and reports whether it created any. A missing parent is no
// error, since it may appear later.
func (x *virtuals) repair() (made bool) {
	for index, v := range x.renamed { // two interfaces cannot have the same MAC address
		if l := x.planner.Links[index]; l != nil && l.Name != v.Name {
			v.Name = l.Name
			x.remove(v)
		}
		delete(x.renamed, index)
	}
	for _, name := range x.order {
		v := x.wanted[name]
		l, parent := x.planner.Link(name), x.planner.Link(v.Parent)
		if parent == nil {
			delete(x.errors, name)
			x.backoff.forget(interfaceObject(name)) // it went with its parent
			continue
		}
		intact := l != nil && x.errors[name] == "" && l.StackedOn(parent) && (l.AdminUp || !parent.AdminUp)
		if intact || x.backoff.delays(speaker.Now(), interfaceObject(name), x.retry) {
			continue
		}
		var err error
		x.kernel.do(func(k *netif.Kernel, sysctls *netif.Sysctls) { err = k.AddVirtual(v, sysctls) })
		if err == nil {
			x.backoff.record(speaker.Now(), interfaceObject(name))
			delete(x.lent, name) // adding its source address is no repair
			delete(x.errors, name)
			x.log.Info("virtual interface created", "iface", name, "on", v.Parent, "mac", v.MAC)
			made = true
			continue
		}
		if x.errors[name] != err.Error() {
			x.errors[name] = err.Error()
			x.log.Error("cannot create a virtual interface", "iface", name, "err", err)
			x.event(reasoncode.InterfaceFailed, "", err.Error())
		}
	}
	return made
}

// repairVirtuals creates the missing interfaces, and restores what was on them.
func (p *process) repairVirtuals() {
	for _, name := range p.virtuals.order {
		if l := p.planner.Link(name); l != nil && !l.AdminUp {
			p.noteOutage(name)
		}
	}
	if !p.virtuals.repair() {
		return
	}
	p.readLinks()
	// The notification of a rename that the dump has already shown would trigger no repair.
	for len(p.virtuals.renamed) > 0 && p.virtuals.repair() {
		p.readLinks()
	}
	p.firewall.update(&p.cfg, p.virtuals, p.instances) // its rules name interfaces by index
	for _, i := range p.instances {
		if i != nil && i.holding && len(i.settings.Virtuals) > 0 {
			p.restore(i)
		}
	}
}

// remove removes an interface with whatever is on it.
func (x *virtuals) remove(v netif.Virtual) {
	if l := x.planner.Link(v.Name); l != nil {
		x.planner.See(netif.LinkGone{Index: l.Index, Name: l.Name})
	}
	delete(x.lent, v.Name)
	var err error
	x.kernel.do(func(k *netif.Kernel, _ *netif.Sysctls) { _, err = k.DelVirtual(v) })
	if err != nil {
		x.log.Error("cannot remove a virtual interface", "iface", v.Name, "err", err)
	}
}

// close removes all virtual interfaces and restores the sysctl settings.
func (x *virtuals) close() {
	for _, v := range x.wanted {
		x.remove(v)
	}
	clear(x.wanted)
	x.order = nil
	var err error
	x.kernel.do(func(_ *netif.Kernel, sysctls *netif.Sysctls) { err = sysctls.Restore() })
	if err != nil {
		x.log.Error("cannot restore the kernel's settings", "err", err)
	}
}

// base returns the parent of a virtual interface, or else dev itself.
func (x *virtuals) base(dev string) string {
	if v, ok := x.wanted[dev]; ok {
		return v.Parent
	}
	return dev
}

// report updates the tracker of each virtual interface.
func (x *virtuals) report(s *fencing.Speaker) {
	for name, v := range x.wanted {
		reason := x.errors[name]
		switch l := x.planner.Link(name); {
		case reason != "":
		case l == nil && x.planner.Link(v.Parent) != nil:
			reason = "interface " + name + " was deleted repeatedly and will be created again after a delay"
		case l == nil:
			reason = "interface " + name + " cannot be created: there is no " + v.Parent
		case !l.AdminUp:
			reason = "interface " + name + " is switched off"
		}
		s.Inject(trackerOf("vmac:"+name, reason))
	}
}

// lendSources adds the source address of adverts to the virtual interfaces that carry them. That is
// the address that use_ipvlan names or, for IPv6, the parent's link-local address or one derived
// from its MAC address, as in keepalived. The firewall is updated first, because only the parent
// may reply for the address. A previous source address is removed.
func (p *process) lendSources() {
	changed, lost := false, false
	for _, i := range p.instances {
		if i == nil {
			continue
		}
		dev := i.cfg.Key.Interface
		l := p.planner.Link(dev)
		if _, ours := p.virtuals.wanted[dev]; !ours || l == nil {
			continue
		}
		lent := i.settings.VirtualSource
		if !lent.IsValid() && i.cfg.Key.Family == 6 {
			if a := p.ownAddress(i); a.IsValid() {
				lent = netip.PrefixFrom(a, 64)
			}
		}
		if lent.IsValid() {
			changed = changed || lent != p.virtuals.lent[dev]
			lost = lost || !slices.Contains(l.Addrs, lent)
			p.virtuals.lent[dev] = lent
		}
	}
	switch {
	case changed:
		p.addLentSources()
	case lost:
		p.backoff.attempt(speaker.Now, lentSources, p.addLentSources)
	}
}

// lentSources names the source addresses of virtual interfaces for the backoff.
const lentSources = "The source address of a virtual interface"

func (p *process) addLentSources() {
	lent := plan.Owner{ID: plan.Lent}
	for dev, prefix := range p.virtuals.lent {
		a := netif.VIP(prefix, dev)
		a.Deprecated = prefix.Addr().Is6() // so that other programs never choose it as their source
		lent.Addresses = append(lent.Addresses, a)
	}
	p.apply(p.planner.Configure(lent))
	p.firewall.update(&p.cfg, p.virtuals, p.instances)
	p.apply(p.planner.Restore(plan.Lost, plan.Lent))
}
