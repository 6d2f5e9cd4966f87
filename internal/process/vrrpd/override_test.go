package vrrpd

import (
	"log/slog"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/fencing"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// SNMP sets a priority between Prepare and Commit at startup.
func TestOverrideLeavesTheNextConfigurationAlone(t *testing.T) {
	loop, err := speaker.NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	p := &process{log: slog.New(slog.DiscardHandler), started: true, overridden: map[string]ipc.Override{}}
	p.speaker = fencing.New(loop, p, p.log)
	next := vrrp.Config{Instances: []vrrp.InstanceConfig{{
		Name: "VI", Key: vrrp.Key{Family: 4, VRID: 1, Interface: "lo"}, Version: 3, Priority: 100, AdvertInterval: time.Second, DownTimerAdverts: 3,
	}}}
	plan, err := p.speaker.Prepare(next, []*fencing.Settings{{}})
	if err != nil {
		t.Fatal(err)
	}
	p.prepared = &preparedConfig{plan: plan}
	p.override(&ipc.Override{Instance: "VI", Priority: 90})
	p.speaker.Commit(plan) // panics if another configuration was committed meanwhile
}
