package logsink

import (
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// file writes the log file from its own goroutine, so that a hung file system delays no
// other output. The descriptor lives on an fsguard.Thread, so that no child process inherits it.
type file struct {
	path    string
	lines   chan fileLine
	dropped atomic.Uint64 // lines that found the queue full and have not been reported
	done    chan struct{}
	stderr  func(line []byte)

	thread *fsguard.Thread
	fd     int // valid on the thread only; -1 until the file has been opened
}

type fileLine struct {
	text     []byte
	fallback []byte // goes to standard error if the write fails; nil if another output has the line
}

// openFile starts the writer. If the file system hangs, it returns without an error and lines
// are queued until the file opens.
func openFile(path string, stderr func([]byte)) (*file, error) {
	f := &file{path: path, lines: make(chan fileLine, queueLines), done: make(chan struct{}), stderr: stderr, fd: -1}
	var err error
	opened := make(chan struct{})
	go func() {
		var shared error // the script executor reports it
		f.thread, shared = fsguard.NewThread()
		if shared == nil {
			f.thread.Do(detachOutput)
		}
		f.thread.Do(func() { err = f.follow() })
		close(opened)
		f.run()
	}()
	if !fsguard.Wait(opened, fsguard.Timeout) || err == nil {
		return f, nil
	}
	if errors.Is(err, safepath.ErrUntrusted) { // that user must not be able to prevent a start
		stderr(fmt.Appendf(nil, "cannot write the log file: %v\n", err))
		return f, nil
	}
	f.close()
	return nil, fmt.Errorf("log file: %w; correct the path of -g", err)
}

// detachOutput points the standard output and error of a thread with its own descriptors at /dev/null.
// Whoever has started a daemon in the background may wait until all their copies are closed.
func detachOutput() {
	null, err := unix.Open(os.DevNull, unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return
	}
	_ = unix.Dup3(null, unix.Stdout, 0)
	_ = unix.Dup3(null, unix.Stderr, 0)
	_ = unix.Close(null)
}

// put queues a line and reports whether there was room.
func (f *file) put(line fileLine) bool {
	select {
	case f.lines <- line:
		return true
	default:
		f.dropped.Add(1)
		return false
	}
}

func (f *file) run() {
	defer close(f.done)
	defer f.thread.Close()
	rotation := time.NewTicker(rotationCheck)
	defer rotation.Stop()
	for {
		select {
		case <-rotation.C:
			f.thread.Do(func() { _ = f.follow() })
		case line, open := <-f.lines:
			if !open {
				f.thread.Do(func() { _ = unix.Close(f.fd) })
				return
			}
			if !f.write(line.text) && line.fallback != nil {
				f.stderr(line.fallback)
			}
			if len(f.lines) == 0 && f.dropped.Load() > 0 {
				f.write(appendLine(nil, droppedEntry(f.dropped.Swap(0))))
			}
		}
	}
}

func (f *file) write(text []byte) (ok bool) {
	f.thread.Do(func() {
		_ = f.follow() // the line goes to the previous file
		n, err := unix.Write(f.fd, text)
		ok = err == nil && n == len(text)
	})
	return ok
}

// follow opens the file unless it is open and still at its path, which logrotate changes.
func (f *file) follow() error {
	var open, there unix.Stat_t
	if unix.Fstat(f.fd, &open) == nil && unix.Stat(f.path, &there) == nil && open.Dev == there.Dev && open.Ino == there.Ino {
		return nil
	}
	fd, err := safepath.Open(f.path, unix.O_WRONLY|unix.O_APPEND|unix.O_CREAT, 0o600)
	if err != nil {
		return err
	}
	if f.fd >= 0 {
		_ = unix.Close(f.fd)
	}
	f.fd = fd
	return nil
}

// close waits until the queued lines have been written.
func (f *file) close() {
	close(f.lines)
	<-f.done
}
