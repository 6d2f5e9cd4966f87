package control

import (
	"runtime/debug"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

// GC percentages. The higher one applies for startTime after startup, when all processes of a host
// are busy. A much higher one would cost more, because mapping new memory is slower than collecting
// old.
const (
	defaultGC = 100
	startGC   = 150
	startTime = 20 * time.Second
)

// freeMemoryDelay is enough for the kernel's table and the first checks to be set up.
const freeMemoryDelay = 3 * time.Second

// memoryService tunes the garbage collector.
type memoryService struct {
	loop      host.Loop
	gcPercent int         // for the time after startup
	free      *time.Timer // returns memory to the system after a large reload; nil for a small one
}

func newMemory(loop host.Loop) *memoryService {
	return &memoryService{loop: loop, gcPercent: defaultGC}
}

func (s *memoryService) service() host.Service {
	return host.Service{Name: "memory", HandOver: host.Rebuilt, Run: s.deferGC, Prepare: s.prepare, StateChanged: s.postpone}
}

// deferGC reduces garbage collection until startup is over.
func (s *memoryService) deferGC() {
	debug.SetGCPercent(startGC)
	time.AfterFunc(startTime, func() {
		s.loop.OnLoop(func() {
			debug.SetGCPercent(s.gcPercent)
			go debug.FreeOSMemory()
		})
	})
}

// prepare arranges for unused memory to be returned to the system once a large configuration has
// settled.
func (s *memoryService) prepare(o *host.Offer) (apply func(), err error) {
	files := o.Config.Bundle.Files
	isLarge := len(files) > 0 && len(files[0].Text) > largeConfigSize
	return func() {
		if s.free != nil {
			s.free.Stop()
			s.free = nil
		}
		if isLarge {
			s.free = time.AfterFunc(freeMemoryDelay, debug.FreeOSMemory)
		}
	}, nil
}

func (s *memoryService) postpone(*ipc.State) {
	if s.free != nil {
		s.free.Reset(freeMemoryDelay)
	}
}

// setLongLived says whether most of the heap is long-lived. Such a heap is collected more often, and
// the garbage of building it is returned to the system.
func (s *memoryService) setLongLived(longLived bool) {
	const frequentGC = 15
	s.gcPercent = defaultGC
	if longLived {
		s.gcPercent = frequentGC
		time.AfterFunc(freeMemoryDelay, debug.FreeOSMemory)
	}
	debug.SetGCPercent(s.gcPercent)
}
