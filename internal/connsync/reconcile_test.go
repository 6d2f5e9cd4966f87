package connsync

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/connsync/conntable"
	"github.com/keepmesh/keepmesh/lvs"
)

func wantIncomplete(t *testing.T, holder *node, lost int, problem string) {
	t.Helper()
	kept := holder.status().Instances[0].Kept
	if got := kept.Copies[0]; got.Complete || kept.Open-got.Copied != lost || !strings.Contains(got.Problem, problem) {
		t.Errorf("the holder reports %+v, want %d connections without a copy because of %q", kept, lost, problem)
	}
}

func TestCopyIsIncompleteWhileTheBackupLacksAServer(t *testing.T) {
	withPair(t, func(t *testing.T, _ *world, holder, backup *node) {
		holder.schedule(11, established, otherServer)
		backup.removeServer(server)
		time.Sleep(2 * heartbeatPeriod)
		wantIncomplete(t, holder, 10, server.String())
		wantWaiting(t, backup, true)
		backup.addServer(server)
		time.Sleep(2 * heartbeatPeriod)
		backup.knows(11)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 11, Complete: true})
		wantWaiting(t, backup, false)
	})
}

func TestServerEventsNeedNoListing(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		w.locked(func() { holder.kernel.closing, backup.kernel.closing = maxListed, maxListed })
		backup.removeServer(server)
		backup.addServer(server)
		time.Sleep(time.Second)
		backup.knows(10)
		holder.removeServer(server)
		holder.addServer(server)
		holder.accept(11, 11, established, true)
		time.Sleep(2 * time.Second)
		backup.knows(1)
	})
}

func TestRestartedHolderThatCannotListRemovesNoCopy(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		w.locked(func() { holder.kernel.closing = maxListed })
		holder = holder.restart()
		time.Sleep(settled)
		backup.knows(10)
		wantIncomplete(t, holder, 10, "too many entries")
		w.locked(func() { holder.kernel.closing = 0 })
		time.Sleep(settled)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 10, Complete: true})
	})
}

func TestCopyIsIncompleteBeyondTheLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.limit = 20
		holder, backup := w.boot("lb1", ipc.Master), w.boot("lb2", ipc.Backup)
		time.Sleep(settled)
		for port := uint16(100); port < 200; port++ {
			holder.schedule(port, established, server)
			holder.schedule(port, conntable.TCPFinWait, server)
		}
		holder.accept(1, 20, established, true)
		time.Sleep(settled)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 20, Complete: true})
		holder.accept(21, 25, established, true)
		time.Sleep(settled)
		wantIncomplete(t, holder, 5, "limit of 20")
		wantWaiting(t, backup, true)
		holder.accept(1, 10, conntable.TCPFinWait, true)
		time.Sleep(settled)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 15, Complete: true})
	})
}

func TestMasqueradedConnectionsCountAsLost(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, _ *node) {
		w.locked(func() { holder.kernel.source = netip.MustParseAddr("10.2.0.1") })
		time.Sleep(settled)
		wantIncomplete(t, holder, 10, "masquerades connections as 10.2.0.1")
		wantAlarm(t, holder, "use SNAT to a virtual address")
		w.locked(func() { holder.kernel.source = virtual.Addr() })
		time.Sleep(settled)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 10, Complete: true})
	})
}

func TestServicesOfOtherProgramsAreLeftAlone(t *testing.T) {
	withPair(t, func(t *testing.T, w *world, holder, backup *node) {
		at := netip.MustParseAddrPort
		f := conntable.Fields{Protocol: lvs.TCP, Client: at("10.1.0.100:99"), Service: at("10.96.0.7:443"), Real: at("10.3.0.1:85"), State: established, Timeout: time.Hour}
		foreign := []lvs.Entry{{Key: lvs.AddrKey(lvs.TCP, f.Service.Addr(), 443), Dests: []lvs.Dest{{Addr: f.Real.Addr(), Port: 85}}}}
		w.locked(func() { holder.kernel.foreign, backup.kernel.foreign = foreign, foreign })
		time.Sleep(settled)
		holder.kernel.report([]conntable.Entry{f.Entry()})
		time.Sleep(time.Second)
		backup.knows(10)
		wantCopy(t, holder, ipc.ConnectionCopy{Node: "lb2", Copied: 10, Complete: true})
		w.locked(func() {
			if got, want := backup.kernel.holdBack.NATServers, []netip.AddrPort{server, otherServer}; !slices.Equal(got, want) {
				t.Errorf("the backup holds back the replies of %v, want %v", got, want)
			}
		})
	})
}

// history applies random events to three directors. want is what the clients have open.
type history struct {
	*rand.Rand
	nodes    []*node // the holder comes first
	want     map[uint16]netip.AddrPort
	lastPort uint16
}

