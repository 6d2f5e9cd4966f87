package connsync

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/connsync/relay"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/lvs/ipvs"
	"github.com/keepmesh/keepmesh/netif"
)

// memoryKernel has the rules of ip_vs_proc_conn, with expire_nodest_conn on. world.mu guards it.
type memoryKernel struct {
	w        *world
	report   func([]conntable.Entry)
	entries  map[uint16]kernelEntry // by client port, which is 0 for the template
	servers  []netip.AddrPort
	foreign  []lvs.Entry
	holdBack netif.HoldBack
	problem  error // fed entries are dropped meanwhile
	hasLost  bool
	skips    int        // how many entries the next listing omits
	closing  uint32     // further entries that it counts
	source   netip.Addr // of source NAT
}

type kernelEntry struct {
	conntable.Entry
	real    netip.AddrPort // a change of a template leaves it alone
	expires time.Time
}

func (k *memoryKernel) put(e conntable.Entry, real netip.AddrPort) {
	k.entries[e.Client().Port()] = kernelEntry{e, real, time.Now().Add(e.Timeout())}
}

func (k *memoryKernel) current() map[uint16]kernelEntry {
	maps.DeleteFunc(k.entries, func(_ uint16, e kernelEntry) bool { return !time.Now().Before(e.expires) })
	return k.entries
}

// live returns the real servers of the template and the established connections.
func (k *memoryKernel) live() map[uint16]netip.AddrPort {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	out := map[uint16]netip.AddrPort{}
	for port, e := range k.current() {
		if e.State() == established {
			out[port] = e.real
		}
	}
	return out
}

func (k *memoryKernel) Services(context.Context) (*lvs.Table, error) {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	ours := lvs.Entry{Service: service}
	for _, s := range k.servers {
		ours.Dests = append(ours.Dests, lvs.Dest{Addr: s.Addr(), Port: s.Port()})
	}
	return &lvs.Table{Entries: append(slices.Clone(k.foreign), ours)}, nil
}

func (k *memoryKernel) Observe(context.Context) (relay.Observation, error) {
	live := k.live()
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	counters := ipvs.Counters{Key: service.Key}
	for _, s := range k.servers {
		d := ipvs.DestCounters{Real: s, Inactive: k.closing}
		for port, real := range live {
			switch {
			case real != s:
			case port == 0:
				d.Persistent++
			default:
				d.Active++
			}
		}
		counters.Dests = append(counters.Dests, d)
	}
	return relay.Observation{Counters: []ipvs.Counters{counters}, Flushes: true}, nil
}

func (k *memoryKernel) Sources(samples map[conntable.Server]conntable.Sample) (map[conntable.Server]netip.Addr, error) {
	out := map[conntable.Server]netip.Addr{}
	for server := range samples {
		k.w.locked(func() { out[server] = k.source })
	}
	return out, nil
}

func (k *memoryKernel) Check(context.Context, *lvs.Table) (lost bool, err error) {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	lost, k.hasLost = k.hasLost, false
	return lost, k.problem
}

func (k *memoryKernel) Feed(entries []conntable.Entry) error {
	k.w.mu.Lock()
	defer k.w.mu.Unlock()
	current := k.current()
	for _, e := range entries {
		const inactiveByte, inactiveBit = 6, 1
		switch known, exists := current[e.Client().Port()]; {
		case k.problem != nil:
		case exists && e.Client().Port() == 0:
			k.put(e, known.real)
		case !exists || known.real == e.Real() || e[inactiveByte]&inactiveBit == 0:
			k.put(e, e.Real())
		}
	}
	return nil
}

func (k *memoryKernel) List(_ context.Context, _ *conntable.Services, deliver func([]conntable.Entry)) error {
	var all []conntable.Entry
	k.w.locked(func() {
		for port, e := range k.current() {
			if slices.Contains(k.servers, e.real) {
				all = append(all, entry(port, e.State(), e.real, time.Until(e.expires)))
			}
		}
		all = all[k.skips:]
		k.skips = 0
	})
	deliver(all)
	return nil
}

func (k *memoryKernel) HoldBack(h netif.HoldBack) error {
	k.w.locked(func() { k.holdBack = h })
	return nil
}

func (*memoryKernel) Flush(context.Context) error       { return nil }
func (*memoryKernel) Close(context.Context, bool) error { return nil }
