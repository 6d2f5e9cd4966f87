package speaker

import (
	"os"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
)

// countdown has a fixed number of consecutive deadlines.
type countdown struct {
	loop    *Loop
	at      vrrp.Instant
	step    time.Duration
	left    int
	early   int
	precise bool
}

func (c *countdown) Deadline() (vrrp.Instant, bool) { return c.at, c.left > 0 }
func (c *countdown) Precise() bool                  { return c.precise }
func (c *countdown) Spare()                         {}

func (c *countdown) Due(now vrrp.Instant) {
	if now < c.at || Now() < c.at {
		c.early++
	}
	c.at = c.at.Add(c.step)
	if c.left--; c.left == 0 {
		c.loop.Stop()
	}
}

func TestTimersAreServedOncePerDeadlineAndNeverEarly(t *testing.T) {
	for _, precise := range []bool{false, true} {
		loop, err := NewLoop()
		if err != nil {
			t.Fatal(err)
		}
		c := &countdown{loop: loop, at: Now().Add(time.Millisecond), step: 7 * time.Millisecond, left: 12, precise: precise}
		if err := loop.Run(c); err != nil {
			t.Fatal(err)
		}
		if c.left != 0 || c.early != 0 {
			t.Errorf("precise %t: %d deadlines left, %d served early", precise, c.left, c.early)
		}
	}
}

func TestPreciseWaitWakesUpEarlyFirst(t *testing.T) {
	now := vrrp.Instant(time.Hour)
	for wait, want := range map[time.Duration]time.Duration{
		0: 0, spinTime: 0, time.Millisecond: time.Millisecond - spinTime,
		shortWait: shortWait - settleTime, 3609 * time.Millisecond: 3609*time.Millisecond - settleTime,
	} {
		if got := firstPart(now, now.Add(wait)).Sub(now); got != want {
			t.Errorf("of a wait of %s the first part is %s, want %s", wait, got, want)
		}
	}
}

// funcTimers are timers made of functions.
type funcTimers struct {
	deadline func() (vrrp.Instant, bool)
	due      func(vrrp.Instant)
}

func (f *funcTimers) Deadline() (vrrp.Instant, bool) { return f.deadline() }
func (f *funcTimers) Precise() bool                  { return false }
func (f *funcTimers) Spare()                         {}
func (f *funcTimers) Due(now vrrp.Instant)           { f.due(now) }

// A descriptor that is always readable wakes the loop at most once per rest, and the deadlines are
// still served.
func TestFloodIsReadInBatches(t *testing.T) {
	loop, err := NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	one := [8]byte{7: 1}
	if _, err := unix.Write(loop.wake, one[:]); err != nil {
		t.Fatal(err)
	}
	began, wakes, ticks, early := Now(), 0, 0, 0
	loop.handlers[int32(loop.wake)] = func() { wakes++ } // and reads nothing
	at := began.Add(3 * time.Millisecond)
	err = loop.Run(&funcTimers{func() (vrrp.Instant, bool) { return at, true }, func(now vrrp.Instant) {
		if now < at {
			early++
		}
		if ticks++; ticks == 20 {
			loop.Stop()
		}
		at = now.Add(3 * time.Millisecond)
	}})
	// Allow for rests that a deadline or the runtime's signals cut short.
	most := burstLength + 3*ticks + 2*int(Now().Sub(began)/loop.restTime)
	if err != nil || ticks < 20 || early > 0 || wakes < ticks || wakes > most {
		t.Errorf("%d wake-ups, want at most %d; %d deadlines served, %d early, err %v", wakes, most, ticks, early, err)
	}
}

func TestSparseWakeUpsAreNotAFlood(t *testing.T) {
	l := &Loop{restTime: time.Millisecond}
	wake := func(at vrrp.Instant) {
		l.countWakeUp(at)
		l.servedAt = at.Add(3 * time.Millisecond) // the work takes longer than a rest
	}
	for n := range 3 * burstLength {
		wake(vrrp.Instant(time.Second).Add(time.Duration(n) * 5 * time.Millisecond))
	}
	if l.burst != 0 {
		t.Errorf("a burst of %d", l.burst)
	}
	for n := range burstLength {
		wake(vrrp.Instant(2 * time.Second).Add(time.Duration(n) * 4 * time.Millisecond))
	}
	if l.burst != burstLength-1 {
		t.Errorf("a burst of %d, want %d", l.burst, burstLength-1)
	}
}

