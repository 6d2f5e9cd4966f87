package vrrpd

import (
	"encoding/json"
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Each part of a snapshot fits into a message, however many and however long the addresses are.
func TestPartsOfASnapshotFit(t *testing.T) {
	p := &process{}
	var views []vrrp.InstanceView
	for id := range vrrp.InstanceID(100) {
		set, a := &settings.Instance{}, netip.MustParseAddr("fd00:1111:2222:3333:4444:5555:6666:1000")
		for n := range []int{89, 89, 1, 5000}[min(id%50, 3)] {
			if a = a.Next(); n < 89 {
				set.VIPs = append(set.VIPs, netif.VIP(netip.PrefixFrom(a, 128), "a-very-long-one"))
			} else if id%50 == 3 {
				set.Excluded = append(set.Excluded, netif.VIP(netip.PrefixFrom(a, 128), "a-very-long-one"))
			}
		}
		i := &instance{id: id}
		i.configure(vrrp.InstanceConfig{}, set)
		p.instances, views = append(p.instances, i), append(views, vrrp.InstanceView{ID: id})
	}
	for len(views) > 0 {
		part := make([]ipc.InstanceStatus, p.nextPart(views))
		for n := range part {
			p.instances[views[n].ID].listAddresses(&part[n])
		}
		text, err := json.Marshal(part)
		if err != nil || len(part) == 0 || len(text) > ipc.MaxMessage/2 {
			t.Fatalf("%d instances from %d on take %d bytes: %v", len(part), views[0].ID, len(text), err)
		}
		views = views[len(part):]
	}
}
