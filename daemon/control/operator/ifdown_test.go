package operator

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp"
)

// ifdown announces that an interface goes down, and fails the test if that takes too long.
func (n *node) ifdown(dev string) {
	n.w.t.Helper()
	began := time.Now()
	if err := n.op.beforeIfdown(context.Background(), dev); err != nil || time.Since(began) > ifdownTime {
		n.w.t.Errorf("ifdown %s took %s: %v", dev, time.Since(began), err)
	}
}

func (w *world) shows(when, want string) {
	w.t.Helper()
	if got := w.summary(); got != want {
		w.t.Errorf("%s: got %q, want %q", when, got, want)
	}
}

func TestIfdownHandsOverUntilTheInterfaceStaysUp(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		lb1.ifdown("eth1")
		w.node("lb2").ifdown("eth0")
		w.shows("after ifdown of another interface, and on the backup", "lb1 MASTER 200, lb2 BACKUP 100")
		lb1.ifdown("eth0")
		w.shows("after ifdown", "lb1 BACKUP 1, lb2 MASTER 100")
		time.Sleep(ifdownAbsence + 5*advert)
		w.shows("seconds later", "lb1 MASTER 200, lb2 BACKUP 100")
	})
}

// A lowered priority would lengthen the timer after ifup, and with it the outage of a node without a backup.
func TestIfdownOverrideEndsWhenTheLinkIsDown(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		lb1.ifdown("eth0")
		w.change(func() { lb1.trackers = []vrrp.Contribution{{ID: "link:eth0", Fault: true}} })
		lb1.agree()
		w.change(func() { lb1.trackers = nil })
		lb1.agree()
		w.shows("after ifup", "lb1 BACKUP 200, lb2 MASTER 100")
	})
}

func TestIfdownKeepsWhatNoMemberCanTake(t *testing.T) {
	for how, stopped := range map[string]bool{"died": false, "stopped": true} {
		play(t, []int{200, 100}, func(w *world) {
			w.change(func() { w.node("lb2").off, w.node("lb2").stopped = true, stopped })
			lb1 := w.node("lb1")
			lb1.ifdown("eth0")
			if snap, _ := lb1.last(); !holds(&snap, "VI_1") || lb1.applied != (host.Override{}) {
				t.Errorf("the backup has %s, and the holder has given way: %s", how, w.summary())
			}
		})
	}
}

// Without a cluster, the holder cannot know whether it has a backup.
func TestIfdownWithoutMembersResignsAndDoesNotWait(t *testing.T) {
	play(t, []int{200}, func(w *world) {
		began := time.Now()
		w.node("lb1").ifdown("eth0")
		if took := time.Since(began); took > 0 {
			t.Errorf("it has waited %s for a backup", took)
		}
		w.shows("after ifdown", "lb1 BACKUP 1")
	})
}

func TestIfdownLeavesMaintenanceAlone(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		lb1 := w.node("lb1")
		w.change(func() { w.node("lb2").off = true })
		if _, err := lb1.maintenance(client.Maintenance{On: true, Force: true}); err != nil {
			t.Fatal(err)
		}
		w.calm()
		w.change(func() { w.node("lb2").off, w.node("lb2").nopreempt = false, true })
		w.shows("as a last resort", "lb1 MASTER 1 maintained, lb2 BACKUP 100")
		lb1.ifdown("eth0")
		w.calm()
		w.shows("long after ifdown", "lb1 BACKUP 1 maintained, lb2 MASTER 100")
	})
}

func TestIfdownBarsAnAddressOwnerBriefly(t *testing.T) {
	play(t, []int{255, 100}, func(w *world) {
		w.node("lb1").ifdown("eth0")
		time.Sleep(ownerAbsence / 2)
		w.shows("after ifdown", "lb1 FAULT 255, lb2 MASTER 100")
		time.Sleep(ownerAbsence + 5*advert)
		w.shows("seconds later", "lb1 MASTER 255, lb2 BACKUP 100")
	})
}

func TestIfdownSelectsTheInterfacesInstancesAndTheirGroups(t *testing.T) {
	const master = string(ipc.Master)
	snap := &ipc.Snapshot{
		Instances: []ipc.InstanceStatus{
			{Name: "adverts", Interface: "eth0", State: master},
			{Name: "vmac", Interface: "vrrp.51", Base: "eth0", State: master},
			{Name: "address", Interface: "eth1", Devs: []string{"eth0"}, State: master},
			{Name: "grouped", Interface: "eth1", State: master},
			{Name: "backup", Interface: "eth0", State: string(ipc.Backup)},
			{Name: "elsewhere", Interface: "eth1", State: master},
		},
		Groups: []ipc.GroupStatus{{Members: []string{"adverts", "grouped"}}, {Members: []string{"elsewhere"}}},
	}
	want := []string{"address", "adverts", "grouped", "vmac"}
	if got := withSyncGroups(snap, heldOn(snap, "eth0")); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
