package cluster

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestHeartbeatNetworkGetsASecondBind(t *testing.T) {
	links := []ipc.LinkStatus{
		{Name: "wan", Addrs: []string{"203.0.113.11/24"}},
		{Name: "eth0", Addrs: []string{"10.0.0.100/24", "10.9.0.11/24", "10.0.0.11/24"}},
		{Name: "eth1", Addrs: []string{"10.1.0.11/24"}},
	}
	onEth1 := func(vip, dev string) ipc.InstanceStatus {
		return ipc.InstanceStatus{Interface: "eth1", Source: "10.1.0.11", VIPs: []string{vip}, Devs: []string{dev}}
	}
	private, public := onEth1("10.0.0.100/24", "eth0"), onEth1("203.0.113.100/24", "wan")
	outside := ipc.InstanceStatus{Interface: "eth0", Source: "10.0.0.11", VIPs: []string{"10.0.0.100/24"}}
	unicast := ipc.InstanceStatus{Interface: "wan", Source: "10.1.0.11", VIPs: []string{"203.0.113.100/24"}}
	for name, c := range map[string]struct {
		instances                  []ipc.InstanceStatus
		first, second, alternative string
	}{
		"heartbeat":            {[]ipc.InstanceStatus{private}, "10.1.0.11", "10.0.0.11", "10.0.0.11"},
		"joined by clients":    {[]ipc.InstanceStatus{private}, "10.0.0.11", "10.1.0.11", ""},
		"joined by a third":    {[]ipc.InstanceStatus{private}, "10.5.0.11", "", ""},
		"public":               {[]ipc.InstanceStatus{public}, "10.1.0.11", "", "203.0.113.11"},
		"public and private":   {[]ipc.InstanceStatus{public, private}, "10.1.0.11", "10.0.0.11", "203.0.113.11"},
		"source elsewhere":     {[]ipc.InstanceStatus{unicast}, "10.1.0.11", "", "203.0.113.11"},
		"an instance for each": {[]ipc.InstanceStatus{onEth1("10.1.0.100/24", ""), outside}, "10.1.0.11", "", ""},
	} {
		list := heartbeatsOf(&ipc.Snapshot{Links: links, Instances: c.instances})
		first := netip.MustParseAddr(c.first)
		want, _ := netip.ParseAddr(c.second)
		if got := list.private().counterpart(first); got != want {
			t.Errorf("%s: the second address is %s, want %s", name, got, want)
		}
		if got := list.alternative([]netip.Addr{first}); got != c.alternative {
			t.Errorf("%s: the alternative is %q, want %q", name, got, c.alternative)
		}
	}
}

func TestMeshFileHasBothBinds(t *testing.T) {
	f := meshFile{Bind: netip.MustParseAddr("10.1.0.11"), SecondBind: netip.MustParseAddr("10.0.0.11")}
	if text := f.text("key"); !strings.Contains(text, " 10.1.0.11 10.0.0.11\n") {
		t.Errorf("mesh.conf is:\n%s", text)
	}
}
