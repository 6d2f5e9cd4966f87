package events

import (
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
)

func TestLogForgetsTheOldestOnly(t *testing.T) {
	l := NewLog()
	for n := range capacity + 10 {
		l.Add(Event{At: time.Unix(int64(n), 0), Text: strconv.Itoa(n)})
	}
	got := since(l, 0, time.Time{})
	if len(got) != capacity {
		t.Fatalf("%d events, want %d", len(got), capacity)
	}
	for n, e := range got {
		if e.Text != strconv.Itoa(n+10) || e.Seq != uint64(n+11) {
			t.Fatalf("event %d is %q with number %d", n, e.Text, e.Seq)
		}
	}
}

func TestSinceNumberAndTime(t *testing.T) {
	l := NewLog()
	for n := range 5 {
		l.Add(Event{At: time.Unix(int64(100+n), 0)})
	}
	if got := since(l, 3, time.Time{}); len(got) != 2 || got[0].Seq != 4 {
		t.Errorf("after number 3: %v", got)
	}
	if got := since(l, 0, time.Unix(104, 0)); len(got) != 1 {
		t.Errorf("from the last second: %v", got)
	}
}

func TestFollowerIsWoken(t *testing.T) {
	l := NewLog()
	_, more := l.Since(0, time.Time{})
	select {
	case <-more:
		t.Fatal("woken before anything happened")
	default:
	}
	l.Add(Event{})
	<-more
}

func since(l *Log, seq uint64, from time.Time) []Event {
	list, _ := l.Since(seq, from)
	return slices.Collect(list)
}

// A machine boots in 1970 and its clock is set later. Its events, from memory and from disk, are
// reported with corrected times. An event of a previous boot keeps its recorded time.
func TestEventTimesAreCorrectedWhenTheClockIsSet(t *testing.T) {
	real := time.Now().Round(0)
	now := clock.Time{Boot: "a", Since: time.Minute, Wall: time.Unix(60, 0)}
	dir := t.TempDir()
	open := func() *Log {
		l := NewLog()
		l.clock = func() clock.Time { return now }
		if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
			t.Fatal(err)
		}
		return l
	}
	timesOf := func(l *Log, from time.Time) (out []time.Time) {
		list, _ := l.Since(0, from)
		for e := range list {
			out = append(out, e.At)
		}
		return out
	}
	l := open()
	l.Add(Event{At: now.Wall.Add(-time.Second), Text: "MASTER"})
	now = clock.Time{Boot: "a", Since: 2 * time.Minute, Wall: real}
	want := real.Add(-61 * time.Second)
	for range 2 {
		if got := timesOf(l, real.Add(-5*time.Minute)); len(got) != 1 || got[0].Sub(want).Abs() > 100*time.Millisecond {
			t.Errorf("%s, want %s", got, want)
		}
		closed(l)
		l = open()
	}
	now.Boot = "b"
	if got := timesOf(l, time.Time{}); len(got) != 1 || got[0].Year() != 1970 {
		t.Errorf("after a restart of the machine: %s", got)
	}
	closed(l)
}