func (h *history) anyServer() netip.AddrPort { return []netip.AddrPort{server, otherServer}[h.IntN(2)] }

// traffic opens and closes connections, and moves the template.
func (h *history) traffic() {
	for _, port := range slices.Sorted(maps.Keys(h.want)) {
		if port != 0 && h.IntN(4) == 0 {
			h.nodes[0].schedule(port, conntable.TCPClose, h.want[port])
			delete(h.want, port)
		}
	}
	for _, port := range []uint16{0, h.lastPort + 1, h.lastPort + 2, h.lastPort + 3} {
		h.want[port], h.lastPort = h.anyServer(), port
		h.nodes[0].schedule(port, established, h.want[port])
	}
}

func (h *history) pause() {
	time.Sleep([]time.Duration{time.Millisecond, time.Second, 8 * time.Second, 70 * time.Second}[h.IntN(4)])
}

func (h *history) promote(backup int) {
	h.nodes[0], h.nodes[backup] = h.nodes[backup], h.nodes[0]
	h.nodes[0].become(ipc.Master)
}

// isolate cuts a node off from the others and from the real servers.
func (h *history) isolate(n *node, meanwhile func()) {
	n.w.locked(func() { n.isUnreachable = true })
	n.removeServer(server)
	n.removeServer(otherServer)
	meanwhile()
	h.traffic()
	h.pause()
	n.w.locked(func() { n.isUnreachable = false })
	n.addServer(server)
	n.addServer(otherServer)
}

var historyEvents = map[string]func(h *history, backup int){
	"planned move": func(h *history, backup int) {
		h.traffic()
		h.nodes[0].become(ipc.Backup)
		h.promote(backup)
	},
	"link fault of the holder": func(h *history, backup int) {
		h.isolate(h.nodes[0], func() {
			h.nodes[0].become(ipc.Backup)
			h.promote(backup)
		})
	},
	"split brain": func(h *history, backup int) {
		h.isolate(h.nodes[0], func() { h.promote(backup) })
		time.Sleep(2 * time.Second)
		h.nodes[backup].become(ipc.Backup)
	},
	"link fault of a backup": func(h *history, backup int) { h.isolate(h.nodes[backup], func() {}) },
	"failed checks": func(h *history, _ int) {
		real, first := h.anyServer(), h.IntN(3)
		affected := h.nodes[first : first+1+h.IntN(3-first)]
		for _, n := range affected {
			n.removeServer(real)
		}
		maps.DeleteFunc(h.want, func(_ uint16, to netip.AddrPort) bool { return first == 0 && to == real })
		h.pause()
		for _, n := range affected {
			n.addServer(real)
		}
	},
	"unreported loss": func(h *history, _ int) {
		n := h.nodes[h.IntN(3)]
		n.w.locked(func() { delete(n.kernel.entries, h.lastPort) })
		if n == h.nodes[0] {
			delete(h.want, h.lastPort)
		}
	},
	"crash": func(h *history, _ int) {
		at := h.IntN(3)
		_ = h.nodes[at].service.HandOver(nil)
		h.traffic()
		h.pause()
		h.nodes[at] = h.nodes[at].restart()
	},
	"reboot": func(h *history, backup int) {
		n := h.nodes[backup]
		n.service.Stop()
		h.nodes[backup] = n.w.boot(n.name, ipc.Backup)
	},
}

func TestKernelsAgreeAfterEveryEvent(t *testing.T) {
	const seeds, steps = 20, 10
	names := slices.Sorted(maps.Keys(historyEvents))
	for seed := range uint64(seeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				h := &history{Rand: rand.New(rand.NewPCG(seed, 0)), want: map[uint16]netip.AddrPort{}}
				h.nodes = []*node{w.boot("lb1", ipc.Master), w.boot("lb2", ipc.Backup), w.boot("lb3", ipc.Backup)}
				for range steps {
					h.traffic()
					time.Sleep(5 * time.Second)
					name := names[h.IntN(len(names))]
					historyEvents[name](h, 1+h.IntN(2))
					time.Sleep(settled)
					h.check(t, name)
				}
			})
		})
	}
}

func (h *history) check(t *testing.T, event string) {
	t.Helper()
	for _, n := range h.nodes {
		if got := n.kernel.live(); !maps.Equal(got, h.want) {
			t.Fatalf("after %q, the kernel of %s (%s) has\n%v, want\n%v", event, n.name, n.state, got, h.want)
		}
	}
	for _, got := range h.nodes[0].status().Instances[0].Kept.Copies {
		if !got.Complete {
			t.Fatalf("after %q, the holder reports %+v, want a complete copy", event, got)
		}
	}
}
