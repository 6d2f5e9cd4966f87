package vrrpd

import (
	"runtime"
	"runtime/debug"
	"sync/atomic"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// The values of GOGC. That for reloads lets 80 MB of garbage wait until new addresses have been announced.
const (
	gcPercent       = 100
	reloadGCPercent = 2000
)

// heap schedules garbage collection for times when the loop is idle.
type heap struct {
	tidied atomic.Bool  // set by tidy's goroutine, cleared by warm
	dueAt  vrrp.Instant // when to collect after a mass takeover or a rejected reload; 0: not scheduled
}

// calmTime is how long after the last mass takeover its garbage is collected, before the
// collector does that at a worse moment.
const calmTime = 5 * time.Second

// beginReload postpones garbage collection until the commit, or for calmTime if none follows.
func (h *heap) beginReload(now vrrp.Instant) {
	debug.SetGCPercent(reloadGCPercent)
	h.dueAt = now.Add(calmTime)
}

// collectGarbage starts a garbage collection in a goroutine, which runs when the loop is idle.
func (p *process) collectGarbage() {
	p.heap.dueAt = 0
	go p.heap.tidy(len(p.cfg.Instances))
}

// tidyDue starts the scheduled collection, unless the process is stopping.
func (p *process) tidyDue(vrrp.Instant) {
	p.heap.dueAt = 0
	if !p.stopping {
		p.collectGarbage()
	}
}

// tidy collects the garbage of a reload or a mass takeover. It deliberately gets no extra P:
// runtime.GC spins until the other threads have done their part, and a real-time thread that spins
// on a single CPU starves them for 0.1 s or more.
func (h *heap) tidy(instances int) {
	debug.SetGCPercent(gcPercent)
	debug.FreeOSMemory()
	prefault(instances * takeoverSpace)
	h.tidied.Store(true)
}

// takeoverSpace is how many bytes the takeover of one instance allocates.
const takeoverSpace = 2 << 10

// prefault makes the system map size bytes of heap now, because a page fault during a takeover can
// cost ten microseconds in a virtual machine. It allocates single spans, which get the lowest free
// pages, as small objects will later.
func prefault(size int) {
	const piece = 8 << 10
	room := make([][]byte, size/piece)
	for n := range room {
		room[n] = make([]byte, piece)
		room[n][0], room[n][piece/2] = 1, 1
	}
	runtime.KeepAlive(room)
	runtime.GC()
}

// warm prepares the loop's stack and heap again after a collection.
func (h *heap) warm() {
	if h.tidied.CompareAndSwap(true, false) {
		warmStack(0)
		warmHeap()
	}
}

// warmStack grows the stack to the size that a takeover needs. The collector has halved it, and
// growing costs page faults at the worst moment.
//
//go:noinline
func warmStack(from byte) byte {
	var room [32 << 10]byte
	for n := range room {
		room[n] = from + byte(n)
	}
	return room[room[1]]
}

// warmHeap makes the first allocation of each small size class, with and without pointers, because
// that takes a fresh page from the system.
func warmHeap() {
	for size := 16; size <= 1024; size += max(16, size/8) {
		runtime.KeepAlive(make([]byte, size))
		runtime.KeepAlive(make([]*byte, size/8))
	}
}
