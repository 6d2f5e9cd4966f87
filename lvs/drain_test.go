package lvs_test

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/lvs"
)

var serverA = netip.MustParseAddrPort("192.0.2.1:8080")

func TestHashingSchedulersFallBackDuringADrain(t *testing.T) {
	const edit = "-E -t 10.0.0.1:80 -s "
	for scheduler, during := range map[string]string{"sh": "sh -b sh-fallback", "mh": "mh -b mh-fallback", "dh": "lblc"} {
		for _, isShared := range []bool{false, true} {
			b, cfg := newBench(t), web()
			cfg.VirtualServers[0].Scheduler = scheduler
			if isShared {
				twin := cfg.VirtualServers[0]
				twin.ID, twin.Reals = "twin", []lvs.Real{realServer("c", 3)}
				cfg.VirtualServers = append(cfg.VirtualServers, twin)
			}
			b.start(cfg)
			b.expect(b.step(lvs.Drain{Real: serverA, On: true}), edit+during, setA+"0")
			b.expect(b.commit(cfg))
			b.expect(b.step(lvs.Drain{Real: serverA}), setA+"1", edit+scheduler)
		}
	}
}

func TestAConfiguredFallbackIsLeftAlone(t *testing.T) {
	b, cfg := newBench(t), web()
	cfg.VirtualServers[0].Scheduler, cfg.VirtualServers[0].Flags = "sh", lvs.SHFallback
	b.start(cfg)
	b.expect(b.step(lvs.Drain{Real: serverA, On: true}), setA+"0")
	b.expect(b.step(lvs.Drain{Real: serverA}), setA+"1")
}

func TestADeadServerLeavesWhenItsDrainEnds(t *testing.T) {
	b := newBench(t)
	b.start(web())
	b.step(lvs.Drain{Real: serverA, On: true})
	b.expect(b.down("a"), downA)
	b.expect(b.step(lvs.Drain{Real: serverA}), delA)
}
