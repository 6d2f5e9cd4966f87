package offload

import "iter"

// Queue runs tasks one after another, and suspends the current one during each blocking call.
//
// Blocking calls take effect in the order in which Await was called, whether from a task or
// not. Code that resumes after Await must expect that the loop has run in between.
//
// The zero Queue has no Worker and makes all calls on the caller's goroutine.
type Queue struct {
	worker    *Worker
	onSuspend func(suspended bool)

	tasks   []func() // not started yet
	resume  func() (struct{}, bool)
	yield   func(struct{}) bool
	running bool // a task has control
	inline  int  // depth of Inline calls
	stopped bool
}

// NewQueue returns a Queue that makes blocking calls on worker. It calls onSuspend with true
// when a task is suspended, and with false before the task continues.
func NewQueue(worker *Worker, onSuspend func(suspended bool)) *Queue {
	return &Queue{worker: worker, onSuspend: onSuspend}
}

// Add appends a task without starting it.
func (q *Queue) Add(task func()) { q.tasks = append(q.tasks, task) }

// Run runs tasks until none is left or one is suspended. It does nothing while a task is
// running or suspended, since the remaining tasks follow that one anyway.
func (q *Queue) Run() {
	if len(q.tasks) > 0 && !q.running && !q.Suspended() {
		q.switchToTasks()
	}
}

// Do appends a task and calls Run.
func (q *Queue) Do(task func()) {
	q.Add(task)
	q.Run()
}

// Suspended reports whether a task is waiting for a blocking call.
func (q *Queue) Suspended() bool { return q.worker != nil && q.worker.Busy() }

// Offloads reports whether Await would suspend the caller.
func (q *Queue) Offloads() bool { return q.worker != nil && q.running && q.inline == 0 }

// Await makes a call that may block, and returns when the call has. A task is suspended
// meanwhile. Any other caller blocks, first for the suspended task's call and then for its own.
func (q *Queue) Await(call func()) {
	if !q.Offloads() {
		if q.worker != nil {
			q.worker.Wait()
		}
		call()
		return
	}
	q.worker.Start(call, func() {
		q.onSuspend(false)
		q.switchToTasks()
	})
	q.onSuspend(true)
	q.yield(struct{}{})
}

// Inline runs f without suspending, even inside a task. It is for changes during which the
// loop must not run.
func (q *Queue) Inline(f func()) {
	q.inline++
	defer func() { q.inline-- }()
	f()
}

// Stop abandons the suspended task and all others. Await keeps working outside of tasks.
func (q *Queue) Stop() { q.stopped = true }

func (q *Queue) switchToTasks() {
	if q.stopped {
		return
	}
	if q.resume == nil {
		q.resume, _ = iter.Pull(q.serve) // the coroutine lives as long as the process
	}
	q.running = true
	q.resume()
	q.running = false
}

// serve is the coroutine on which all tasks run.
func (q *Queue) serve(yield func(struct{}) bool) {
	q.yield = yield
	for more := true; more; more = yield(struct{}{}) {
		for n := 0; n < len(q.tasks) && !q.stopped; n++ {
			task := q.tasks[n]
			q.tasks[n] = nil
			task()
		}
		q.tasks = q.tasks[:0]
	}
}
