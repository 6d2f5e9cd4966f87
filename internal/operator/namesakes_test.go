package operator

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
)

func TestHoldOfAnotherRouterWithTheSameNameStays(t *testing.T) {
	play(t, []int{200, 150, 100}, func(w *world) {
		lb1, lb2, lb3 := w.nodes[0], w.nodes[1], w.nodes[2]
		if _, err := lb1.failover(client.Failover{To: "lb3"}); err != nil {
			t.Fatal(err)
		}
		w.calm()
		// lb3 keeps its hold, but for another router.
		w.change(func() {
			lb3.otherVRID = 52
			lb3.become("FAULT")
			lb1.become("MASTER")
		})
		if _, err := lb1.op.failover(t.Context(), &client.Failover{What: vip, To: "lb2"}); err != nil {
			t.Fatal(err)
		}
		w.calm()
		if _, holds := lb3.op.Now(); len(holds) != 1 {
			t.Fatal("a failover has ended the hold")
		}
		lb2.op.Returned("lb3")
		if _, holds := lb3.op.Now(); len(holds) != 1 {
			t.Error("the node's return has ended the hold")
		}
	})
}
