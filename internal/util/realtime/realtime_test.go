package realtime

import (
	"runtime"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestRequestRoundTripsThroughEnvironment(t *testing.T) {
	for _, want := range []Request{
		{Priority: 50, TimeMicros: 10000, NoSwap: true, Nice: -5}, {NoSwap: true}, {Nice: 3}, {Priority: 1},
	} {
		env := want.Environ()
		if len(env) != 1 {
			t.Fatalf("%+v gives %q", want, env)
		}
		_, text, _ := strings.Cut(env[0], "=")
		if got, ok := parse(text); !ok || got != want {
			t.Errorf("%q is read as %+v, %v", text, got, ok)
		}
	}
}

// A run-time limit alone requests nothing: it only bounds a real-time priority.
func TestOrdinarySchedulingNeedsNoEnvironment(t *testing.T) {
	for _, r := range []Request{{}, {TimeMicros: 10000}} {
		if env := r.Environ(); env != nil {
			t.Errorf("%+v gives %q", r, env)
		}
	}
}

func TestInvalidRequestIsRejected(t *testing.T) {
	for _, text := range []string{"", "50", "50:1:true", "x:1:true:0", "50:-1:true:0", "50:1:maybe:0"} {
		if r, ok := parse(text); ok {
			t.Errorf("%q is read as %+v", text, r)
		}
	}
}

// The runtime starts threads before main runs.
func TestNiceAppliesToEveryThread(t *testing.T) {
	end := make(chan struct{})
	defer close(end)
	for range 3 {
		ready := make(chan struct{})
		go func() {
			runtime.LockOSThread()
			close(ready)
			<-end
		}()
		<-ready
	}
	t.Setenv(wanted, "0:0:false:19") // any user may choose the lowest priority
	if err := Enter(); err != nil {
		t.Fatal(err)
	}
	if err := EachThread(func(tid int) error {
		if p, err := unix.Getpriority(unix.PRIO_PROCESS, tid); err != nil || 20-p != 19 { // the kernel's form
			t.Errorf("thread %d: nice %d, %v", tid, 20-p, err)
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// The thread has real-time priority during the boost, and its previous policy afterwards.
func TestBoostRestoresPreviousPolicy(t *testing.T) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	now := func() uint32 {
		attr, err := unix.SchedGetAttr(0, 0)
		if err != nil {
			t.Fatal(err)
		}
		return attr.Policy
	}
	before := now()
	done := BoostTakeover()
	during := now()
	done()
	if during != unix.SCHED_FIFO && schedule(0, unix.SCHED_FIFO, 1) == nil {
		t.Errorf("during the boost the policy was %d", during)
		_ = schedule(0, int(before), 0)
	}
	if after := now(); after != before {
		t.Errorf("the policy was %d and is %d", before, after)
	}
}
