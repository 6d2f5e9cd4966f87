package lanmon

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/lan/hostprobe"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// Status sends no probes itself. It reads the results of two background checks, which in a mesh
// run only while members do not reply:
//
//	no member replies    ──▶ a holder probes its neighbours (Isolation)
//	one member is silent ──▶ its own address is probed (silentHosts)

const (
	// contactLost is how long gossip must be silent before a holder probes its neighbours.
	contactLost = host.GossipProbeInterval * 9 / 4
	// neighbourEvery is the probe interval while the neighbours reply.
	neighbourEvery = 10 * time.Second
	// maxNeighbours bounds how many of the kernel's neighbours are probed. The gateway comes first.
	maxNeighbours = 8
	// silentMisses is how many probes in a row must fail before a LAN counts as silent.
	silentMisses = 3
	// firstResultTime limits the wait for the first result. That usually takes one slot and a reply,
	// but a busy host is slow to open sockets, and must not count as connected meanwhile.
	firstResultTime = 4 * lan.Gap
	// listShare limits listing the neighbours to one part in this many of the time, because finding
	// the gateway reads the whole routing table.
	listShare = 100
	// minSilenceAlone is how long a LAN must be silent on a node without a mesh, since clients may
	// sleep for a moment.
	minSilenceAlone = 5 * time.Second
)

// Isolation finds out whether a holder is cut off from its LANs. It is safe for concurrent use.
type Isolation struct {
	ctx    context.Context // of the process
	proc   Process
	gossip func() Gossip // returns nil without a mesh
	lan    *lan.Client
	log    *slog.Logger

	mu          sync.Mutex
	running     bool                       // a goroutine is probing
	lans        map[string]*neighbourProbe // by the interface that probes; nil while gossip has contact
	began       time.Time                  // when lans was last created
	requested   time.Time                  // when awaitFirstResult last started the probes
	firstResult chan struct{}              // closed when the running probes have their first result
}

// NewIsolation returns an Isolation whose probes end with ctx. gossip returns the running mesh, or
// nil.
func NewIsolation(ctx context.Context, p Process, gossip func() Gossip, client *lan.Client, log *slog.Logger) *Isolation {
	return &Isolation{ctx: ctx, proc: p, gossip: gossip, lan: client, log: log}
}

// RunWithoutMesh calls Tick while the node has no mesh, where the control loop has no timer. It
// wakes up only while this node holds something and a probe is due.
func (iso *Isolation) RunWithoutMesh() {
	for iso.ctx.Err() == nil {
		arrived := iso.proc.NextSnapshot()
		snap := iso.proc.LastSnapshot()
		var due <-chan time.Time
		if iso.gossip() == nil && len(heldLANs(&snap)) > 0 {
			iso.Tick()
			due, arrived = time.After(iso.untilDue()), nil
		}
		select {
		case <-due:
		case <-arrived:
		case <-iso.ctx.Done():
		}
	}
}

func (iso *Isolation) untilDue() time.Duration {
	iso.mu.Lock()
	defer iso.mu.Unlock()
	wait := neighbourEvery
	for _, q := range iso.lans {
		wait = min(wait, q.pause()-time.Since(q.probed))
	}
	if iso.running {
		return probeEvery
	}
	return max(wait, time.Second)
}

// Tick starts probing if gossip has lost contact. In a mesh it must be called every second.
func (iso *Isolation) Tick() {
	last, others := time.Duration(-1), 0
	if gossip := iso.gossip(); gossip != nil {
		last, others = gossip.Contact()
	}
	iso.mu.Lock()
	defer iso.mu.Unlock()
	if others > 0 && last >= 0 && last < time.Since(iso.began) {
		iso.lans = nil // a member has replied since
	}
	if iso.lans != nil || others == 0 || last < 0 || last >= contactLost {
		iso.startLocked(others > 0)
	}
}

// startLocked sends the probes that are due in the background.
func (iso *Isolation) startLocked(meshed bool) {
	if iso.lans == nil {
		iso.lans, iso.began = map[string]*neighbourProbe{}, time.Now()
	}
	if iso.running || len(iso.lans) > 0 && iso.dueLocked() == "" {
		return
	}
	result := make(chan struct{})
	iso.running, iso.firstResult = true, result
	done := sync.OnceFunc(func() { close(result) })
	go func() {
		for iso.probeNext(meshed) {
			done()
		}
		done()
		iso.mu.Lock()
		defer iso.mu.Unlock()
		iso.running = false
	}()
}

