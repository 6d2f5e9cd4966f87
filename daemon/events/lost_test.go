package events

import (
	"strings"
	"testing"
	"time"
)

func TestOverwrittenEventsAreReportedAfterARestart(t *testing.T) {
	const perFile = fileSize / maxText
	began := time.Now().Add(-time.Hour)
	for count, want := range map[int]time.Time{perFile + 1: {}, 2*perFile + 1: began.Add((perFile - 1) * time.Second)} {
		dir, l := t.TempDir(), NewLog()
		if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
			t.Fatal(err)
		}
		for n := range count {
			l.Add(Event{At: began.Add(time.Duration(n) * time.Second), Text: strings.Repeat("x", maxText)})
		}
		written := l.disk.done
		l.Close()
		<-written
		l = NewLog()
		if err := l.Keep(dir, func(err error) { t.Error(err) }); err != nil {
			t.Fatal(err)
		}
		if got := l.LostUntil(); !got.Equal(want) {
			t.Errorf("%d events: got %v, want %v", count, got, want)
		}
		l.Close()
	}
}

func TestEventsThatLeaveTheMemoryUnsavedAreReported(t *testing.T) {
	l, at := NewLog(), time.Now()
	for range capacity {
		l.Add(Event{At: at})
	}
	if got := l.LostUntil(); !got.IsZero() {
		t.Errorf("nothing is lost yet, but got %v", got)
	}
	l.Add(Event{At: time.Now()})
	if got := l.LostUntil(); !got.Equal(at) {
		t.Errorf("got %v, want %v", got, at)
	}
}
