package cluster

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestAlternativeBind(t *testing.T) {
	links := []ipc.LinkStatus{{Name: "eth0", Addrs: []string{"10.0.0.100/24", "10.0.0.11/24"}}, {Name: "eth1", Addrs: []string{"10.1.0.11/24"}}}
	heartbeat := ipc.InstanceStatus{Interface: "eth1", Source: "10.1.0.11", VIPs: []string{"10.0.0.100/24"}, Devs: []string{"eth0"}}
	inside := ipc.InstanceStatus{Interface: "eth1", Source: "10.1.0.11", VIPs: []string{"10.1.0.100/24"}}
	outside := ipc.InstanceStatus{Interface: "eth0", Source: "10.0.0.11", VIPs: []string{"10.0.0.100/24"}}
	for want, instances := range map[string][]ipc.InstanceStatus{"10.0.0.11": {heartbeat}, "": {inside, outside}} {
		if got := alternativeBind(&ipc.Snapshot{Links: links, Instances: instances}, netip.MustParseAddr("10.1.0.11")); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
