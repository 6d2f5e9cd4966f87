package diagnose

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestStrictGatewayTakesOverFromKeepalived(t *testing.T) {
	in := pair().flawed("lb1", reasoncode.TrafficDropped).flawed("lb2", reasoncode.TrafficDropped)
	in.inst("lb1").State = "BACKUP"
	in.inst("lb1").Heard = []ipc.Heard{{Source: "10.0.0.77", Wire: "lan", Priority: 200}}
	s := Assemble(in.Input)
	if plan, err := failover.New(&s, "VI_1", "", false); err != nil || !plan.Moves[0].Foreign {
		t.Errorf("got %+v and %v", plan, err)
	}
}
