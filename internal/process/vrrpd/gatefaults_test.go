package vrrpd

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
)

// A container's veth gets the gate, and loses it again when it becomes the port of a bridge.
func TestOwnRemovalOfTheGateIsNoFault(t *testing.T) {
	const index = 1 << 30
	links := map[int]*netif.Link{index: {Index: index, Name: "veth0"}}
	for name, c := range map[string]struct {
		wanted []int
		faults int
	}{
		"the interface needs the gate": {wanted: []int{index}, faults: 1},
		"the worker is removing it":    {},
	} {
		t.Run(name, func(t *testing.T) {
			p := leasedHolder(t)
			g := &p.gates
			g.backoff = &p.backoff
			g.attached.On = []int{index}
			g.wanted = c.wanted
			g.repair([]ipc.GateFault{{Index: index}}, links)
			if len(g.faults) != c.faults {
				t.Errorf("got the faults %q, want %d", g.faults, c.faults)
			}
		})
	}
}
