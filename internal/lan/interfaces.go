package lan

import (
	"cmp"
	"slices"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// OwnLAN returns the interface that probes for an address with a dev of its own. It returns "" if that is
// home, which carries the adverts, or if it has no ARP.
func OwnLAN(snap *ipc.Snapshot, home, dev string) string {
	at := slices.IndexFunc(snap.Links, func(l ipc.LinkStatus) bool { return l.Name == dev })
	if at < 0 || snap.Links[at].NoARP {
		return ""
	}
	if base := cmp.Or(snap.Links[at].Base, dev); base != home {
		return base
	}
	return ""
}

// ByLAN divides the advertised addresses of an instance by the interface on which they are seen. Each part is
// like the result of Outside, with only its own VIPs. The first begins with the address that verifies a takeover.
// Addresses on an interface without ARP are omitted, unless the instance has no others.
func ByLAN(snap *ipc.Snapshot, i *ipc.InstanceStatus) []*ipc.InstanceStatus {
	whole := Outside(snap, i)
	part := func(dev string) *ipc.InstanceStatus {
		out := *whole
		out.Interface, out.VIPs, out.Devs = dev, nil, nil
		return &out
	}
	parts := []*ipc.InstanceStatus{part(whole.Interface)}
	for n, vip := range i.VIPs {
		dev := whole.Interface
		if n < len(i.Devs) && i.Devs[n] != "" {
			if Link(snap, i.Devs[n]).NoARP {
				continue
			}
			dev = cmp.Or(OwnLAN(snap, dev, i.Devs[n]), dev)
		}
		at := slices.IndexFunc(parts, func(x *ipc.InstanceStatus) bool { return x.Interface == dev })
		if at < 0 {
			at, parts = len(parts), append(parts, part(dev))
		}
		parts[at].VIPs = append(parts[at].VIPs, vip)
	}
	parts = slices.DeleteFunc(parts, func(x *ipc.InstanceStatus) bool { return len(x.VIPs) == 0 })
	if len(parts) == 0 {
		whole.VIPs = whole.VIPs[:min(len(whole.VIPs), 1)]
		return []*ipc.InstanceStatus{whole}
	}
	return parts
}

// virtualsOn returns the virtual interfaces of an instance that are on top of dev.
func virtualsOn(snap *ipc.Snapshot, i *ipc.InstanceStatus, dev string) (names []string) {
	if Outside(snap, i).Interface == dev {
		names = append(names, i.Interface)
	}
	for _, name := range slices.Compact(slices.Clone(i.Devs)) {
		if name != "" && Link(snap, name).Base == dev {
			names = append(names, name)
		}
	}
	return names
}
