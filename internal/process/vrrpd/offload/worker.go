package offload

import (
	"encoding/binary"
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// Worker runs one blocking call at a time on another goroutine.
type Worker struct {
	fd       int           // eventfd, readable when a call has returned
	returned chan struct{} // closed when the current call has returned; nil while idle
	then     func()        // the current call's completion callback
}

// NewWorker returns an idle Worker. The owner must call Finish whenever FD is readable.
func NewWorker() (*Worker, error) {
	fd, err := unix.Eventfd(0, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		return nil, fmt.Errorf("creating a worker's eventfd: %w", err)
	}
	return &Worker{fd: fd}, nil
}

// FD returns the descriptor that becomes readable when a call has returned.
func (w *Worker) FD() int { return w.fd }

// Busy reports whether a call has been started and its callback has not run yet.
func (w *Worker) Busy() bool { return w.returned != nil }

// Start runs call in the background. Finish runs then after call has returned. The Worker
// must not be Busy.
func (w *Worker) Start(call, then func()) {
	if w.Busy() {
		panic("offload: Start on a busy Worker")
	}
	returned := make(chan struct{})
	w.returned, w.then = returned, then
	go func() {
		call()
		close(returned)
		// A write to an eventfd fails only when its 64-bit counter overflows.
		_, _ = unix.Write(w.fd, binary.NativeEndian.AppendUint64(nil, 1))
	}()
}

// Finish runs the callback of a call that has returned, and otherwise does nothing.
func (w *Worker) Finish() {
	var counter [8]byte
	_, _ = unix.Read(w.fd, counter[:]) // EAGAIN if the notification is still on its way
	select {
	case <-w.returned:
		then := w.then
		w.returned, w.then = nil, nil
		then()
	default:
	}
}

// Wait blocks until no call is running. It does not run the callback.
func (w *Worker) Wait() {
	if w.Busy() {
		<-w.returned
	}
}

// WaitFor is like Wait, but gives up after timeout.
func (w *Worker) WaitFor(timeout time.Duration) {
	if !w.Busy() {
		return
	}
	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-w.returned:
	case <-timer.C:
	}
}
