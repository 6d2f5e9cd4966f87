package vrrpd

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/vrrpd/offload"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/netif"
	"github.com/keepmesh/keepmesh/netif/plan"
)

// leasedHolder returns a process with one leased address and a gate that is on no interface.
func leasedHolder(t *testing.T) *process {
	t.Helper()
	worker, err := offload.NewWorker()
	if err != nil {
		t.Fatal(err)
	}
	i := &instance{settings: &settings.Instance{Policy: config.PolicyQuorum}, leases: true, holding: true, vips: []netip.Addr{netip.MustParseAddr("10.0.0.1")}}
	p := &process{log: slog.New(slog.DiscardHandler), instances: []*instance{i}, planner: plan.New()}
	p.cfg.GateID = 7
	p.gates = gates{log: p.log, event: p.event, send: p.send, shared: gateDeadlines{ports: &ports{}}, worker: worker}
	t.Cleanup(func() {
		p.gates.leave(&p.cfg, p.instances)
		p.gates.ended.Wait()
	})
	if p.gates.update(&p.cfg, p.instances, p.planner); p.gates.gate == nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatalf("there is no gate: %s", p.gates.failed)
		}
		t.Skipf("needs BPF programs: %s", p.gates.failed)
	}
	return p
}

// Short leases need a whole gate. On a container host, some interface is always waiting for it.
func TestInterfaceThatAwaitsTheGateKeepsItWhole(t *testing.T) {
	p := leasedHolder(t)
	g := &p.gates
	g.misplaced = true
	if g.update(&p.cfg, p.instances, p.planner); g.whole {
		t.Error("the gate is whole before its first round")
	}
	g.worker.Wait()
	g.worker.Finish()
	const unusedIndex = 1 << 30
	p.planner.See(netif.LinkChanged{Link: netif.Link{Index: unusedIndex, Name: "veth0", Kind: "veth", AdminUp: true}})
	g.update(&p.cfg, p.instances, p.planner)
	if !g.worker.Busy() || !g.whole {
		t.Errorf("attaching: %t, whole: %t; want both", g.worker.Busy(), g.whole)
	}
}

// Replacing the gate would wait for the RTNL lock.
func TestNewAddressDoesNotReplaceTheGate(t *testing.T) {
	p := leasedHolder(t)
	gate, i := p.gates.gate, p.instances[0]
	i.vips = append(i.vips, netip.MustParseAddr("10.0.0.2"))
	if p.gates.update(&p.cfg, p.instances, p.planner); p.gates.gate != gate || p.gates.lacks(i) {
		t.Errorf("replaced: %t, address missing: %t; want neither", p.gates.gate != gate, p.gates.lacks(i))
	}
}
