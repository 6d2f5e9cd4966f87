package main

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestADrillDoesNotOverrideAFailingProvider(t *testing.T) {
	for name, c := range map[string]struct {
		cloud *ipc.Cloud
		first status.Peer
		want  bool
	}{
		"on a LAN":         {want: true},
		"in a cloud":       {cloud: &ipc.Cloud{}},
		"unfit":            {cloud: &ipc.Cloud{}, first: status.Peer{Unfit: "no response"}},
		"lowered priority": {cloud: &ipc.Cloud{}, first: status.Peer{Terms: []ipc.Term{{Tracker: "script:chk", Amount: -10}}}, want: true},
	} {
		first := status.Peer{Node: "lb1", State: "BACKUP", Live: true, Unfit: c.first.Unfit, Terms: c.first.Terms}
		i := status.Instance{Name: "VI_1", Held: status.ByOne, Owner: "lb2", State: "MASTER", Cloud: c.cloud, Peers: []status.Peer{first}}
		if got := mayForceBack(&status.Status{Node: "lb2", Instances: []status.Instance{i}}, "VI_1", "lb1"); got != c.want {
			t.Errorf("%s: the move back is forced: %t", name, got)
		}
	}
}
