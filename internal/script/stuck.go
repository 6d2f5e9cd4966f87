package script

import (
	"bytes"
	"errors"
	"os"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/backoff"
)

// killGrace is how long a process may take to die after SIGKILL. One that takes longer is
// stuck: it sleeps uninterruptibly in the kernel, usually on a hung file system.
const killGrace = 500 * time.Millisecond

var errStuck = errors.New("an earlier run timed out and cannot be killed; check for a hung file system")

// stuck counts the runs of one command that have survived SIGKILL.
type stuck struct {
	count int
	last  time.Time // when the newest one was found
}

// backsOff reports whether the command must not be started now. The pause quadruples with each
// stuck run, so a hang of a year leaves 13 of them. It does not stop for good, because
// processes can stay stuck on a mount that has been replaced by a working one.
func (s stuck) backsOff() bool {
	const maxPause = time.Second << 30
	return s.count > 0 && time.Since(s.last) < backoff.Delay(time.Second, maxPause, 2*s.count)
}

// addStuck counts a run as stuck until remove is called.
func (e *Executor) addStuck(c Command, pid int) (remove func()) {
	e.log.Warn("script cannot be killed; check for a hung file system", "script", c.Line, "pid", pid)
	key := c.key()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.stuck[key] = stuck{e.stuck[key].count + 1, time.Now()}
	return func() {
		e.mu.Lock()
		defer e.mu.Unlock()
		s := e.stuck[key]
		if s.count--; s.count == 0 {
			delete(e.stuck, key)
		} else {
			e.stuck[key] = s
		}
	}
}

// watchGroup counts a killed script as stuck for as long as its children outlive it.
func (e *Executor) watchGroup(c Command, group int) {
	const scanEvery = 20 // polls; scanning /proc is expensive on a large host
	for n := 0; syscall.Kill(-group, 0) == nil; n++ {
		if n%scanEvery == 1 && !hasLiveMember(group) {
			return
		}
		if n == 1 {
			defer e.addStuck(c, group)()
		}
		select {
		case <-e.idle:
			return
		case <-time.After(killGrace):
		}
	}
}

// hasLiveMember reports whether a process group has more than zombies, which stay for good
// in a container whose first process does not reap them.
func hasLiveMember(group int) bool {
	entries, _ := os.ReadDir("/proc") // without /proc nothing counts as stuck
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		if its, err := unix.Getpgid(pid); err != nil || its != group {
			continue
		}
		if status, err := os.ReadFile("/proc/" + entry.Name() + "/status"); err == nil && !bytes.Contains(status, []byte("\nState:\tZ")) {
			return true
		}
	}
	return false
}
