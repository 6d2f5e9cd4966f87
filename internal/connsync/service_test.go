package connsync

import (
	"errors"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/internal/connsync/relay"
	"github.com/keepmesh/keepmesh/lvs"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	established = conntable.TCPEstablished
	// settled is long enough for every retry and check.
	settled = 3 * checkPeriod
)

// withPair runs a test with a holder that has ten connections, and a backup that has copied them.
func withPair(t *testing.T, test func(t *testing.T, w *world, holder, backup *node)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		holder, backup := w.boot("lb1", ipc.Master), w.boot("lb2", ipc.Backup)
		holder.accept(1, 10, established, true)
		time.Sleep(settled)
		backup.knows(10)
		test(t, w, holder, backup)
	})
}

func wantCopy(t *testing.T, holder *node, want ipc.ConnectionCopy) {
	t.Helper()
	if kept := holder.status().Instances[0].Kept; kept == nil || len(kept.Copies) != 1 || kept.Copies[0] != want {
		t.Errorf("the holder reports %+v, want %+v", kept, want)
	}
}

func wantAlarm(t *testing.T, n *node, text string) {
	t.Helper()
	alarms := n.status().Alarms
	if text == "" && len(alarms) > 0 || text != "" && (len(alarms) != 1 || !strings.Contains(alarms[0].Text, text)) {
		t.Errorf("%s has the alarms %+v, want %q", n.name, alarms, text)
	}
}

func wantWaiting(t *testing.T, n *node, want bool) {
	t.Helper()
	n.w.mu.Lock()
	defer n.w.mu.Unlock()
	if n.isWaiting != want {
		t.Errorf("%s defers preemption: %t, want %t", n.name, n.isWaiting, want)
	}
}

func TestNewConnectionsAreCopiedAtOnce(t *testing.T) {
	withPair(t, func(t *testing.T, _ *world, holder, backup *node) {
		holder.accept(11, 20000, established, true)
		time.Sleep(2 * batchPause)
		backup.knows(20000)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 20000, Complete: true})
		wantAlarm(t, holder, "")
		wantWaiting(t, backup, false)
	})
}

func TestRebootedDirectorGetsIdleConnectionsBeforeItPreempts(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, old, successor *node) {
		old.service.Stop()
		successor.become(ipc.Master)
		w.locked(func() { successor.isUnreachable = true })
		rebooted := w.boot("lb1", ipc.Backup)
		time.Sleep(settled)
		wantWaiting(t, rebooted, true)
		w.locked(func() { successor.isUnreachable = false })
		time.Sleep(2 * heartbeatPeriod)
		rebooted.knows(10)
		wantWaiting(t, rebooted, false)
	})
}

func TestStopSendsUnfinishedHandshakes(t *testing.T) {
	withPair(t, func(_ *testing.T, _ *world, holder, backup *node) {
		holder.accept(11, 12, conntable.TCPSynReceived, false)
		holder.become(ipc.Backup)
		holder.service.Quiesce()
		backup.knows(12)
	})
}

func TestRestartedHolderCatchesUpFromTheKernel(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		if err := holder.service.HandOver(nil); err != nil {
			t.Fatal(err)
		}
		holder.accept(11, 12, established, false)
		holder.accept(1, 1, conntable.TCPClose, false)
		holder = w.start("lb1", ipc.Master, holder.kernel)
		time.Sleep(2 * heartbeatPeriod)
		backup.knows(12)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 11, Complete: true})
	})
}

// The kernel's listing can skip entries, so a holder repeats it. That must not depend on whether the
// kernel or the vrrp process replies first.
func TestRestartedHolderThatLearnsItsStateLateRemovesNoCopy(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		if err := holder.service.HandOver(nil); err != nil {
			t.Fatal(err)
		}
		w.locked(func() {
			holder.kernel.skips = 1
			holder.kernel.closing = maxAudited // too many for an audit to find the entry
		})
		holder = w.startWithoutState("lb1", holder.kernel)
		synctest.Wait()
		holder.learnState(ipc.Master)
		time.Sleep(settled)
		backup.knows(10)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 10, Complete: true})
	})
}

