package connsync

import (
	"context"
	"crypto/rand"
	"log/slog"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
	checkDue       wakeup.Bell // maintain
	gapFound       wakeup.Bell // followGaps
	released       wakeup.Bell // followReleases
	auditDue       wakeup.Bell // audit
	replacementDue wakeup.Bell // replaceTemplates
	holdBackDue    wakeup.Bell // holdBack
	membersChanged wakeup.Bell // followMembers

	// feedMu makes the kernel get entries in the order in which the table did. Take it before mu.
	feedMu sync.Mutex

	mu             sync.Mutex
	table          *conntable.Table
	configured     []lvs.Key  // the virtual services that are ours
	kernelServices *lvs.Table // all that the kernel has
	services       *lvs.Table // those of them that are ours
	index          *conntable.Services
	instances      []*instance
	observed       bool      // instances is known
	cachedHoldings *holdings // nil after a change of instances
	kernelState
	reconcileState
	holdBackState
	peers      map[string]*peer
	departed   map[string]progress // of the members that have left, in case they return
	sources    map[string]*source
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
		checkDue: wakeup.New(), gapFound: wakeup.New(), released: wakeup.New(), auditDue: wakeup.New(),
		replacementDue: wakeup.New(), holdBackDue: wakeup.New(), membersChanged: wakeup.New(),
		peers: map[string]*peer{}, departed: map[string]progress{}, sources: map[string]*source{},
	}
	d.table = conntable.New(s.limit, d.role)
	d.setServices(&lvs.Table{})
	d.added = map[conntable.Server]time.Duration{}
	d.withdrawn = map[netip.Addr]bool{}
	d.currentAt = map[string]time.Time{}
	d.ctx, d.cancel = context.WithCancel(context.Background())
	return d
}

// start runs the goroutines, once a previous director has left the kernel.
func (d *director) start(after <-chan struct{}) {
	for _, run := range []func(){d.maintain, d.followGaps, d.followReleases, d.audit, d.replaceTemplates, d.holdBack, d.followMembers} {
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
		d.holdingsChanged()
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
		d.holdingsChanged()
		d.gapFound.Ring() // the first listing may be waiting for this snapshot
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
		d.released.Ring()
	}
	d.holdingsChanged()
}
