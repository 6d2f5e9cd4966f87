package launch

import (
	"encoding/gob"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"

	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// holdings lists what a run may have added to the kernel. It excludes an address owner's addresses,
// which belong to the interface.
type holdings struct {
	Addresses []netif.Address
	Routes    []netif.Route
	Rules     []netif.Rule
	Virtuals  []netif.Virtual
	Own       []netif.Address // those Addresses that the host already had
	// the addresses of all instances, if some need a lease and a gate enforces that
	Leasing []plan.Want
	// GateInterfaces is the configuration's gate_interfaces.
	GateInterfaces []string
	// Table is the name of the nftables tables, or empty if the configuration needs none.
	Table string
}

func holdingsOf(v *settings.VRRP) *holdings {
	h := &holdings{GateInterfaces: v.GateInterfaces, Virtuals: virtualsOf(v)}
	for n, i := range v.Instances {
		if i.NoAccept || len(i.Virtuals) > 0 {
			h.Table = v.Firewall.Name
		}
		if v.Router.Instances[n].Priority == 255 {
			continue
		}
		h.Addresses = append(h.Addresses, i.Addresses()...)
		h.Routes, h.Rules = append(h.Routes, i.Routes...), append(h.Rules, i.Rules...)
	}
	if !v.Ungated && slices.ContainsFunc(v.Instances, (*settings.Instance).Leases) {
		for n, i := range v.Instances {
			w := i.Want(&v.Router.Instances[n])
			h.Leasing = append(h.Leasing, plan.Want{Addresses: w.Addresses, Home: w.Home, SparesOwn: w.SparesOwn, Leased: w.Leased})
		}
	}
	return h
}

// virtualsOf returns the interfaces that the instances create.
func virtualsOf(v *settings.VRRP) (out []netif.Virtual) {
	for _, i := range v.Instances {
		out = append(out, i.Virtuals...)
	}
	return out
}

// put reports whether the run may have added the address.
func (h *holdings) put(a netif.Address) bool {
	return slices.Contains(h.Addresses, a) && !slices.Contains(h.Own, a)
}

// findOwn records which addresses exist although no keepmesh added them, neither the run that wrote
// before nor, as far as the kernel's marks show, any other.
func (h *holdings) findOwn(before *holdings) error {
	links, err := readLinks()
	for _, a := range h.Addresses {
		at := slices.IndexFunc(links, func(l netif.Link) bool { return l.Name == a.Dev })
		if at >= 0 && slices.Contains(links[at].Addrs, a.Prefix) && !slices.Contains(links[at].Marked, a.Prefix) && !before.put(a) {
			h.Own = append(h.Own, a)
		}
	}
	return err
}

func readLinks() ([]netif.Link, error) {
	k, err := netif.New(slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	defer k.Close()
	return k.Links()
}

// purge removes from the kernel what the dead run added, and anything that the given instances
// would add. The host's own addresses stay; see package plan.
func (h *holdings) purge(instances ...plan.Owner) (removed int, err error) {
	log := slog.New(slog.DiscardHandler)
	k, err := netif.New(log)
	if err != nil {
		return 0, err
	}
	defer k.Close()
	var errs []error
	for _, made := range h.Virtuals {
		there, err := k.DelVirtual(made)
		if there {
			removed++
		}
		errs = append(errs, err)
	}
	links, err := k.Links()
	if err != nil {
		return removed, errors.Join(append(errs, err)...)
	}
	dead := plan.Owner{ID: plan.ID(len(instances)), Routes: h.Routes, Rules: h.Rules, Untouched: true}
	for _, a := range h.Addresses {
		if h.put(a) {
			dead.Addresses = append(dead.Addresses, a)
		}
	}
	there := map[netip.Addr]bool{}
	for n := range links {
		for _, a := range links[n].Addrs {
			there[a.Addr()] = true
		}
	}
	// Skip what does not exist. Most starts find a clean host and wait for this function.
	instances = slices.DeleteFunc(instances, func(o plan.Owner) bool {
		return len(o.Routes) == 0 && len(o.Rules) == 0 && !slices.ContainsFunc(o.Addresses, func(a netif.Address) bool { return there[a.Prefix.Addr()] })
	})
	p := plan.New()
	p.Read(links)
	var c plan.Change
	c.Append(p.Configure(dead))
	p.Inherit(dead.ID)
	all := []plan.ID{dead.ID}
	for n := range instances {
		instances[n].ID = plan.ID(n)
		all = append(all, plan.ID(n))
	}
	c.Append(p.Configure(instances...))
	c.Append(p.Release(all...))
	settings := netif.NewSysctls(log)
	for _, dev := range c.Promote {
		settings.PromoteSecondaries(dev)
	}
	n, err := k.Purge(c.Del, c.DelRoutes, c.DelRules...)
	return removed + n, errors.Join(append(errs, err, settings.Restore())...)
}

// silence removes the gate of a dead process, except for the host's own addresses that need a
// lease. Those stay silent until a process has one. It calls done at that point, since the kernel
// is slow to remove a gate.
func (h *holdings) silence(id uint16, followed bool, done func()) error {
	silent, on, err := h.unleased()
	if err != nil {
		return err
	}
	if len(silent) > 0 {
		if err = netif.Silence(id, silent, on); err == nil {
			done()
		}
		return errors.Join(err, h.removeTables())
	}
	done()
	_, err = netif.RemoveGates(id, followed)
	return errors.Join(err, h.removeTables())
}

// removeTables removes the nftables tables of a dead process. No other node waits for that.
func (h *holdings) removeTables() error {
	if h.Table == "" {
		return nil
	}
	return netif.RemoveTables(h.Table)
}

// unleased returns the host's own addresses that need a lease, and the interfaces on which it would
// reply for them. A host's only address is excluded, because the mesh uses it.
func (h *holdings) unleased() (silent []netip.Addr, on []int, err error) {
	if len(h.Leasing) == 0 {
		return nil, nil, nil
	}
	links, err := readLinks()
	if err != nil {
		return nil, nil, err
	}
	p := plan.New()
	p.Read(links)
	all := make([]plan.Owner, len(h.Leasing))
	for n, w := range h.Leasing {
		all[n] = plan.Owner{ID: plan.ID(n), Want: w}
	}
	p.Configure(all...)
	if !p.Reachable() {
		return nil, nil, nil
	}
	for n, w := range h.Leasing {
		if len(w.Leased) > 0 && p.Keeps(plan.ID(n)).IsValid() {
			for _, a := range w.Addresses {
				silent = append(silent, a.Prefix.Addr())
			}
		}
	}
	return silent, p.Inlets(h.GateInterfaces), nil
}

// instancesOf returns the instances whose addresses are added and removed.
func instancesOf(v *settings.VRRP) (out []plan.Owner) {
	for n, i := range v.Instances {
		if v.Router.Instances[n].Priority != 255 {
			out = append(out, plan.Owner{Addresses: i.Addresses(), Routes: i.Routes, Rules: i.Rules, Home: i.Base, SparesOwn: true})
		}
	}
	return out
}

// record is a file in the run directory that survives a killed daemon. Its successor may have
// another configuration and would not know what to remove.
type record struct{ path string }

func recordIn(runDir string) record { return record{filepath.Join(runDir, "holdings")} }

func (r record) Write(v *settings.VRRP) error {
	before, unread := r.read() // it is replaced anyway
	h := holdingsOf(v)
	unseen := h.findOwn(before)
	f, err := os.CreateTemp(filepath.Dir(r.path), ".holdings-*")
	if err == nil {
		err = errors.Join(gob.NewEncoder(f).Encode(h), f.Close())
		if err == nil {
			err = os.Rename(f.Name(), r.path)
		}
		if err != nil {
			_ = os.Remove(f.Name())
		}
	}
	if err = errors.Join(err, unseen, unread); err != nil {
		return fmt.Errorf("recording the changes to the kernel: %w", err)
	}
	return nil
}

// read returns the recorded holdings, which are empty if there is no file.
func (r record) read() (*holdings, error) {
	h := &holdings{}
	f, err := os.Open(r.path)
	if errors.Is(err, fs.ErrNotExist) {
		return h, nil
	}
	if err == nil {
		defer f.Close()
		err = gob.NewDecoder(f).Decode(h)
	}
	if err != nil {
		return &holdings{}, fmt.Errorf("reading the previous run's changes to the kernel: %w", err)
	}
	return h, nil
}

func (r record) Purge() (removed int, err error) {
	h, err := r.read()
	if err != nil {
		r.Remove()
		return 0, err
	}
	removed, err = h.purge()
	return removed, errors.Join(err, h.removeTables())
}

func (r record) Left() bool {
	_, err := os.Stat(r.path)
	return err == nil
}

func (r record) Remove() { _ = os.Remove(r.path) }
