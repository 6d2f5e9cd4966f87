package connsync

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/core/conntable"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/bell"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/lvs"
)

// director is this node's part in keep_connections, from turning the keyword on until turning it off.
type director struct {
	service *Service
	log     *slog.Logger
	kernel  kernel
	started time.Time
	// incarnation identifies the table. Other directors start a full copy when it changes.
	incarnation string

	ctx     context.Context
	cancel  context.CancelFunc
	running sync.WaitGroup

	// Each bell wakes one goroutine.
	reconfigured   bell.Bell // maintain
	listingDue     bell.Bell // list
	holdBackDue    bell.Bell // holdBack
	membersChanged bell.Bell // followMembers

	// feedMu makes the kernel get entries in the order in which the table did. Take it before mu.
	feedMu sync.Mutex

	mu        sync.Mutex
	table     *conntable.Table
	services  *lvs.Table // the kernel's virtual services; nil until they have been read
	index     *conntable.Services
	instances []*instance
	observed  bool // instances is known
	kernelState
	holdBackState
	peers      map[string]*peer
	hasEntries bool // the own kernel has contributed to the table
	waitingState
}

// instance is a vrrp_instance.
type instance struct {
	name      string
	isMaster  bool
	addresses []netip.Addr
}

func newDirector(s *Service) *director {
	d := &director{
		service: s, log: s.opt.Log, started: time.Now(), incarnation: rand.Text(),
		reconfigured: bell.New(), listingDue: bell.New(), holdBackDue: bell.New(), membersChanged: bell.New(),
		table: conntable.New(conntable.MaxEntries), index: conntable.NewServices(&lvs.Table{}), peers: map[string]*peer{},
	}
	d.currentAt = map[string]time.Time{}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// start runs the goroutines, once a previous director has left the kernel.
func (d *director) start(after <-chan struct{}) {
	for _, run := range []func(){d.maintain, d.list, d.holdBack, d.followMembers} {
		d.running.Go(func() {
			<-after
			run()
		})
	}
}

func (d *director) now() time.Duration { return time.Since(d.started) }

func (d *director) changed(state *ipc.State) {
	d.mu.Lock()
	defer d.mu.Unlock()
	at := slices.IndexFunc(d.instances, func(i *instance) bool { return i.name == state.Name })
	if at < 0 { // no snapshot has shown it yet
		at = len(d.instances)
		d.instances = append(d.instances, &instance{name: state.Name, isMaster: state.From == ipc.Master})
	}
	d.setMaster(d.instances[at], state.To == ipc.Master, time.Now())
}

func (d *director) observe(snap *ipc.Snapshot) {
	d.mu.Lock()
	defer d.mu.Unlock()
	previous := make(map[string]*instance, len(d.instances))
	for _, i := range d.instances {
		previous[i.name] = i
	}
	isChanged := !d.observed || len(snap.Instances) != len(d.instances)
	d.instances, d.observed = nil, true
	for x := range xslices.Refs(snap.Instances) {
		i := &instance{name: x.Name}
		for _, p := range ipc.ParsePrefixes(slices.Concat(x.VIPs, x.Excluded)) {
			i.addresses = append(i.addresses, p.Addr())
		}
		was := previous[x.Name]
		i.isMaster = was != nil && was.isMaster
		isChanged = isChanged || was == nil || !slices.Equal(was.addresses, i.addresses)
		d.setMaster(i, x.IsMaster(), time.Now().Add(x.Since.Sub(snap.At)))
		d.instances = append(d.instances, i)
	}
	if isChanged {
		d.holdBackDue.Ring()
	}
}

func (d *director) setMaster(i *instance, isMaster bool, since time.Time) {
	if i.isMaster == isMaster {
		return
	}
	i.isMaster = isMaster
	if isMaster {
		d.tookOver(since)
	} else {
		d.releases++
		d.listingDue.Ring()
	}
	d.holdBackDue.Ring()
	d.wakeSenders()
}

// holdsAny reports whether this node may be forwarding connections. The caller holds mu.
func (d *director) holdsAny() bool {
	return d.observed && len(d.instances) == 0 || slices.ContainsFunc(d.instances, func(i *instance) bool { return i.isMaster })
}

// heldAddresses says for each address of an instance whether it is held here. The caller holds mu.
func (d *director) heldAddresses() map[netip.Addr]bool {
	held := map[netip.Addr]bool{}
	for _, i := range d.instances {
		for _, a := range i.addresses {
			held[a] = held[a] || i.isMaster
		}
	}
	return held
}
