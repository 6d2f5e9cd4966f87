package cluster

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// heartbeat describes an instance whose adverts have their own network. If the cluster used only that
// network, its failure would give an address two holders.
type heartbeat struct {
	adverts netip.Addr // the source of the adverts
	clients netip.Addr // this host's address beside the virtual addresses
}

// heartbeats lists those of a host.
type heartbeats []heartbeat

// heartbeatsOf returns the heartbeats of a running daemon.
func heartbeatsOf(snap *ipc.Snapshot) (list heartbeats) {
	isVirtual := map[netip.Addr]bool{}
	for i := range xslices.Refs(snap.Instances) {
		for vip := range i.Addresses {
			isVirtual[bareAddress(vip)] = true
		}
	}
	for l := range xslices.Refs(snap.Links) {
		own := slices.DeleteFunc(l.Prefixes(), func(p netip.Prefix) bool { return !p.Addr().IsGlobalUnicast() || isVirtual[p.Addr()] })
		if len(own) == 0 {
			continue
		}
		for i := range xslices.Refs(snap.Instances) {
			source, _ := netip.ParseAddr(i.Source) // an instance in FAULT may have none
			sendsHere := slices.ContainsFunc(own, func(p netip.Prefix) bool { return p.Addr() == source })
			if sendsHere || !source.IsGlobalUnicast() || isVirtual[source] {
				continue
			}
			if clients := addressBeside(i, l.Name, own); clients.IsValid() {
				list = append(list, heartbeat{adverts: source, clients: clients})
			}
		}
	}
	return list
}

// addressBeside returns one of an interface's own addresses if the instance has virtual addresses there. It
// prefers one in their subnet.
func addressBeside(i *ipc.InstanceStatus, name string, own []netip.Prefix) (found netip.Addr) {
	for vip, dev := range i.Addresses {
		if at := slices.IndexFunc(own, func(p netip.Prefix) bool { return p.Contains(bareAddress(vip)) }); at >= 0 && dev != "" {
			return own[at].Addr() // dev may also be a macvlan on that interface
		}
		if dev == name || (dev == "" && i.Interface == name) {
			found = own[0].Addr()
		}
	}
	return found
}

// heartbeatsInFile returns the heartbeats that a daemon will have once it runs the given keepalived.conf.
func heartbeatsInFile(file string) heartbeats {
	c, _ := config.Load(config.File(file), config.Options{Env: os.Getenv, Addresses: config.Machine().Addresses})
	if c == nil {
		return nil
	}
	var snap ipc.Snapshot
	interfaces, _ := net.Interfaces() // without them, the host binds one address
	for _, dev := range interfaces {
		addrs, _ := dev.Addrs()
		snap.Links = append(snap.Links, ipc.LinkStatus{Name: dev.Name, Addrs: xslices.Map(lan.Prefixes(addrs), netip.Prefix.String)})
	}
	for _, i := range c.Instances {
		planned := ipc.InstanceStatus{Interface: i.Interface, Source: plannedSource(i, snap.Links).String()}
		for _, a := range slices.Concat(i.VIPs, i.VIPsExcluded) {
			planned.VIPs = append(planned.VIPs, a.Prefix.String())
			planned.Devs = append(planned.Devs, a.Dev)
		}
		snap.Instances = append(snap.Instances, planned)
	}
	return heartbeatsOf(&snap)
}

// plannedSource returns the address that an instance will send its adverts from, or an invalid one.
func plannedSource(i *config.Instance, links []ipc.LinkStatus) netip.Addr {
	if given := cmp.Or(i.UnicastSrcIP, i.McastSrcIP); given.IsValid() {
		return given
	}
	for l := range xslices.Refs(links) {
		if own := l.Prefixes(); l.Name == i.Interface && len(own) > 0 {
			return own[0].Addr()
		}
	}
	return netip.Addr{}
}

// private returns the heartbeats whose clients' address is not public.
func (list heartbeats) private() heartbeats {
	return slices.DeleteFunc(slices.Clone(list), func(h heartbeat) bool { return isPublic(h.clients) })
}

// counterpart returns the other address of the first heartbeat that has bind, or an invalid one.
func (list heartbeats) counterpart(bind netip.Addr) netip.Addr {
	for _, h := range list {
		switch bind {
		case h.adverts:
			return h.clients
		case h.clients:
			return h.adverts
		}
	}
	return netip.Addr{}
}

// alternative returns the clients' address of a heartbeat that is the cluster's only network, or "".
func (list heartbeats) alternative(binds []netip.Addr) string {
	for _, h := range list {
		if slices.Equal(binds, []netip.Addr{h.adverts}) {
			return h.clients.String()
		}
	}
	return ""
}

// sharedAddressSpace is that of RFC 6598, which some clouds and VPNs use as a private one.
var sharedAddressSpace = netip.MustParsePrefix("100.64.0.0/10")

func isPublic(a netip.Addr) bool { return !a.IsPrivate() && !sharedAddressSpace.Contains(a) }
