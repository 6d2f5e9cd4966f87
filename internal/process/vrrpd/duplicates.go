package vrrpd

import (
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/defence"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// maxDuplicates keeps a snapshot below ipc.MaxMessage.
const maxDuplicates = 64

// duplicates returns the hosts that have claimed a held address and still reply for it.
func (p *process) duplicates(now vrrp.Instant, wall time.Time) (out []ipc.Duplicate) {
	for _, i := range p.instances {
		if i == nil {
			continue
		}
		for _, d := range i.defence.Duplicates() {
			out = append(out, ipc.Duplicate{
				Instance: i.cfg.Name, Address: d.Address.IP, MAC: netif.MAC(d.MAC).String(),
				First: wall.Add(-now.Sub(d.Began)), Last: wall.Add(-now.Sub(d.Replied)),
			})
		}
	}
	return out[:min(len(out), maxDuplicates)]
}

// saveDuplicates keeps the open conflicts across a restart. The other host may never claim the address again.
func (p *process) saveDuplicates() (out []restart.Duplicate) {
	for _, i := range p.instances {
		if i == nil {
			continue
		}
		for _, d := range i.defence.Duplicates() {
			out = append(out, restart.Duplicate{Instance: i.cfg.Name, Dev: d.Address.Dev, Address: d.Address.IP, MAC: d.MAC, Began: d.Began, Replied: d.Replied})
		}
	}
	return out
}

func (p *process) inheritDuplicates(saved []restart.Duplicate) {
	for _, d := range saved {
		at := slices.IndexFunc(p.instances, func(i *instance) bool { return i != nil && i.cfg.Name == d.Instance })
		if at < 0 || !p.instances[at].holding || !p.instances[at].owns(d.Address) {
			continue
		}
		m := &p.instances[at].defence
		m.Inherit(speaker.Now(), defence.Duplicate{Address: defence.Address{Dev: d.Dev, IP: d.Address}, MAC: d.MAC, Began: d.Began, Replied: d.Replied})
		p.defenceAt = sooner(p.defenceAt, m.Deadline())
	}
}
