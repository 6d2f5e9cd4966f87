package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"os"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/fencedefault"
	"github.com/keepmesh/keepmesh/internal/push/fencefacts"
)

// ObstacleError says why a joining host does not suit the cluster's default fence, and names a remedy.
type ObstacleError string

func (e ObstacleError) Error() string {
	return "the cluster fences by default, which does not suit this host, because " + string(e)
}

// maxDescribedRequest is the size in bytes up to which a request describes its host. Members read 64 KiB.
const maxDescribedRequest = 60 << 10

// describeTo adds the description of this host to a request, if there is room. own is its cluster address,
// and givenBind the operator's choice of that.
func (n *enrolment) describeTo(request *joinRequest, t *token, own netip.AddrPort, givenBind string) error {
	var instances []fencedefault.Instance
	if n.ownFile != "" {
		file := config.File(n.ownFile)
		id := config.ReadingID(file, request.Name, hostName())
		model, _ := config.Load(file, config.Options{NodeID: id, Env: os.Getenv, Addresses: config.Machine().Addresses})
		instances = fencefacts.Instances(model)
	}
	m, err := fencefacts.Host([]netip.Addr{own.Addr(), n.secondBind(givenBind, own.Addr(), own.Port())}, instances)
	if err != nil {
		return fmt.Errorf("cannot read this host's interfaces: %w", err)
	}
	m.Instances, m.Gateways = instances, map[string][]netip.Addr{}
	for _, member := range t.Addrs {
		if addr, err := netip.ParseAddrPort(member); err == nil {
			m.Gateways[member] = fencefacts.FirstHops([]netip.AddrPort{addr})
		}
	}
	request.Guest = &fencedefault.Guest{Member: m, Addr: own}
	text, err := json.Marshal(request)
	if len(text) > maxDescribedRequest {
		request.Guest = nil // an obstacle raises an alarm after the join
	}
	return err
}

// checkSuitsFence returns an ObstacleError if the joining host would add an obstacle to the default fence.
// replaced is the UUID of the member that makes room for it, if any.
func (m *Member) checkSuitsFence(ctx context.Context, n *joinRequest, role config.Role, replaced string) error {
	if n.Guest == nil {
		return nil
	}
	model, pushed, err := m.pushedTo(n.Name)
	if err != nil {
		return err
	}
	guest := *n.Guest
	guest.Name, guest.IsWitness, guest.IsObserver = n.Name, role == config.Witness, role == config.Observer
	if guest.IsWitness {
		guest.Instances = nil
	} else if pushed {
		guest.Instances = fencefacts.Instances(model)
	}
	if o := m.manager.hooks.ObstacleOfJoin(ctx, &guest, replaced); o != nil {
		return ObstacleError(o.String())
	}
	return nil
}
