package events

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
)

func kept(t *testing.T, dir string) *Log {
	t.Helper()
	l := NewLog()
	l.Add(Event{At: time.Unix(1000, 0), Text: "before the folder is known"})
	if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	return l
}

// closed closes the log and waits for the disk writer, for which Close itself waits only briefly.
func closed(l *Log) {
	d := l.disk
	l.Close()
	<-d.done
}

func TestEventsOutliveTheProcess(t *testing.T) {
	dir := t.TempDir()
	l := kept(t, dir)
	l.Add(Event{At: time.Unix(1001, 0), Text: "first life"})
	closed(l)
	// A crash in the middle of a line.
	f, err := os.OpenFile(filepath.Join(dir, newerFile), os.O_APPEND|os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString(`{"seq":3,"te`); err != nil {
		t.Fatal(err)
	}
	f.Close()
	l = kept(t, dir)
	l.Add(Event{At: time.Unix(1002, 0), Text: "second life"})
	closed(l)
	l = kept(t, dir)
	defer closed(l)
	got := since(l, 0, time.Time{})
	var texts []string
	last := uint64(0)
	for n, e := range got {
		texts = append(texts, e.Text)
		if e.Seq <= last {
			t.Errorf("event %d has number %d, after %d", n, e.Seq, last)
		}
		last = e.Seq
	}
	const own = "before the folder is known"
	if want := []string{own, "first life", own, "second life", own}; strings.Join(texts, "|") != strings.Join(want, "|") {
		t.Errorf("got %q", texts)
	}
}

// A power loss drops the last events after a client has seen them. The client resumes with their
// sequence number and gets each newer event exactly once.
func TestSequenceNumbersAreNotReused(t *testing.T) {
	now := time.Now()
	for _, c := range []struct {
		name    string
		durable int // how many events of the last run reached the disk
		wall    time.Time
	}{
		{"the whole run is lost", 0, now.Add(2 * time.Second)},
		{"its end is lost, and the clock is behind", 1, time.Unix(100, 0)},
	} {
		t.Run(c.name, func(t *testing.T) {
			dir := t.TempDir()
			name := filepath.Join(dir, newerFile)
			life := func(wall time.Time, events int) (*Log, string) {
				l := NewLog()
				l.clock = func() clock.Time { return clock.Time{Boot: wall.String(), Since: time.Second, Wall: wall} }
				if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
					t.Fatal(err)
				}
				for n := range events {
					l.Add(Event{At: wall, Text: strconv.Itoa(n)})
				}
				closed(l)
				text, err := os.ReadFile(name)
				if err != nil {
					t.Fatal(err)
				}
				return l, string(text)
			}
			_, before := life(now, 1)
			l, all := life(now.Add(time.Second), 100)
			seen := since(l, 0, time.Time{})
			lines := slices.Collect(strings.Lines(all[len(before):]))
			if err := os.WriteFile(name, []byte(before+strings.Join(lines[:c.durable], "")), 0o600); err != nil {
				t.Fatal(err)
			}
			l, _ = life(c.wall, 1)
			if got := since(l, seen[len(seen)-1].Seq, time.Time{}); len(got) != 1 || got[0].Text != "0" {
				t.Errorf("got %v", got)
			}
		})
	}
}

// The disk keeps more events than memory does, in at most two files.
func TestDiskIsBoundedAndReadBehindMemory(t *testing.T) {
	dir := t.TempDir()
	l := NewLog()
	if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	const count = 3 * capacity
	long := strings.Repeat("x", 500)
	for n := range count {
		for len(l.disk.queue) == queueLength {
			time.Sleep(time.Millisecond)
		}
		l.Add(Event{At: time.Unix(int64(n), 0), Text: strconv.Itoa(n) + long})
	}
	for len(l.disk.queue) > 0 {
		time.Sleep(time.Millisecond)
	}
	closed(l)
	var size int64
	files, err := os.ReadDir(dir)
	for _, f := range files {
		info, _ := f.Info()
		size += info.Size()
	}
	if err != nil || len(files) != 2 || size > 2*fileSize+2000 {
		t.Errorf("%d files of %d bytes, %v", len(files), size, err)
	}
	l = NewLog()
	if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	defer closed(l)
	if got := since(l, 0, time.Time{}); len(got) != capacity || got[capacity-1].Text != strconv.Itoa(count-1)+long {
		t.Errorf("%d events in memory", len(got))
	}
	from := count - capacity - 1000
	if got := since(l, 0, time.Unix(int64(from), 0)); len(got) != capacity+1000 || got[0].Text != strconv.Itoa(from)+long {
		t.Errorf("%d events since number %d", len(got), from)
	}
}

func TestUnwritableDirectoryIsReportedOnce(t *testing.T) {
	failed := make(chan error, 10)
	l := NewLog()
	if err := l.Keep(filepath.Join(t.TempDir(), "missing"), func(err error) { failed <- err }); err != nil {
		t.Fatal(err)
	}
	l.Add(Event{Text: "a"})
	l.Add(Event{Text: "b"})
	closed(l)
	if len(failed) != 1 {
		t.Errorf("reported %d times", len(failed))
	}
	if got := since(l, 0, time.Time{}); len(got) != 2 {
		t.Errorf("%d events in memory", len(got))
	}
}

// One unreadable line would hide all that follow it.
func TestHugeTextHidesNoOtherEvent(t *testing.T) {
	dir := t.TempDir()
	l := kept(t, dir)
	l.Add(Event{Text: strings.Repeat("<", 1<<20)})
	l.Add(Event{Text: "after it"})
	closed(l)
	l = kept(t, dir)
	defer closed(l)
	if got := since(l, 0, time.Time{}); len(got) != 4 || got[2].Text != "after it" {
		t.Errorf("%d events were read", len(got))
	}
}

func TestEventsMoveToAnotherDirectory(t *testing.T) {
	run, data := t.TempDir(), t.TempDir()
	l := kept(t, run)
	taken := t.TempDir()
	if err := os.WriteFile(filepath.Join(taken, olderFile), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{data, taken} {
		if err := l.Move(dir); err != nil {
			t.Fatal(err)
		}
	}
	l.Add(Event{Text: "after it"})
	closed(l)
	l = NewLog()
	if err := l.Keep(data, func(err error) { t.Error(err) }); err != nil {
		t.Fatal(err)
	}
	defer closed(l)
	if got := since(l, 0, time.Time{}); len(got) != 2 || got[1].Text != "after it" {
		t.Errorf("got %v", got)
	}
}

// A slow reader gets every event, even while the files are rotated.
func TestSlowReaderMissesNothing(t *testing.T) {
	l := kept(t, t.TempDir())
	defer closed(l)
	long := strings.Repeat("x", 1000)
	fill := func() {
		for n := range fileSize/1000 + capacity {
			for len(l.disk.queue) == queueLength {
				time.Sleep(time.Millisecond)
			}
			l.Add(Event{At: time.Unix(int64(1000+n), 0), Text: long})
		}
		for len(l.disk.queue) > 0 {
			time.Sleep(time.Millisecond)
		}
	}
	fill()
	list, _ := l.Since(since(l, 0, time.Time{})[0].Seq-capacity, time.Unix(1, 0))
	var got []uint64
	for e := range list {
		if got = append(got, e.Seq); len(got) == 1 {
			fill()
		}
	}
	for n, seq := range got {
		if seq != got[0]+uint64(n) {
			t.Fatalf("event %d comes after %d", seq, got[n-1])
		}
	}
	if len(got) <= capacity {
		t.Errorf("%d events: none came from the disk", len(got))
	}
}
