package standalone

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/cluster"
	"github.com/keepmesh/keepmesh/internal/cluster/standalone/waiver"
	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
	"github.com/keepmesh/keepmesh/netif"
)

// observe collects the input of the waiver's machine.
func (s *Service) observe(ctx context.Context, c *activeConfig, w *watchedWaiver, snap *ipc.Snapshot) *waiver.Observation {
	now := time.Since(w.began)
	o := &waiver.Observation{
		HasMajority: lease.GrantsAtOnce(voterStates(snap)), ExpectsMajority: hasMajority(snap), IsRemoved: cluster.WasRemoved(c.mesh.DataDir),
	}
	var devs []string
	for i := range xslices.Refs(snap.Instances) {
		if !c.leased[i.Name] {
			continue
		}
		devs = append(devs, lan.Outside(snap, i).Interface)
		o.Serves = o.Serves || i.IsMaster() || (i.IsBackup() && i.Advertiser() == "")
		o.AdvertTimeout = max(o.AdvertTimeout, time.Duration(i.DownMS)*time.Millisecond)
		if w.isLeftElsewhere(i, s.set.Cloud(i.Name)) {
			o.Rivals = append(o.Rivals, waiver.Rival{ID: routedHolder, SeenAt: now, IsConfirmed: true})
		}
		for _, h := range i.Heard {
			if h.Priority > 0 && !h.Released && !h.Foreign && h.AgeMS < i.DownMS {
				o.Rivals = append(o.Rivals, waiver.Rival{ID: h.Source, SeenAt: now - time.Duration(h.AgeMS)*time.Millisecond})
			}
		}
	}
	slices.Sort(devs)
	devs = slices.Compact(devs)
	var report status.Node
	s.set.ReportLAN(&report)
	for x := range xslices.Refs(report.Strangers) {
		if c.leased[x.Instance] && (x.Node != "" || x.Twice || s.isMemberMAC(ctx, w, snap, devs, x.MAC)) {
			o.Rivals = append(o.Rivals, waiver.Rival{ID: x.MAC, SeenAt: x.Last.Sub(w.began), IsConfirmed: true})
		}
	}
	o.NetworkWorks = w.Phase == waiver.Rebooted && s.networkWorks(ctx, w, snap, devs)
	return o
}

// awayTime allows for a provider that still reports the previous location after a move.
const awayTime = 30 * time.Second

// awayAddress is a cloud address that the provider reports at another machine.
type awayAddress struct {
	since time.Time
	moves uint64 // ipc.Cloud.Moves at that time
}

// isLeftElsewhere reports whether a working provider keeps a holder's address at another machine, while the
// holder requests no move. That is the only sign of a member that has taken it across a partition.
func (w *watchedWaiver) isLeftElsewhere(i *ipc.InstanceStatus, c *ipc.Cloud) bool {
	isAway := func(p ipc.CloudPlace) bool { return !p.Here && p.At != "" }
	isIdle := i.IsMaster() && c != nil && c.Trouble == "" && c.Moving == ""
	if !isIdle || !slices.ContainsFunc(c.Places, isAway) {
		delete(w.away, i.Name)
		return false
	}
	if away, isKnown := w.away[i.Name]; !isKnown || away.moves != c.Moves {
		w.away[i.Name] = awayAddress{since: time.Now(), moves: c.Moves}
	}
	return c.Read.Sub(w.away[i.Name].since) >= awayTime
}

// isMemberMAC reports whether a member's own address has a MAC address. The LAN scan knows only the members
// that this process has reached.
func (s *Service) isMemberMAC(ctx context.Context, w *watchedWaiver, snap *ipc.Snapshot, devs []string, mac string) bool {
	if isMember, isTested := w.isMember[mac]; isTested {
		return isMember
	}
	w.isMember[mac] = false
	for _, dev := range devs {
		for _, a := range s.membersOn(snap, dev) {
			for replied := range s.probeHost(ctx, dev, a).MACs {
				w.isMember[replied.String()] = true
			}
		}
	}
	return w.isMember[mac]
}

// networkWorks probes the next known host on each interface, and reports whether all have had a reply.
func (s *Service) networkWorks(ctx context.Context, w *watchedWaiver, snap *ipc.Snapshot, devs []string) bool {
	for _, dev := range devs {
		if w.works[dev] {
			continue
		}
		if hosts := append(s.neighboursOn(dev), s.membersOn(snap, dev)...); len(hosts) > 0 {
			w.works[dev] = s.probeHost(ctx, dev, hosts[w.probes%len(hosts)]).Replied()
		}
	}
	w.probes++
	return len(devs) > 0 && !slices.ContainsFunc(devs, func(dev string) bool { return !w.works[dev] })
}

func (s *Service) probeHost(ctx context.Context, dev string, a netip.Addr) lan.Record {
	record, err := s.set.LAN.Probe(ctx, lan.Request{Dev: dev, Addr: a, Urgent: true})
	if err != nil {
		return lan.Record{} // the link is down, or has no address yet
	}
	return record
}

func (s *Service) membersOn(snap *ipc.Snapshot, dev string) []netip.Addr {
	return slices.DeleteFunc(s.set.Cluster.ServerAddresses(), func(a netip.Addr) bool { return !lan.OnLink(snap, dev, a) })
}

// neighboursOn returns the gateway and the other hosts that the kernel knows on an interface.
func (s *Service) neighboursOn(dev string) []netip.Addr {
	kernel, err := netif.New(s.set.Log)
	if err != nil {
		return nil
	}
	defer kernel.Close()
	hosts, _ := kernel.Neighbours(dev) // the interface may not exist yet
	return hosts
}
