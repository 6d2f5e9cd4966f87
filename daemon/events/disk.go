package events

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// The log is stored in two files of JSON lines. When the newer one is full, it replaces the older.
const (
	newerFile = "events.jsonl"
	olderFile = "events.1.jsonl"
	fileSize  = 4 << 20
	// queueLength is how many events may wait for the disk. Further ones stay in memory only, so
	// that a stalled disk blocks nothing.
	queueLength   = 1024
	maxLostEvents = 1 << 16         // more events than a power loss can destroy; the kernel flushes within 30 s
	syncDelay     = 5 * time.Second // bounds what a power loss destroys
)

// disk is the writer of a Log's files.
type disk struct {
	dir   string
	queue chan Event
	done  chan struct{}
	fail  func(error)
}

// Keep makes the log persistent. It loads the events of earlier runs from dir, puts them before
// those of this run, and writes all events from now on. fail is called from another goroutine when
// writing starts to fail, and whenever the error changes. Call Keep once, before anybody follows
// the log.
// A power loss can destroy events whose numbers a reader has seen. So a run starts numbering at its
// start time in milliseconds, which no earlier run has reached. If the clock is behind, it starts
// well above the last stored number.
func (l *Log) Keep(dir string, fail func(error)) error {
	var old []Event
	var last uint64
	var err error
	for e := range readAll(dir, &err) {
		last = max(last, e.Seq)
		old = append(old, e)
		if len(old) >= 2*capacity {
			old = append(old[:0], old[len(old)-capacity:]...)
		}
	}
	d := &disk{dir: dir, queue: make(chan Event, queueLength), done: make(chan struct{}), fail: fail}
	l.mu.Lock()
	own := l.events
	l.events = slices.Clone(old[max(0, len(old)-capacity):])
	if l.next = uint64(max(0, l.clock().Wall.UnixMilli())); l.next <= last {
		l.next = last + maxLostEvents
	}
	l.disk, l.lastUnsaved = d, 0
	for _, e := range own {
		l.putLocked(e)
	}
	l.mu.Unlock()
	go d.write()
	return err
}

// Move copies the files to another directory and continues there, unless that has a log already. It
// waits for the disk.
func (l *Log) Move(dir string) error {
	for _, name := range []string{olderFile, newerFile} {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return nil
		}
	}
	l.mu.Lock()
	previous := l.disk
	if previous == nil {
		l.mu.Unlock()
		return nil // the log is closed
	}
	next := &disk{dir: dir, queue: make(chan Event, queueLength), done: make(chan struct{}), fail: previous.fail}
	l.disk = next
	l.mu.Unlock()
	close(previous.queue)
	<-previous.done
	var errs []error
	for _, name := range []string{olderFile, newerFile} {
		text, err := os.ReadFile(filepath.Join(previous.dir, name))
		if err == nil {
			err = safepath.WriteFile(filepath.Join(dir, name), text, 0o600)
		}
		if !errors.Is(err, os.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	go next.write()
	return errors.Join(errs...)
}

// Close writes the queued events, waiting for at most 100 ms.
func (l *Log) Close() {
	l.mu.Lock()
	d := l.disk
	l.disk = nil
	l.mu.Unlock()
	if d == nil {
		return
	}
	close(d.queue)
	select {
	case <-d.done:
	case <-time.After(100 * time.Millisecond): // the disk has stalled
	}
}

// readAll is readStored for the events alone.
func readAll(dir string, failed *error) iter.Seq[Event] {
	return func(yield func(Event) bool) {
		for e := range readStored(dir, failed) {
			if !yield(e.Event) {
				return
			}
		}
	}
}

// readStored reads the older file and then the newer. It skips a line that a crash has truncated.
func readStored(dir string, failed *error) iter.Seq[stored] {
	return func(yield func(stored) bool) {
		var files []*os.File
		// Open the newer file first. If it is rotated in between, it is read twice rather than
		// missed.
		for _, name := range []string{newerFile, olderFile} {
			f, err := os.Open(filepath.Join(dir, name))
			if err == nil {
				defer f.Close()
				files = append(files, f)
			} else if !errors.Is(err, os.ErrNotExist) {
				*failed = errors.Join(*failed, err)
			}
		}
		for _, f := range slices.Backward(files) {
			lines := bufio.NewScanner(f)
			lines.Buffer(nil, 1<<20)
			for lines.Scan() {
				var e stored
				if json.Unmarshal(lines.Bytes(), &e) != nil || e.Seq == 0 {
					continue
				}
				e.Event.boot, e.Event.up = e.Boot, e.Up
				e.FillLegacy()
				if !yield(e) {
					return
				}
			}
			*failed = errors.Join(*failed, lines.Err())
		}
	}
}

// write runs in its own goroutine, because the disk may block.
func (d *disk) write() {
	defer close(d.done)
	var f *os.File
	var size int64
	var lastError string
	var lastAt time.Time         // of the last event that was written
	var syncDue <-chan time.Time // nil while all events are on disk, so that an idle node does not wake up
	for {
		var err error
		select {
		case e, ok := <-d.queue:
			if !ok {
				if f != nil {
					_ = f.Close()
				}
				return
			}
			if f, size, err = d.open(f, size); err == nil {
				entry := stored{Event: e, Boot: e.boot, Up: e.up}
				if size == 0 {
					entry.Previous = lastAt
				}
				lastAt = e.At
				var n int
				n, err = f.Write(entry.line())
				size += int64(n)
				if syncDue == nil {
					syncDue = time.After(syncDelay)
				}
			}
		case <-syncDue:
			syncDue = nil
			if f != nil {
				err = f.Sync()
			}
		}
		if err != nil && err.Error() != lastError {
			lastError = err.Error()
			d.fail(fmt.Errorf("events are kept in memory only: %w", err))
		}
	}
}

// stored is an event on disk. Releases before capability 3 wrote only the Event.
type stored struct {
	Event
	Boot string        `json:"boot,omitempty"`
	Up   time.Duration `json:"up_ns,omitempty"`
	// Previous is set in the first line after a rotation, to the time of the event before. If the oldest
	// line has it, the file with that event has been overwritten. Releases before capability 14 do not write it.
	Previous time.Time `json:"previous,omitzero"`
}

func (e *stored) line() []byte {
	b, err := json.Marshal(e)
	if err != nil {
		return nil // a time beyond the year 9999
	}
	return append(b, '\n')
}

// open returns the newer file, after rotating it if it is full.
func (d *disk) open(f *os.File, size int64) (*os.File, int64, error) {
	name := filepath.Join(d.dir, newerFile)
	if f != nil && size >= fileSize {
		_ = f.Close()
		f = nil
		if err := os.Rename(name, filepath.Join(d.dir, olderFile)); err != nil {
			return nil, 0, err
		}
	}
	if f != nil {
		return f, size, nil
	}
	f, err := safepath.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, 0, err
	}
	if size, err = f.Seek(0, io.SeekEnd); err == nil && size > 0 {
		last := make([]byte, 1)
		if _, err = f.ReadAt(last, size-1); err == nil && !bytes.Equal(last, []byte("\n")) {
			_, err = f.WriteString("\n") // a crash truncated the last line
		}
	}
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, size, nil
}