// awaitFirstResult starts the check now and waits for its first result. It is for a caller that has
// just found all members silent, which Tick would notice up to three seconds later.
func (iso *Isolation) awaitFirstResult(ctx context.Context) {
	gossip := iso.gossip()
	if gossip == nil {
		return
	}
	if _, others := gossip.Contact(); others == 0 {
		return
	}
	iso.mu.Lock()
	if iso.lans == nil && time.Since(iso.requested) > neighbourEvery {
		iso.requested = time.Now()
		iso.startLocked(true)
	}
	result, left := iso.firstResult, firstResultTime-time.Since(iso.began)
	started := iso.lans != nil
	iso.mu.Unlock()
	if started && left > 0 {
		select {
		case <-result:
		case <-time.After(left):
		case <-ctx.Done():
		}
	}
}

// dueLocked returns the LAN that has waited longest for a probe, or "" if none is due.
func (iso *Isolation) dueLocked() (dev string) {
	for name, q := range iso.lans {
		if time.Since(q.probed) >= q.pause() && (dev == "" || q.probed.Before(iso.lans[dev].probed)) {
			dev = name
		}
	}
	return dev
}

// heldLANs maps the interface of each instance that this node holds to the interface that probes
// for it.
func heldLANs(snap *ipc.Snapshot) map[string]string {
	probedBy := map[string]string{}
	for i := range xslices.Refs(snap.Instances) {
		if !i.IsMaster() || i.Unasked || probedBy[i.Interface] != "" {
			continue
		}
		if source := i.SourceAddr(); source.IsValid() {
			probedBy[i.Interface] = lan.Carrier(snap, i, source)
		}
	}
	return probedBy
}

// probeNext probes one neighbour, and reports whether another probe may be due.
func (iso *Isolation) probeNext(meshed bool) bool {
	snap := iso.proc.LastSnapshot()
	held := slices.Collect(maps.Values(heldLANs(&snap)))
	iso.mu.Lock()
	if iso.lans == nil {
		iso.mu.Unlock()
		return false
	}
	maps.DeleteFunc(iso.lans, func(dev string, _ *neighbourProbe) bool { return !slices.Contains(held, dev) })
	for _, dev := range held {
		if link := lan.Link(&snap, dev); iso.lans[dev] == nil && !link.NoARP {
			iso.lans[dev] = &neighbourProbe{port: lan.PortOf(&link)}
		}
	}
	dev := iso.dueLocked()
	q := iso.lans[dev]
	if q == nil {
		iso.mu.Unlock()
		return false
	}
	q.probed = time.Now()
	q.attempts++
	state := *q
	iso.mu.Unlock()

	state.probe(iso, &snap, dev, meshed)
	iso.mu.Lock()
	defer iso.mu.Unlock()
	*q = state
	return iso.lans != nil && iso.ctx.Err() == nil
}

// isSilent reports whether nobody replies on a LAN. A LAN that has not been probed yet counts as
// silent if its port is.
func (iso *Isolation) isSilent(dev string) bool {
	iso.mu.Lock()
	defer iso.mu.Unlock()
	q := iso.lans[dev]
	if q == nil || !q.probed.IsZero() {
		return q != nil && q.silent
	}
	misses := 0
	for _, other := range iso.lans {
		if other.port == q.port && other.responder.IsValid() {
			return false
		}
		misses += boolToInt(other.port == q.port) * other.misses
	}
	return misses >= silentMisses
}

// CutOffInterfaces returns the interfaces on which this node holds an address but gets no reply
// from any member, gateway or neighbour, or on which the replies do not reach the kernel. Other
// traffic proves nothing, because a switch also transmits on a port that forwards nothing.
func (iso *Isolation) CutOffInterfaces(ctx context.Context, snap *ipc.Snapshot) []string {
	probedBy, cutOff := heldLANs(snap), map[string]bool{}
	if len(probedBy) > 0 {
		iso.awaitFirstResult(ctx)
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(probedBy)), func(name string) bool {
		dev := probedBy[name]
		if _, known := cutOff[dev]; !known {
			cutOff[dev] = iso.isSilent(dev) || iso.unresolved(ctx, dev, iso.membersOn(snap, dev))
		}
		return !cutOff[dev]
	})
}

// unresolved reports whether members reply to probes on a LAN, but the kernel does not learn their
// MAC addresses. Whatever hides the replies from it, such as an ARP filter, hides clients too.
func (iso *Isolation) unresolved(ctx context.Context, dev string, members []netip.AddrPort) bool {
	members = members[:min(len(members), host.MaxFanOut)]
	replied := slices.ContainsFunc(members, func(m netip.AddrPort) bool {
		r := iso.lan.Record(lan.Target{Dev: dev, Addr: m.Addr()})
		return r.Replied() && r.Newer(2*neighbourEvery)
	})
	if !replied {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, hostprobe.ReplyTimeout)
	defer cancel()
	return hostprobe.Port(ctx, members).Nothing() && !slices.ContainsFunc(members, func(m netip.AddrPort) bool { return IsResolved(iso.log, dev, m.Addr()) })
}
