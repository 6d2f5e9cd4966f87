package operator

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/lan"
	"github.com/keepmesh/keepmesh/daemon/ipc"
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
		first := o.watchSuccessors(ctx, instances)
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
