package control

import (
	"log/slog"
	"os"
	"reflect"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func only(name string, w host.Override) host.OverrideFunc {
	return func(i *ipc.InstanceStatus) host.Override {
		if i.Name == name {
			return w
		}
		return host.Override{}
	}
}

// The vrrp process is sent the overrides that it lacks, and the end of an override only once.
func TestTheOverrideOfTheFirstSourceWins(t *testing.T) {
	w := newOverrides()
	snap := ipc.Snapshot{Instances: []ipc.InstanceStatus{{Name: "VI_1", Priority: 100}, {Name: "VI_2", Priority: 255}}}
	leave := func(i *ipc.InstanceStatus) host.Override { return host.Leave(i, "on trial") }
	check := func(step string, anyway bool, want ...ipc.Adjustment) {
		t.Helper()
		if got := w.changes(&snap, anyway); !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %+v", step, got)
		}
	}
	check("no override", true)
	w.set(host.Trial, leave)
	check("an address owner stays", false, ipc.Adjustment{Instance: "VI_1", Amount: -254, Cause: "on trial"})
	w.set(host.Operator, only("VI_1", host.Override{Amount: 7, Cause: "kept here"}))
	check("the operator moves it here", false, ipc.Adjustment{Instance: "VI_1", Amount: 7, Cause: "kept here"})
	snap.Instances[0].Terms = []ipc.Term{{Tracker: "operator", Amount: 7, Cause: "kept here"}}
	check("already applied", false)
	check("forced resend", true, ipc.Adjustment{Instance: "VI_1", Amount: 7, Cause: "kept here"})
	snap.Instances[0].Terms = nil // a stale snapshot
	w.set(host.Operator, nil)
	w.set(host.Trial, nil)
	over := ipc.Adjustment{Instance: "VI_1", Cause: "the priority override has ended"}
	check("all overrides ended", true, over)
	check("the end was already sent", true)
	w.set(host.Operator, only("VI_2", host.Override{Barred: "maintenance", Cause: "maintenance"}))
	snap.Instances[1].Terms = []ipc.Term{{Tracker: "operator", Fault: true, Cause: "maintenance"}}
	check("a bar is already applied", false)
}

func TestAdjustIsRepeatedForANewVRRPProcess(t *testing.T) {
	virtual.TestProcesses(t, testAdjustIsRepeatedForANewVRRPProcess)
}

func testAdjustIsRepeatedForANewVRRPProcess(t *testing.T) {
	ours, its, err := ipc.Pair()
	if err != nil {
		t.Fatal(err)
	}
	p, err := newProcess("test", slog.New(slog.DiscardHandler))
	must(t, err)
	p.nodeName.Store(new("n1"))
	vrrp, err := ipc.New(int(its.Fd()), false)
	if err != nil {
		t.Fatal(err)
	}
	if p.vrrp, err = ipc.New(int(ours.Fd()), false); err != nil {
		t.Fatal(err)
	}
	go func() {
		for job := range p.jobs {
			job()
		}
	}()
	orders := 0
	go func() {
		for {
			m, _, err := vrrp.Receive()
			if err != nil {
				return
			}
			p.jobs <- func() {
				switch {
				case m.SnapshotRequest != nil:
					p.handleVRRP(&ipc.Message{Snapshot: &ipc.Snapshot{Seq: m.SnapshotRequest.Seq}})
				case orders == 0:
					orders++
					p.overrides.pending.complete(errVRRPEnded, func(uint64) bool { return true })
				default:
					orders++
					p.receivedFromVRRP(received{msg: &ipc.Message{Adjusted: &ipc.Adjusted{Seq: m.Adjust.Seq}}})
				}
			}
		}
	}()
	if err := (hostAdapter{p}).Adjust(t.Context(), host.Operator, nil, host.Resignation{}); err != nil || orders != 2 {
		t.Errorf("after %d requests: %v", orders, err)
	}
	for _, f := range []*os.File{ours, its} { // stops the readers
		_ = unix.Shutdown(int(f.Fd()), unix.SHUT_RDWR)
	}
}
