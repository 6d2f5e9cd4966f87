package connsync

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
)

func (n *node) callsComplete() bool { return n.status().Instances[0].Kept.Copies[0].Complete }

func TestSlowCopyMakesProgressAndIsNotCalledComplete(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		w.locked(func() { holder.callTime = 3 * callTimeout })
		holder.accept(11, 20, established, true)
		time.Sleep(staleAfter)
		for range 120 {
			if holder.callsComplete() {
				t.Fatal("a copy that is seconds behind is called complete")
			}
			time.Sleep(500 * time.Millisecond)
		}
		backup.knows(20)
		w.locked(func() { holder.callTime = 0 })
		time.Sleep(3*callTimeout + settled)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 20, Complete: true})
	})
}

func TestStopWaitsForASlowCopy(t *testing.T) {
	withPair(t, func(_ *testing.T, w *world, holder, backup *node) {
		w.locked(func() { holder.callTime = callTimeout + time.Second })
		holder.accept(11, 12, established, true)
		time.Sleep(callTimeout + time.Millisecond) // the first request has just timed out
		holder.accept(13, 14, conntable.TCPSynReceived, false)
		holder.become(ipc.Backup)
		holder.service.Quiesce()
		backup.knows(14)
	})
}
