package lanmon

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"net/netip"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/wakeup"
	"github.com/keepmesh/keepmesh/netif"
)

// Scanner keeps the findings about floating addresses: duplicate IPs, which may never have
// announced themselves, and addresses that do not reply although their holder's adverts arrive. One
// portScan per physical port probes the addresses that this node holds or watches.
//
//	an unexpected reply ──▶ probe unused addresses ──▶ no proxy ──▶ probe again ──▶ duplicate IP
//	no reply, six times ──▶ probe a live member as a control ──▶ it replies ──▶ unreachable
type Scanner struct {
	proc       Process
	gossip     Gossip
	lan        *lan.Client
	log        *slog.Logger
	singlePath bool        // the mesh has one bind address, so its traffic uses one LAN
	moved      wakeup.Bell // signals that this node has taken or released an instance, or that a segment is outdated
	silent     silentHosts
	neighbours neighbourLister

	mu          sync.Mutex
	segments    map[string]*segment // by interface
	retention   time.Duration       // how long a finding lasts after it was last confirmed
	duplicates  map[findingKey]*status.Stranger
	unreported  map[findingKey]bool             // the duplicates whose event is still due
	unreachable map[findingKey]*status.Stranger // addresses that do not reply although their holder is heard
	localMACs   map[netif.MAC]bool              // of all interfaces of this host
	lanMACs     []string                        // of this host, on the LANs of its instances
	sharedMACs  []string                        // the lanMACs that other nodes may have too
	otherMACs   []string                        // the sharedMACs on LANs that carry no adverts
	memberByMAC map[netif.MAC]string            // member names
	hosts       map[netif.MAC]hostKind          // the hosts that were tested for being an ARP proxy

	// The rest is about the interfaces of addresses with a dev of their own.
	deadPorts     map[string]bool // each has a segment
	sightings     map[sightingKey]ownSighting
	peerSightings map[string][]peerSighting // by interface
	published     []byte                    // the sightings in gossip
}

type findingKey struct {
	dev, address, mac string
}

const (
	// refreshInterval is the longest time between two updates of the segments, and the shortest
	// scan round that the retention of findings assumes.
	refreshInterval = 20 * time.Second
	moveTime        = time.Second // for a takeover to settle before the segments are updated
	// watchers is how many backups probe the addresses of a holder.
	watchers = 2
	// updateShare limits updating the segments to one part in this many of the time.
	updateShare = 2000
)

var errGone = errors.New("the instance no longer has the address")

// NewScanner returns a Scanner for one mesh session. singlePath is true if the mesh has only one
// bind address.
func NewScanner(p Process, gossip Gossip, client *lan.Client, singlePath bool, log *slog.Logger) *Scanner {
	s := &Scanner{
		proc: p, gossip: gossip, lan: client, log: log, singlePath: singlePath,
		moved:       wakeup.New(),
		duplicates:  map[findingKey]*status.Stranger{},
		unreported:  map[findingKey]bool{},
		unreachable: map[findingKey]*status.Stranger{},
		memberByMAC: map[netif.MAC]string{},
		hosts:       map[netif.MAC]hostKind{},
		deadPorts:   map[string]bool{},
		sightings:   map[sightingKey]ownSighting{},
	}
	s.neighbours = s.kernelNeighbours
	s.setSegments(nil)
	return s
}

// StateChanged takes a transition of the vrrp process. It never blocks.
func (s *Scanner) StateChanged(change *ipc.State) {
	if change.Kind != ipc.Instance || change.To != ipc.Master && change.From != ipc.Master {
		return
	}
	s.moved.Ring()
}

// Run keeps the segments up to date and a scan running on each port, until ctx ends.
func (s *Scanner) Run(ctx context.Context) {
	scans := map[string]context.CancelFunc{}
	var listed time.Time // when the interfaces of this host were last read
	for ctx.Err() == nil {
		if time.Since(listed) >= refreshInterval {
			listed = time.Now()
			s.readLocalMACs()
		}
		snap := s.proc.LastSnapshot()
		cost := clock.ProcessorTime(func() {
			view := s.gossip.View()
			segments := segmentsOf(&snap, &view)
			s.setSegments(segments)
			s.learnGossipedMACs(&view)
			s.expire(time.Now())
			s.startScans(ctx, scans, segments)
		})
		if len(snap.Instances) == 0 {
			listed = time.Time{} // the first snapshot may not have arrived yet
		}
		select {
		case <-time.After(min(max(cost*updateShare, time.Second), refreshInterval)):
		case <-s.moved:
			listed = time.Time{}
			clock.Wait(ctx, moveTime)
		case <-ctx.Done():
		}
	}
}

// startScans starts a scan on each port that has a segment, and stops the scans of other ports.
func (s *Scanner) startScans(ctx context.Context, scans map[string]context.CancelFunc, segments map[string]*segment) {
	ports := map[string]bool{}
	for _, g := range segments {
		ports[g.port] = true
		if scans[g.port] == nil {
			ctx, stop := context.WithCancel(ctx)
			scans[g.port] = stop
			go newPortScan(s, g.port).run(ctx)
		}
	}
	for port, stop := range scans {
		if !ports[port] {
			stop()
			delete(scans, port)
		}
	}
}

func (s *Scanner) segmentsOn(port string) (list []*segment) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, g := range s.segments {
		if g.port == port {
			list = append(list, g)
		}
	}
	return list
}

// setSegments installs new segments and drops the findings for addresses that are no longer
// in their instance. A finding lasts a little over two scan rounds, since one reply may be lost.
func (s *Scanner) setSegments(segments map[string]*segment) {
	round, addresses := refreshInterval, map[string]int{}
	for _, g := range segments {
		addresses[g.port] += len(g.vips) + len(g.holderOnly) + len(g.ownDev)
		round = max(round, time.Duration(addresses[g.port])*lan.Gap)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.segments = segments
	maps.DeleteFunc(s.deadPorts, func(dev string, _ bool) bool { return segments[dev] == nil || len(segments[dev].ownDev) == 0 })
	s.retention = 2*round + round/4
	for _, list := range []map[findingKey]*status.Stranger{s.duplicates, s.unreachable} {
		maps.DeleteFunc(list, func(k findingKey, x *status.Stranger) bool {
			g, a := segments[k.dev], netip.MustParseAddr(k.address)
			return g == nil || g.instanceOf[a] != x.Instance
		})
	}
}
