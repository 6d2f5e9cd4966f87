package fsguard

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"
)

// Thread is an OS thread with its own table of file descriptors.
//
// A child process inherits every descriptor of the thread that forks it and closes them in
// execve. On NFS and FUSE each close waits for the server, so one open log file on a hung
// mount would block every child. A file that a Thread opens is not inherited from other
// threads, and a child that a Thread forks inherits nothing from them.
type Thread struct{ calls chan func() }

// NewThread starts a thread that shares only the given descriptors with the process. If the
// kernel refuses a separate table, the error says so and the Thread works with the shared one.
func NewThread(keep ...int) (*Thread, error) {
	t := &Thread{calls: make(chan func())}
	// The runtime may use its poller on any thread. It creates the poller's descriptors with
	// the first pollable file, and they have to exist before the table is copied.
	r, w, err := os.Pipe()
	go t.serve(make(chan struct{}))
	if err != nil {
		return t, err
	}
	r.Close()
	w.Close()
	t.Do(func() { err = unshareDescriptors(keep) })
	return t, err
}

// serve runs the calls. It closes locked once it has a thread.
func (t *Thread) serve(locked chan struct{}) {
	runtime.LockOSThread() // never unlocked, so the thread ends with the goroutine
	close(locked)
	if unix.Gettid() == unix.Getpid() {
		// /proc/self describes the main thread. Occupy it until another one is found.
		other := make(chan struct{})
		go t.serve(other)
		<-other
		runtime.UnlockOSThread()
		return
	}
	for call := range t.calls {
		call()
	}
}

func unshareDescriptors(keep []int) error {
	const dir = "/proc/thread-self/fd/"
	// Container runtimes forbid unshare, and close_range needs Linux 5.9. The range is empty.
	if unix.CloseRange(math.MaxUint32, math.MaxUint32, unix.CLOSE_RANGE_UNSHARE) != nil {
		if err := unix.Unshare(unix.CLONE_FILES); err != nil {
			return fmt.Errorf("unsharing file descriptors: %w", err)
		}
	}
	entries, err := os.ReadDir(dir)
	for _, e := range entries {
		fd, _ := strconv.Atoi(e.Name())
		target, gone := os.Readlink(dir + e.Name())
		isPoller := target == "anon_inode:[eventpoll]" || target == "anon_inode:[eventfd]"
		// Standard error stays for the runtime's crash reports.
		if gone == nil && fd > unix.Stderr && !isPoller && !slices.Contains(keep, fd) {
			_ = unix.Close(fd)
		}
	}
	return err
}

// Do runs call on the thread and waits for it. Descriptors that call opens are valid only on
// this thread: it must not wrap them in an os.File, use the process's files, or log.
func (t *Thread) Do(call func()) {
	done := make(chan struct{})
	t.calls <- func() {
		defer close(done)
		call()
	}
	<-done
}

// Close ends the thread. Do must not be called afterwards.
func (t *Thread) Close() { close(t.calls) }
