package operator

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/vrrp"
)

// ifdown announces that an interface goes down, and fails the test if that takes too long.
func (n *node) ifdown(dev string) {
	n.w.t.Helper()
	began := time.Now()
	if err := n.op.beforeIfdown(context.Background(), &client.Ifdown{Interface: dev}); err != nil || time.Since(began) > ifdownTime {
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

// The member may still be a backup, if ifdown has taken the cluster's interface down first.
func TestIfdownResignsIfNoMemberReplies(t *testing.T) {
	for how, stopped := range map[string]bool{"is silent": false, "has stopped": true} {
		play(t, []int{200, 100}, func(w *world) {
			w.change(func() { w.node("lb2").off, w.node("lb2").stopped = true, stopped })
			lb1 := w.node("lb1")
			lb1.ifdown("eth0")
			if snap, _ := lb1.last(); holds(&snap, "VI_1") {
				t.Errorf("the backup %s, and the holder has not resigned: %s", how, w.summary())
			}
		})
	}
}

func TestIfdownKeepsWhatNoMemberCanTake(t *testing.T) {
	play(t, []int{200, 100}, func(w *world) {
		w.change(func() { w.node("lb2").trackers = []vrrp.Contribution{{ID: "link:eth0", Fault: true}} })
		w.calm()
		w.node("lb1").ifdown("eth0")
		w.shows("after ifdown", "lb1 MASTER 200, lb2 FAULT 100")
	})
}

func TestIfdownLeavesASilentMemberToItsFailoverSpeed(t *testing.T) {
	for _, c := range []struct {
		held    ipc.InstanceStatus
		resigns bool
	}{
		{ipc.InstanceStatus{Speed: "quick"}, false},
		{ipc.InstanceStatus{Speed: "0.1", TermMS: 80}, false},
		{ipc.InstanceStatus{Speed: "auto", TermMS: 400}, false},
		{ipc.InstanceStatus{Speed: "auto", TermMS: 3000, ByTimer: true}, true},
		{ipc.InstanceStatus{Speed: "vrrp", TermMS: 3000, ByTimer: true}, true},
	} {
		play(t, []int{200, 100}, func(w *world) {
			w.change(func() { w.node("lb2").off = true })
			c.held.Name = "VI_1"
			names, _ := w.node("lb1").op.replaceable(context.Background(), &ipc.Snapshot{Instances: []ipc.InstanceStatus{c.held}}, []string{"VI_1"})
			if resigns := len(names) > 0; resigns != c.resigns {
				t.Errorf("failover_speed %s with a lease of %d ms: resigns: %t", c.held.Speed, c.held.TermMS, resigns)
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
	if got := withSyncGroups(snap, endangeredBy(snap, &client.Ifdown{Interface: "eth0"})); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestIfdownLeavesInstancesAloneThatWouldNotFault(t *testing.T) {
	const master = string(ipc.Master)
	snap := &ipc.Snapshot{
		Instances: []ipc.InstanceStatus{
			{Name: "no_track", Interface: "eth1", Devs: []string{"eth0"}, State: master},
			{Name: "dont_track_primary", Interface: "eth0", State: master},
		},
		Untracked: map[string]ipc.Untracked{"eth0": {Senders: []string{"dont_track_primary"}, Others: []string{"no_track"}}},
	}
	for removes, want := range map[bool][]string{false: nil, true: {"dont_track_primary"}} {
		if got := endangeredBy(snap, &client.Ifdown{Interface: "eth0", RemovesAddresses: removes}); !slices.Equal(got, want) {
			t.Errorf("ifdown removes the addresses: %t: got %q, want %q", removes, got, want)
		}
	}
}
