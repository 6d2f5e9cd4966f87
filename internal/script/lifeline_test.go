package script

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// releasedSleeper starts a script without a timeout, releases it, and closes its Executor.
func releasedSleeper(t *testing.T) (l Lifeline, pid int) {
	t.Helper()
	e, err := New(nil)
	if err != nil {
		t.Fatal(err)
	}
	cmd, err := Command{Args: []string{"sleep", "60"}}.Resolve(Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	r := e.Start(cmd, nil, 0, func(res Result) { t.Errorf("a released run reports %s", res) })
	<-r.Started()
	l, released := r.Release()
	if err := e.Close(t.Context()); err != nil || !released {
		t.Fatalf("released: %t, closing: %v", released, err)
	}
	return l, l.owner()
}

// Whichever end a dying process releases first, the script is terminated.
func TestALifelineTerminatesItsScript(t *testing.T) {
	for end := range 2 {
		l, pid := releasedSleeper(t)
		exited := make(chan struct{})
		go func() {
			defer close(exited)
			awaitOther(pid)
		}()
		select {
		case <-exited:
			t.Fatal("the script has ended with its Executor")
		case <-time.After(100 * time.Millisecond):
		}
		unix.Close(l[end])
		select {
		case <-exited:
		case <-time.After(30 * time.Second):
			t.Errorf("the script survives the end %d of its lifeline", end)
		}
		unix.Close(l[1-end])
	}
}

func TestAnAdoptedScriptCanBeTerminated(t *testing.T) {
	l, _ := releasedSleeper(t)
	e, err := New(nil)
	if err != nil {
		t.Fatal(err)
	}
	r := e.Adopt("sleep 60", l, nil)
	if err := e.Close(t.Context()); err != nil {
		t.Fatal(err)
	}
	if <-r.Ended(); !r.Result().Stopped {
		t.Errorf("its result is %s", r.Result())
	}
}
