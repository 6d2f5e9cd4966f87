package control

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// isolationLog adds events for when a holder loses and regains contact with its LAN. It stays
// MASTER meanwhile, while another node may hold the address for everyone else. It belongs to the
// loop.
type isolationLog struct {
	checking bool     // a check is running in the background
	cutOff   []string // the interfaces in the last event
	checked  time.Time
}

const (
	isolationCheckTimeout  = 2 * time.Second
	isolationCheckInterval = 5 * time.Second // while the node stays cut off
)

// check is called every second.
func (c *isolationLog) check(p *process, m *meshSession) {
	// Gossip has heard from another member within the last probes.
	if last, others := m.Gossip().Contact(); others == 0 || last >= 0 && last < 5*host.GossipProbeInterval/2 {
		c.record(p, nil, 0)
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
		devs := p.isolation.CutOffInterfaces(ctx, &snap)
		// A dead member can keep gossip from probing the others for seconds, and be the only
		// neighbour that was probed on the LAN.
		if len(devs) > 0 && !m.peers.AllSilent(p.ctx, 0) {
			devs = nil
		}
		p.jobs <- func() {
			c.checking = false
			silence, _ := m.Gossip().Contact()
			c.record(p, devs, silence)
		}
	}()
}

func (c *isolationLog) record(p *process, devs []string, silence time.Duration) {
	if slices.Equal(devs, c.cutOff) {
		return
	}
	c.cutOff = devs
	if len(devs) > 0 {
		p.recordEvent(events.Isolated(p.node(), strings.Join(devs, ", "), silence))
	} else {
		p.recordEvent(events.Reconnected(p.node()))
	}
}

// isCutOff reports whether this node is alone on the LAN of an instance that it holds: neither a
// member nor any other host replies. A backup takes over after three advert intervals, so this must
// be known after one.
func (p *process) isCutOff(ctx context.Context, i *ipc.InstanceStatus) bool {
	m := p.mesh()
	if m != nil && (m.IsSoleSurvivor() || !m.peers.AllSilent(ctx, time.Duration(i.AdvertMS)*time.Millisecond)) {
		return false
	}
	snap := p.snapshots.Latest()
	return slices.Contains(p.isolation.CutOffInterfaces(ctx, &snap), i.Interface)
}
