package offload

import (
	"slices"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// trace records steps from the loop and from the worker's goroutine.
type trace struct {
	mu    sync.Mutex
	steps []string
}

func (tr *trace) add(step string) {
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.steps = append(tr.steps, step)
}

func (tr *trace) expect(t *testing.T, want ...string) {
	t.Helper()
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if !slices.Equal(tr.steps, want) {
		t.Fatalf("steps = %q, want %q", tr.steps, want)
	}
	tr.steps = nil
}

func newWorker(t *testing.T) *Worker {
	t.Helper()
	w, err := NewWorker()
	if err != nil {
		t.Fatal(err)
	}
	return w
}

// finish does what the loop does: it calls Finish when the descriptor is readable.
func finish(t *testing.T, w *Worker) {
	t.Helper()
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(w.FD()), Events: unix.POLLIN}}, 10_000)
		if err == unix.EINTR {
			continue
		}
		if n != 1 {
			t.Fatalf("the worker's descriptor did not become readable: %v", err)
		}
		w.Finish()
		return
	}
}

// blockedQueue returns a queue whose first task is suspended until release is closed.
func blockedQueue(t *testing.T) (q *Queue, tr *trace, release chan struct{}) {
	t.Helper()
	tr, release = &trace{}, make(chan struct{})
	q = NewQueue(newWorker(t), func(suspended bool) {
		tr.add(map[bool]string{true: "suspend", false: "resume"}[suspended])
	})
	q.Do(func() {
		q.Await(func() { <-release; tr.add("blocking call") })
		tr.add("first task ends")
	})
	tr.expect(t, "suspend")
	return q, tr, release
}

func TestLoopContinuesWhileATaskIsBlocked(t *testing.T) {
	q, tr, release := blockedQueue(t)
	q.Do(func() { tr.add("second task") })
	q.worker.Finish() // a spurious wake-up
	if tr.expect(t); !q.Suspended() {
		t.Fatal("the queue is not suspended")
	}
	close(release)
	finish(t, q.worker)
	tr.expect(t, "blocking call", "resume", "first task ends", "second task")
	q.Do(func() { tr.add("third task") })
	tr.expect(t, "third task")
}

// Removing an address must not overtake a repair that is adding it.
func TestCallOfTheLoopFollowsTheSuspendedCall(t *testing.T) {
	q, tr, release := blockedQueue(t)
	time.AfterFunc(10*time.Millisecond, func() { close(release) })
	q.Await(func() { tr.add("call of the loop") })
	tr.expect(t, "blocking call", "call of the loop")
	finish(t, q.worker)
	tr.expect(t, "resume", "first task ends")
}

func TestInlineDoesNotSuspendATask(t *testing.T) {
	tr := &trace{}
	q := NewQueue(newWorker(t), func(bool) { tr.add("suspend") })
	q.Do(func() {
		q.Inline(func() { q.Await(func() { tr.add("call") }) })
		tr.add("task ends")
	})
	tr.expect(t, "call", "task ends")
}

func TestStopAbandonsTasks(t *testing.T) {
	q, tr, release := blockedQueue(t)
	q.Add(func() { tr.add("second task") })
	q.Stop()
	close(release)
	finish(t, q.worker)
	q.Run()
	tr.expect(t, "blocking call", "resume")
}

func TestWaitForGivesUp(t *testing.T) {
	w, release, finished := newWorker(t), make(chan struct{}), false
	w.Start(func() { <-release }, func() { finished = true })
	w.WaitFor(time.Millisecond)
	if w.Finish(); finished || !w.Busy() {
		t.Fatal("the callback ran before the call had returned")
	}
	close(release)
	w.WaitFor(time.Minute)
	if w.Finish(); !finished || w.Busy() {
		t.Fatal("the callback did not run after the call had returned")
	}
}
