package control

import (
	"net"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// orphans are the instances that a crashed vrrp process held, and when it crashed.
type orphans struct {
	instances []string
	at        time.Time
	leaseBoot uint64 // identifies that process to the voters
}

// crashService resigns for a vrrp process that has died.
type crashService struct {
	p       *process
	orphans orphans
}

func (s *crashService) service() host.Service {
	return host.Service{
		Name: "resignation after a crash", HandOver: host.Rebuilt, VRRPCrashed: s.resignForCrashed, VRRPReady: s.resignOrphansOnLAN,
		After: []host.Predecessor{{Name: host.NotifyService, Reason: "this node's scripts must be demoted before another node promotes its own"}},
	}
}

// orphanTimeout is how long resigning for them is useful. After that, the backups have taken over
// by their timers.
const orphanTimeout = 3 * time.Second

// resignOrphansOnLAN asks the new vrrp process to send priority 0 for the orphans, for routers that
// are not members, and to return their leases to its own voter. A process that has just started has
// no configuration yet, so it is asked again when it has.
func (s *crashService) resignOrphansOnLAN(_ uint64, isNew bool) {
	if len(s.orphans.instances) > 0 && time.Since(s.orphans.at) < orphanTimeout {
		s.p.sendVRRP(&ipc.Message{Farewell: &ipc.Farewell{Instances: s.orphans.instances, LeaseBoot: s.orphans.leaseBoot}})
	}
	if !isNew {
		s.orphans = orphans{}
	}
}

// resignForCrashed resigns on the peer link for a vrrp process that has died, so that a successor
// takes over at once instead of waiting for VRRP's timer.
func (s *crashService) resignForCrashed() {
	s.orphans = orphans{at: time.Now()}
	for key, state := range s.p.states {
		if key.kind == ipc.Instance && state == ipc.Master {
			s.orphans.instances = append(s.orphans.instances, key.name)
		}
	}
	snap := s.p.snapshots.Latest()
	s.orphans.leaseBoot = snap.Leases.Boot
	m := s.p.mesh()
	held := heldBy(&snap)
	if m == nil || m.PeerLink() == nil || len(held) == 0 {
		return
	}
	w := m.PeerLink()
	cfg := fencing.PeerLinkConfig{Self: w.Self, Boot: w.Boot, Peers: xslices.Map(w.Peers, func(x ipc.WirePeer) fencing.Member {
		return fencing.Member{Node: x.Node, Addrs: x.Addrs, Key: x.Key, Witness: x.Witness}
	})}
	datagrams, err := fencing.CrashResignations(cfg, fencing.LeaseHolder(snap.Leases), held)
	if err == nil {
		err = sendAll(w.Binds, datagrams)
	}
	if err != nil {
		s.p.log.Warn("cannot resign for the crashed vrrp process, so the backups wait for their timers", "err", err)
	}
}

// heldBy returns the instances that are MASTER in a snapshot.
func heldBy(s *ipc.Snapshot) (out []fencing.Held) {
	for i := range xslices.Refs(s.Instances) {
		if !i.IsMaster() {
			continue
		}
		h := fencing.Held{
			Family: uint8(i.Family), VRID: uint8(i.VRID), Leased: i.Leased, Interval: time.Duration(i.AdvertMS) * time.Millisecond, UDPPort: i.UDPPort, Mark: i.Mark,
		}
		h.Source = i.SourceAddr()
		for _, vip := range i.VIPPrefixes() {
			h.Addresses = append(h.Addresses, vip.Addr())
		}
		out = append(out, h)
	}
	return out
}

// sendAll sends datagrams from the addresses of the peer link, but from another port, since the
// next vrrp process needs that one. It succeeds if one path works.
func sendAll(binds []netip.AddrPort, list []fencing.Datagram) error {
	var failed error
	sent := false
	for _, bind := range binds {
		c, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.AddrPortFrom(bind.Addr(), 0)))
		if err == nil {
			for _, d := range list {
				if d.To.Addr().Is4() == bind.Addr().Is4() {
					_, err = c.WriteToUDPAddrPort(d.Data, d.To) // if one is lost, that backup waits for its timer
				}
			}
			c.Close()
		}
		failed = err
		sent = sent || err == nil
	}
	if sent {
		return nil
	}
	return failed
}
