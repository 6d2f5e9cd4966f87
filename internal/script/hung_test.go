package script

import (
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/fsguard"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// hang uses a file lease to block every open of a file, including that of execve. It sets GOMAXPROCS
// to 1, as in the daemon's control process.
func hang(t *testing.T, path string) (resume func()) {
	t.Helper()
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	before := runtime.GOMAXPROCS(1)
	resume = sync.OnceFunc(func() {
		unix.Close(fd)
		runtime.GOMAXPROCS(before)
	})
	t.Cleanup(resume)
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETLEASE, unix.F_WRLCK); err != nil {
		t.Fatal(err)
	}
	return resume
}

func processes(runs []*Run) (n int) {
	for _, r := range runs {
		r.mu.Lock()
		if r.pid != 0 {
			n++
		}
		r.mu.Unlock()
	}
	return n
}

func TestAHungProgramTimesOutAndBlocksNothingElse(t *testing.T) {
	for _, part := range []string{"script", "interpreter"} {
		t.Run(part, func(t *testing.T) {
			e := newExecutor(t, nil)
			interpreter := writeScript(t, "#!/bin/sh\n")
			path := writeScript(t, "#!"+interpreter+"\n")
			c := resolved(t, path)
			resume := hang(t, map[string]string{"script": path, "interpreter": interpreter}[part])
			runs := []*Run{e.Start(c, nil, time.Hour, nil)}
			for range 50 {
				runs = append(runs, e.Start(c, nil, 500*time.Millisecond, nil))
			}
			awaitPid(t, runs[0])
			runtime.GC()
			if r := run(t, e, "/bin/true"); !r.OK() {
				t.Errorf("another script: %v", r)
			}
			if n := processes(runs); n > 1 {
				t.Errorf("%d processes wait for one program", n)
			}
			for _, r := range runs[1:] {
				if res := await(t, r); !res.TimedOut {
					t.Fatalf("a queued run got %+v, want a timeout", res)
				}
			}
			expire(runs[0])
			if res := await(t, runs[0]); !res.TimedOut {
				t.Fatalf("the run in execve got %+v, want a timeout", res)
			}
			select {
			case <-runs[0].Started():
				t.Error("a script that was never loaded counts as started")
			default:
			}
			resume()
			r := e.Start(c, nil, waitTimeout, nil)
			if res := await(t, r); !res.OK() {
				t.Errorf("after the hang: %v", res)
			}
			<-r.Started()
		})
	}
}

func TestNotifyScriptsWaitForAShortHangAndGiveUpOnALongOne(t *testing.T) {
	e := newExecutor(t, nil)
	c := resolved(t, writeScript(t, "#!/bin/sh\n"))
	resume := hang(t, c.Path)
	first, second := e.Start(c, nil, 0, nil), e.Start(c, nil, 0, nil)
	if r := run(t, e, "/bin/true"); !r.OK() {
		t.Errorf("another script: %v", r)
	}
	resume()
	if a, b := await(t, first), await(t, second); !a.OK() || !b.OK() {
		t.Errorf("after a short hang: %v, %v", a, b)
	}

	long := e.Start(resolved(t, "/bin/sleep 1000"), nil, 0, nil)
	<-long.Started()
	expire(long)
	long.Terminate()
	if res := await(t, long); res.TimedOut {
		t.Errorf("a script that runs for longer than the start timeout: %v", res)
	}

	e = newExecutor(t, nil)
	e.startTimeout = 500 * time.Millisecond
	hang(t, c.Path)
	for _, r := range []*Run{e.Start(c, nil, 0, nil), e.Start(c, nil, 0, nil)} {
		if res := await(t, r); !errors.Is(res.Err, ErrNotStarted) {
			t.Errorf("during a long hang: %+v", res)
		}
	}
}

func TestADeferredCommandIsCheckedBeforeItRuns(t *testing.T) {
	e := newExecutor(t, nil)
	path := writeScript(t, "#!/bin/sh\nexit 7\n")
	c, defaults := Command{Line: path, Args: []string{path}}, Defaults{User: testnet.UserName(t), Secure: true}
	resume := hang(t, path)
	if _, err := c.Resolve(defaults); !errors.Is(err, fsguard.ErrHung) {
		t.Fatalf("Resolve: %v", err)
	}
	c = c.Defer(defaults)
	if res := await(t, e.Start(c, nil, 100*time.Millisecond, nil)); !res.TimedOut {
		t.Errorf("during the hang: %+v", res)
	}
	first := e.Start(c, nil, 0, nil)
	time.Sleep(resolveRetry / 2)
	resume()
	time.Sleep(resolveRetry / 10) // the first run is still waiting for its retry
	if res := await(t, e.Start(c, nil, 0, nil)); res.Code != 7 {
		t.Errorf("after the hang: %+v", res)
	}
	select {
	case <-first.Started():
	default:
		t.Error("a later run has overtaken one that waited for the file system")
	}
	if err := os.Chmod(filepath.Dir(path), 0o777); err != nil {
		t.Fatal(err)
	}
	if res := await(t, e.Start(c, nil, waitTimeout, nil)); os.Geteuid() == 0 && !strings.Contains(res.String(), "unsafe permissions") {
		t.Errorf("in a directory that anybody may write to: %+v", res)
	}
}

// On a busy host, scripts queue behind earlier ones. That is not a timeout as long as forks make
// progress.
func TestWaitingForOtherScriptsIsNoTimeout(t *testing.T) {
	e := newExecutor(t, nil)
	c := resolved(t, "/bin/true")
	const limit = time.Hour
	e.mu.Lock()
	ahead := &loading{run: &Run{timeout: limit}, since: time.Now().Add(-limit / 2)}
	e.loading[c.Path] = ahead
	e.mu.Unlock()
	r := e.Start(c, nil, limit, nil)
	givesUp := func() bool {
		expire(r)
		return r.over
	}
	if givesUp() {
		t.Error("given up although the program has stalled for less than the timeout")
	}
	e.mu.Lock()
	ahead.since = time.Now().Add(-limit)
	e.mu.Unlock()
	if !givesUp() || !errors.Is(await(t, r).Err, ErrNotStarted) {
		t.Error("still waits for a program that hangs")
	}
}

// Other architectures than amd64 start every script this way.
func TestScriptsStartWithACopyOfTheAddressSpace(t *testing.T) {
	cloneFast = func(*step, uintptr, *uintptr) (uintptr, uintptr) { return 0, uintptr(unix.EINVAL) }
	defer func() { cloneFast = cloneShared }()
	t.Run("surroundings", TestChildHasACleanEnvironment)
	t.Run("user", TestAnotherUserRunsTheScript)
	t.Run("failure", TestFailureToStartIsAResult)
	t.Run("hang", TestAHungProgramTimesOutAndBlocksNothingElse)
}
