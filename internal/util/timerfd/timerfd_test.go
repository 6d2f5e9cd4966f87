package timerfd

import (
	"errors"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// expectExpiries checks that a new timer expires once, and once more after each Reset.
func expectExpiries(t *testing.T, start func(time.Duration, func()) *Timer) {
	t.Helper()
	const first = 20 * time.Millisecond
	expiries := make(chan time.Time, 10)
	await := func(due time.Time) {
		t.Helper()
		select {
		case at := <-expiries:
			if at.Before(due) {
				t.Errorf("the timer expired %s early", due.Sub(at))
			}
		case <-time.After(time.Minute):
			t.Fatal("the timer did not expire")
		}
	}
	due := time.Now().Add(first)
	timer := start(first, func() { expiries <- time.Now() })
	defer timer.Stop()
	await(due)
	for _, d := range []time.Duration{0, -time.Second, first} {
		due = time.Now().Add(d)
		timer.Reset(d)
		await(due)
	}
}

func TestTimerExpiresAfterEachReset(t *testing.T) { expectExpiries(t, AfterFunc) }

func TestTimerWorksWithoutFreeDescriptors(t *testing.T) {
	expectExpiries(t, func(d time.Duration, f func()) *Timer {
		time.Sleep(time.Millisecond) // the runtime opens its poller for the first timer
		var limit unix.Rlimit
		if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
			t.Fatal(err)
		}
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &unix.Rlimit{Max: limit.Max}); err != nil {
			t.Fatal(err)
		}
		timer := AfterFunc(d, f)
		if err := unix.Setrlimit(unix.RLIMIT_NOFILE, &limit); err != nil || timer.file != nil {
			t.Fatalf("restoring the limit: %v; the timer has a descriptor: %t", err, timer.file != nil)
		}
		return timer
	})
}

func TestStopReleasesTheDescriptor(t *testing.T) {
	timer := AfterFunc(time.Hour, func() { t.Error("the timer expired") })
	timer.Stop()
	timer.Stop()
	if _, err := timer.file.Stat(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("after Stop, using the file returns %v", err)
	}
}