func TestRestIsAFractionOfTheShortestInterval(t *testing.T) {
	l := &Loop{}
	for shortest, want := range map[time.Duration]time.Duration{
		0: time.Millisecond, time.Second: time.Millisecond, 10 * time.Millisecond: 500 * time.Microsecond,
	} {
		if l.SetShortestInterval(shortest); l.restTime != want {
			t.Errorf("of %s: %s, want %s", shortest, l.restTime, want)
		}
	}
}

// After the last packet of a burst, the loop stops its short rests and sleeps until its deadline.
func TestLoopSleepsAfterABurst(t *testing.T) {
	loop, err := NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	one := [8]byte{7: 1}
	left, at, turns := 3*burstLength, vrrp.Instant(0), 0
	loop.handlers[int32(loop.wake)] = func() {
		loop.drainWake()
		at = Now().Add(200 * time.Millisecond)
		if left--; left > 0 {
			_, _ = unix.Write(loop.wake, one[:])
		}
	}
	_, _ = unix.Write(loop.wake, one[:])
	at = Now().Add(time.Minute)
	err = loop.Run(&funcTimers{func() (vrrp.Instant, bool) { turns++; return at, true }, func(vrrp.Instant) { loop.Stop() }})
	// Allow three Deadline calls per wake-up, and some more for the runtime's signals.
	if most := 3*3*burstLength + 60; err != nil || left != 0 || turns > most {
		t.Errorf("%d turns after a burst, want at most %d; %d left, err %v", turns, most, left, err)
	}
}

// A descriptor that becomes readable after the loop's last poll before a long wait ends that wait.
func TestADescriptorEndsALongWaitThatHasNotBegunYet(t *testing.T) {
	loop, err := NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	heard := 0
	loop.handlers[int32(loop.wake)] = func() {
		loop.drainWake()
		if heard++; heard == 5 {
			loop.Stop()
		}
	}
	one, at, given := [8]byte{7: 1}, Now().Add(2*shortWait), 0
	err = loop.Run(&funcTimers{func() (vrrp.Instant, bool) { return at, true }, func(now vrrp.Instant) {
		if heard < given && given < 5 {
			at = now.Add(2 * shortWait) // on a busy machine, two writes would be read as one
			return
		}
		_, _ = unix.Write(loop.wake, one[:])
		if given++; given == 5 {
			at = now.Add(time.Minute) // nothing else ends it
			return
		}
		at = now.Add(2 * shortWait)
	}})
	if err != nil || heard != 5 || given != 5 {
		t.Errorf("heard %d of %d, err %v", heard, given, err)
	}
}

// A timer may remove an interface and close its socket while the socket is readable.
func TestTimerMayCloseAReadyDescriptor(t *testing.T) {
	loop, err := NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Eventfd(1, unix.EFD_CLOEXEC|unix.EFD_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	loop.Watch(fd, func() { t.Error("a descriptor that is not watched any more was served") })
	at := Now()
	err = loop.Run(&funcTimers{func() (vrrp.Instant, bool) { return at, true }, func(now vrrp.Instant) {
		if at = now.Add(time.Millisecond); fd < 0 {
			loop.Stop()
			return
		}
		loop.Unwatch(fd)
		_ = unix.Close(fd)
		fd = -1
	}})
	if err != nil {
		t.Error(err)
	}
}

func TestLoopServesDeadlineAndDescriptorAndStops(t *testing.T) {
	loop, err := NewLoop()
	if err != nil {
		t.Fatal(err)
	}
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	defer w.Close()
	var read, ticks int
	loop.Watch(int(r.Fd()), func() {
		var b [1]byte
		_, _ = r.Read(b[:])
		read++
	})
	at := Now().Add(5 * time.Millisecond)
	var early atomic.Bool
	done := make(chan error, 1)
	go func() {
		done <- loop.Run(&funcTimers{func() (vrrp.Instant, bool) { return at, true }, func(now vrrp.Instant) {
			if now < at {
				early.Store(true)
			}
			ticks++
			at = now.Add(2 * time.Millisecond)
			if ticks == 3 {
				_, _ = w.Write([]byte{1})
			}
			if ticks > 3 && read > 0 {
				loop.Stop()
			}
		}})
	}()
	select {
	case err := <-done:
		if err != nil || read != 1 || early.Load() {
			t.Errorf("err %v, %d reads, early %v", err, read, early.Load())
		}
	case <-time.After(30 * time.Second):
		t.Fatal("the loop does not end")
	}
}
