package operator

import (
	"context"
	"errors"
	"net/netip"

	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
)

// sighting is what a node has heard of an instance's successor.
type sighting struct {
	lan.Answer        // for the first address
	silent     string // an address that got no reply; empty if there is none
}

// watchSuccessors listens for the announcements of the instances' successors, once on each LAN. It is
// listening when it returns. The result has a function for each instance's name that waits for its sighting.
func (o *Operator) watchSuccessors(ctx context.Context, instances []*ipc.InstanceStatus) map[string]func() sighting {
	out := map[string]func() sighting{}
	byLAN := map[lan.LAN][]*ipc.InstanceStatus{}
	watched := map[string][]netip.Addr{} // by instance
	for _, i := range instances {
		address, err := lan.WatchedAddress(i)
		if err != nil {
			out[i.Name] = func() sighting { return sighting{Answer: lan.Answer{Err: err}} }
			continue
		}
		on := lan.Target{Dev: i.Interface, Addr: address}.LAN()
		byLAN[on] = append(byLAN[on], i)
		watched[i.Name] = besideFirst(i)
	}
	for _, list := range byLAN {
		var addresses []netip.Addr
		for _, i := range list {
			addresses = append(addresses, watched[i.Name]...)
		}
		await := o.watchLAN(ctx, list, addresses)
		for _, i := range list {
			out[i.Name] = func() sighting { return sightingOf(watched[i.Name], await) }
		}
	}
	return out
}

// besideFirst returns the first address of an instance, and the other advertised ones on its interface.
func besideFirst(i *ipc.InstanceStatus) (addresses []netip.Addr) {
	for n, vip := range i.VIPPrefixes() {
		if n >= len(i.Devs) || i.Devs[n] == i.Devs[0] {
			addresses = append(addresses, vip.Addr())
		}
	}
	return addresses
}

func sightingOf(addresses []netip.Addr, await func(netip.Addr) lan.Answer) sighting {
	out := sighting{Answer: await(addresses[0])}
	for _, a := range addresses {
		if errors.Is(await(a).Err, lan.ErrSilent) {
			out.silent = a.String()
			break
		}
	}
	return out
}

// watchLAN is watchSuccessors for the instances of one LAN.
func (o *Operator) watchLAN(ctx context.Context, instances []*ipc.InstanceStatus, addresses []netip.Addr) (await func(netip.Addr) lan.Answer) {
	p, _, err := o.set.Open(instances[0], instances[1:]...)
	if err != nil {
		return func(netip.Addr) lan.Answer { return lan.Answer{Err: err} }
	}
	var answers map[netip.Addr]lan.Answer // valid once done is closed
	done := make(chan struct{})
	go func() {
		defer p.Close()
		defer close(done)
		answers = lan.FirstAnswers(ctx, p, addresses)
	}()
	return func(address netip.Addr) lan.Answer {
		<-done
		return answers[address]
	}
}
