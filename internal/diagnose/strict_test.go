package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestOnlyAStrictGatewayTakesOverFromKeepalived(t *testing.T) {
	for name, c := range map[string]struct{ hasAlarm, forwards, force, moves bool }{
		"a gateway":              {forwards: true, moves: true},
		"a gateway with a check": {hasAlarm: true, forwards: true, moves: true},
		"a server":               {hasAlarm: true},
		"a server, with force":   {hasAlarm: true, force: true, moves: true},
	} {
		in := pair()
		for _, node := range []string{"lb1", "lb2"} {
			if c.hasAlarm {
				in.flawed(node, reasoncode.TrafficDropped)
			}
			if c.forwards {
				in.node(node).StrictGateways = []string{"VI_1"}
			}
		}
		in.inst("lb1").State = "BACKUP"
		in.inst("lb1").Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 200}}
		s := Assemble(in.Input)
		plan, err := failover.New(&s, "VI_1", "", c.force)
		if (err == nil) != c.moves || !strings.Contains(fmt.Sprint(plan.Notes, err), "vrrp_strict") {
			t.Errorf("%s: got %+v and %v", name, plan, err)
		}
	}
}
