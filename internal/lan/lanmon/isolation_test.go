package lanmon

import (
	"log/slog"
	"syscall"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/lan"
)

// A LAN that cannot be probed isolates no node: the last holder stays in service.
func TestUnprobeableLANIsNotIsolation(t *testing.T) {
	for _, link := range []ipc.LinkStatus{{Name: "ppp0", NoARP: true, Addrs: []string{"10.0.0.2/24"}}, {Name: "absent0", Addrs: []string{"10.0.0.2/24"}}} {
		snap := ipc.Snapshot{Links: []ipc.LinkStatus{link}, Instances: []ipc.InstanceStatus{{
			State: "MASTER", Interface: link.Name, Source: "10.0.0.2", Heard: []ipc.Heard{{Wire: "lan", Source: "10.0.0.3"}},
		}}}
		client := lan.NewClient(func(string, bool) (lan.Socket, error) { return nil, syscall.ENODEV }, func() ipc.Snapshot { return snap }, nil)
		iso := NewIsolation(t.Context(), &fakeProcess{snap: snap}, func() Gossip { return nil }, client, slog.New(slog.DiscardHandler))
		iso.lans = map[string]*neighbourProbe{}
		for iso.probeNext(true) {
			continue
		}
		if deaf := iso.CutOffInterfaces(t.Context(), &snap); len(deaf) > 0 {
			t.Errorf("cut off on %v", deaf)
		}
	}
}
