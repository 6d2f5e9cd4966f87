package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/lan/lanmon"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// isolationService finds out whether this node has lost contact with its LAN, and adds events for
// that. A holder stays MASTER meanwhile, while another node may hold the address for everyone else.
type isolationService struct {
	p       *process
	monitor *lanmon.Isolation

	checking bool     // a check is running in the background
	cutOff   []string // the interfaces in the last event
	checked  time.Time
}

func newIsolation(p *process, lans *lanService) *isolationService {
	return &isolationService{p: p, monitor: lanmon.NewIsolation(p.ctx, hostAdapter{p}, p.gossip, lans.client, p.log)}
}

func (c *isolationService) service() host.Service {
	return host.Service{Name: "isolation", HandOver: host.Rebuilt, Run: c.monitor.RunWithoutMesh, Tick: c.tick, Diagnose: c.diagnose}
}

func (c *isolationService) diagnose(ctx context.Context, in *diagnose.Input) {
	if m := c.p.mesh(); in.Deserted() && (m == nil || !m.IsSoleSurvivor()) {
		snap := c.p.snapshots.Latest()
		in.Deaf = c.monitor.CutOffInterfaces(ctx, &snap)
	}
}

const (
	isolationCheckTimeout  = 2 * time.Second
	isolationCheckInterval = 5 * time.Second // while the node stays cut off
)

func (c *isolationService) tick() {
	p, m := c.p, c.p.mesh()
	if m == nil {
		return
	}
	c.monitor.Tick()
	// Gossip has heard from another member within the last probes.
	if last, others := m.Gossip().Contact(); others == 0 || last >= 0 && last < 5*host.GossipProbeInterval/2 {
		c.record(nil, 0)
		return
	}
	if c.checking || len(c.cutOff) > 0 && time.Since(c.checked) < isolationCheckInterval {
		return
	}
	c.checking, c.checked = true, time.Now()
	go func() {
		ctx, cancel := context.WithTimeout(p.ctx, isolationCheckTimeout)
		defer cancel()
		snap := p.snapshots.Latest()
		devs := c.monitor.CutOffInterfaces(ctx, &snap)
		// A dead member can keep gossip from probing the others for seconds, and be the only
		// neighbour that was probed on the LAN.
		if len(devs) > 0 && !m.peers.AllSilent(p.ctx, 0) {
			devs = nil
		}
		p.jobs <- func() {
			c.checking = false
			silence, _ := m.Gossip().Contact()
			c.record(devs, silence)
		}
	}()
}

func (c *isolationService) record(devs []string, silence time.Duration) {
	if slices.Equal(devs, c.cutOff) {
		return
	}
	c.cutOff = devs
	p := c.p
	if len(devs) > 0 {
		p.recordEvent(events.Isolated(p.node(), strings.Join(devs, ", "), silence))
	} else {
		p.recordEvent(events.Reconnected(p.node()))
	}
}

// IsCutOff reports whether this node is alone on the LAN of an instance that it holds: neither a
// member nor any other host replies. A backup takes over after three advert intervals, so this must
// be known after one.
func (c *isolationService) IsCutOff(ctx context.Context, i *ipc.InstanceStatus) bool {
	m := c.p.mesh()
	if m != nil && (m.IsSoleSurvivor() || !m.peers.AllSilent(ctx, time.Duration(i.AdvertMS)*time.Millisecond)) {
		return false
	}
	snap := c.p.snapshots.Latest()
	return slices.Contains(c.monitor.CutOffInterfaces(ctx, &snap), i.Interface)
}
