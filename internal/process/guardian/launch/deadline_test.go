package launch

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// No control process runs here, so the guardian is as alone as on a node that is cut off.
func TestGuardianRollsATrialBackAtItsDeadline(t *testing.T) {
	if virtual.Real() {
		t.Skip("it waits for an hour, so it runs only in virtual time")
	}
	virtual.Test(t, func(t *testing.T) {
		n := newPushedNode(t, "")
		text := "global_defs {\n dynamic_interfaces\n}\n" + instance
		expectPriority := func(running *guardian.Version, want uint8) *guardian.Version {
			t.Helper()
			v, err := n.load(running)
			if err != nil {
				t.Fatal(err)
			}
			if got := v.VRRP.Router.Instances[0].Priority; got != want {
				t.Fatalf("the priority is %d, want %d", got, want)
			}
			return v
		}
		n.store(1, fmt.Sprintf(text, "priority 101"), false)
		running := expectPriority(nil, 101)
		n.store(2, fmt.Sprintf(text, "priority 102"), true)
		running = expectPriority(running, 102)

		time.Sleep(time.Hour - time.Second)
		if len(n.again) > 0 {
			t.Fatal("a reload is requested before the deadline")
		}
		time.Sleep(2 * time.Second)
		if len(n.again) == 0 {
			t.Fatal("no reload is requested at the deadline")
		}
		expectPriority(running, 101)
	})
}
