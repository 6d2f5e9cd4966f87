package operator

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
	"github.com/keepmesh/keepmesh/netif"
)

// announcer is a LAN on which a successor announces some instances.
type announcer struct {
	sight
	instances []*ipc.InstanceStatus
}

func (a announcer) Drain(see func(netif.Seen)) error {
	for _, i := range a.instances {
		address := i.VIPPrefixes()[0].Addr()
		see(netif.Seen{Sender: address, Target: address})
	}
	return nil
}

func TestHandoverListensOnceOnEachInterface(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var instances []*ipc.InstanceStatus
		for n := range 200 {
			instances = append(instances, &ipc.InstanceStatus{Name: fmt.Sprint(n), Interface: fmt.Sprint("eth", n%2), VIPs: []string{fmt.Sprintf("10.0.0.%d/24", n)}})
		}
		opened := 0
		o := &Operator{set: Settings{Open: func(i *ipc.InstanceStatus, others ...*ipc.InstanceStatus) (lan.Prober, netip.Addr, error) {
			opened++
			return announcer{instances: append([]*ipc.InstanceStatus{i}, others...)}, netip.Addr{}, nil
		}}}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		first := o.watchSuccessors(ctx, new(ipc.Snapshot), instances)
		for _, i := range instances {
			if got := first[i.Name](); got.Err != nil || got.At.IsZero() {
				t.Fatalf("instance %s: got %v", i.Name, got)
			}
		}
		if opened != 2 {
			t.Errorf("got %d sockets for two interfaces", opened)
		}
	})
}

func TestHandoverListensOnTheInterfaceOfEachAddress(t *testing.T) {
	snap := &ipc.Snapshot{Links: []ipc.LinkStatus{{Name: "eth0"}, {Name: "eth1"}, {Name: "vrrp.51", Base: "eth0"}, {Name: "lo", NoARP: true}}}
	for name, c := range map[string]struct {
		devs       []string // of 10.0.0.1 and 10.0.0.2, whose adverts use eth1
		announced  string   // the interface on which the successor is heard
		isShared   bool
		wantSilent string
	}{
		"its own dev":               {devs: []string{"eth0", "eth0"}, announced: "eth0"},
		"a virtual interface there": {devs: []string{"vrrp.51", "vrrp.51"}, announced: "eth0"},
		"a filter on its own dev":   {devs: []string{"eth0", "eth0"}, announced: "eth1", wantSilent: "10.0.0.1"},
		"a filter on one of two":    {devs: []string{"eth0"}, announced: "eth1", isShared: true, wantSilent: "10.0.0.1"},
		"isolated ports on one":     {devs: []string{"eth0"}, announced: "eth1"},
		"no ARP for the first":      {devs: []string{"lo", "eth0"}, announced: "eth0", isShared: true},
		"no ARP for any":            {devs: []string{"lo", "lo"}, announced: "eth1"},
	} {
		synctest.Test(t, func(t *testing.T) {
			open := func(i *ipc.InstanceStatus, _ ...*ipc.InstanceStatus) (lan.Prober, netip.Addr, error) {
				var a announcer
				for _, vip := range i.VIPs {
					if i.Interface == c.announced {
						a.instances = append(a.instances, &ipc.InstanceStatus{VIPs: []string{vip}})
					}
				}
				return a, netip.Addr{}, nil
			}
			o := &Operator{set: Settings{Open: open, IsShared: func(lan.LAN) bool { return c.isShared }}}
			ctx, cancel := context.WithTimeout(t.Context(), arriveTime)
			defer cancel()
			i := &ipc.InstanceStatus{Name: "VI_1", Interface: "eth1", VIPs: []string{"10.0.0.1/24", "10.0.0.2/24"}, Devs: c.devs}
			got := o.watchSuccessors(ctx, snap, []*ipc.InstanceStatus{i})["VI_1"]()
			isMeasured := c.wantSilent == "" || len(c.devs) == 1
			if got.silent != c.wantSilent || got.At.IsZero() == isMeasured {
				t.Errorf("%s: got %+v", name, got)
			}
		})
	}
}