func TestStopRightAfterARestartSendsEverything(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		if err := holder.service.HandOver(nil); err != nil {
			t.Fatal(err)
		}
		holder.accept(11, 12, established, false)
		w.locked(func() { holder.kernel.problem = relay.ErrStarting })
		holder = w.start("lb1", ipc.Master, holder.kernel)
		synctest.Wait()
		w.locked(func() { holder.kernel.problem = nil })
		holder.become(ipc.Backup)
		holder.service.Quiesce()
		backup.knows(12)
	})
}

func TestDroppedEntriesAreRepeated(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		holder.accept(11, 11, established, false)
		w.locked(func() {
			holder.kernel.hasLost = true
			backup.kernel.problem = errors.New("the daemon is gone")
		})
		time.Sleep(incompleteAlarm + settled)
		backup.knows(10)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Problem: "the daemon is gone"})
		wantAlarm(t, backup, "the daemon is gone")
		wantAlarm(t, holder, "a failover of VI to lb2 would lose connections")
		wantWaiting(t, backup, true)
		w.locked(func() { backup.kernel.problem = nil })
		time.Sleep(settled)
		backup.knows(11)
		wantAlarm(t, holder, "")
	})
}

func TestStatusShowsAnIncompleteCopy(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		w.locked(func() { backup.isUnreachable = true })
		holder.accept(11, 15, established, true)
		time.Sleep(settled)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 10, Problem: "it is unreachable"})
		wantAlarm(t, holder, "")
		w.locked(func() { backup.isUnreachable = false })
		backup.turn(false)
		time.Sleep(incompleteAlarm)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Problem: "keep_connections is off there"})
		wantAlarm(t, holder, "keep_connections is off there")
		wantWaiting(t, backup, false)
		backup.turn(true)
		time.Sleep(settled)
		backup.knows(15)
	})
}

func TestPacketsAreHeldBackAroundATakeover(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		wantHeldBack := func(n *node, want bool) {
			t.Helper()
			synctest.Wait()
			w.mu.Lock()
			defer w.mu.Unlock()
			if h := n.kernel.holdBack; len(h.Services) > 0 != want || len(h.NATServers) > 0 != want {
				t.Errorf("%s holds back %+v, want that to be %t", n.name, h, want)
			}
		}
		wantHeldBack(holder, false)
		wantHeldBack(backup, true)
		holder.become(ipc.Backup)
		backup.become(ipc.Master)
		time.Sleep(holdBackTime - time.Second)
		wantHeldBack(backup, true)
		time.Sleep(2 * time.Second)
		wantHeldBack(backup, false)
		wantHeldBack(holder, true)
	})
}

func TestHoldBackSparesTrafficThatFlowsAlready(t *testing.T) {
	other := netip.MustParseAddr("10.1.0.20")
	nat := []lvs.Dest{{Addr: server.Addr(), Port: server.Port()}}
	services := &lvs.Table{Entries: []lvs.Entry{
		{Key: lvs.AddrKey(lvs.TCP, virtual.Addr(), 80), Dests: nat},
		{Key: lvs.AddrKey(lvs.UDP, virtual.Addr(), 53)},
		{Key: lvs.MarkKey(7, lvs.IPv4), Dests: nat},
	}}
	type set = map[netip.Addr]bool
	address, servers := []netip.AddrPort{virtual}, []netip.AddrPort{server}
	for name, c := range map[string]struct {
		position position
		want     netif.HoldBack
	}{
		"a backup":                    {position{held: set{virtual.Addr(): false}}, netif.HoldBack{Services: address, Marks: []uint32{7}, NATServers: servers}},
		"the holder of other address": {position{held: set{virtual.Addr(): false, other: true}, holdsAny: true}, netif.HoldBack{Services: address}},
		"a backup that is a real server": {
			position{held: set{virtual.Addr(): false}, local: set{virtual.Addr(): true, server.Addr(): true}}, netif.HoldBack{NATServers: servers},
		},
		"the holder": {position{held: set{virtual.Addr(): true}, holdsAny: true}, netif.HoldBack{}},
	} {
		if diff := cmp.Diff(c.want, c.position.rules(services), cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}), cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
