package operator

import (
	"context"
	"errors"
	"net/netip"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
)

// sighting is what a node has heard of an instance's successor.
type sighting struct {
	lan.Answer         // for the address that verifies a takeover
	silent      string // an address that got no reply; empty if there is none
	onSharedLAN bool   // Settings.IsShared was true for the LAN of that address
}

// watchSuccessors listens for the announcements of the instances' successors, once on each LAN. It is
// listening when it returns. The result has a function for each instance's name that waits for its sighting.
func (o *Operator) watchSuccessors(ctx context.Context, snap *ipc.Snapshot, instances []*ipc.InstanceStatus) map[string]func() sighting {
	out := map[string]func() sighting{}
	byLAN := map[lan.LAN][]*ipc.InstanceStatus{}
	awaits := map[lan.LAN]func(netip.Addr) lan.Answer{}
	isShared := map[lan.LAN]bool{}
	for _, i := range instances {
		if _, err := lan.WatchedAddress(i); err != nil {
			out[i.Name] = func() sighting { return sighting{Err: err} }
			continue
		}
		var watched []lan.Target
		for n, part := range lan.ByLAN(snap, i) {
			targets := xslices.Map(part.VIPPrefixes(), func(p netip.Prefix) lan.Target { return lan.Target{Dev: part.Interface, Addr: p.Addr()} })
			on := targets[0].LAN()
			isShared[on] = o.set.IsShared != nil && o.set.IsShared(on)
			// The verification covers only the first LAN. On another, the successor may never have been visible.
			if n == 0 || isShared[on] {
				byLAN[on] = append(byLAN[on], part)
				watched = append(watched, targets...)
			}
		}
		out[i.Name] = func() sighting { return sightingOf(watched, awaits, isShared) }
	}
	for on, list := range byLAN {
		var addresses []netip.Addr
		for _, i := range list {
			addresses = append(addresses, xslices.Map(i.VIPPrefixes(), netip.Prefix.Addr)...)
		}
		awaits[on] = o.watchLAN(ctx, list, addresses)
	}
	return out
}

func sightingOf(watched []lan.Target, awaits map[lan.LAN]func(netip.Addr) lan.Answer, isShared map[lan.LAN]bool) (out sighting) {
	for n, t := range watched {
		answer := awaits[t.LAN()](t.Addr)
		if n == 0 {
			out.Answer = answer
		}
		if errors.Is(answer.Err, lan.ErrSilent) {
			out.silent = t.Addr.String()
			out.onSharedLAN = isShared[t.LAN()]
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
