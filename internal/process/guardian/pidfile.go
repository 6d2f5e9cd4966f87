package guardian

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/lockowner"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// ErrRunning means that another process holds the lock on the pid file.
var ErrRunning = errors.New("another daemon is running")

// pidLockTime is how long a restart waits for the lock on the pid file. A command that checks for a
// running daemon holds it for an instant.
const pidLockTime = 2 * time.Second

// pidFile is guarded by a lock and not by its content, because with private pid namespaces a stale
// pid always names a running process.
type pidFile struct{ f *os.File }

// lockPIDFile locks the file, or returns an error that names its holder. After a restart the file
// keeps its content, since the pid is the same.
//
// Any user can lock a pid file. If the holder is not known to be a daemon, the file is used without the
// lock, unless alone finds another daemon in the run directory.
func lockPIDFile(path string, restarted bool, alone func() error) (*pidFile, error) {
	f, err := safepath.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, fmt.Errorf("opening the pid file: %w; choose another place with -p or --run-dir", err)
	}
	err = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
	isHeld := errors.Is(err, unix.EWOULDBLOCK)
	if isHeld && (lockowner.IsPrivileged(path) || alone() != nil) {
		defer f.Close()
		return nil, fmt.Errorf("%s is held by %s: %w; stop it, or give this one other files (-p, -r, -c, --run-dir)", path, processIn(f), ErrRunning)
	}
	if isHeld {
		_ = unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) // the holder may have exited
	} else if err != nil {
		f.Close()
		return nil, fmt.Errorf("locking %s: %w", path, err)
	}
	if restarted {
		return &pidFile{f}, nil
	}
	if err := f.Truncate(0); err != nil {
		f.Close()
		return nil, fmt.Errorf("emptying %s: %w", path, err)
	}
	return &pidFile{f}, nil
}

// processIn names the process of a pid file for a message, without quoting the file.
func processIn(f *os.File) string {
	var text [32]byte
	n, _ := f.ReadAt(text[:], 0) // the file is shorter than the buffer
	pid, err := strconv.Atoi(strings.TrimSpace(string(text[:n])))
	if err != nil {
		return "a process that is starting"
	}
	return fmt.Sprintf("pid %d", pid)
}

// write stores the pid, which readers take as a sign of readiness.
func (p *pidFile) write(pid int) error {
	_, err := p.f.WriteAt([]byte(strconv.Itoa(pid)+"\n"), 0)
	return err
}

func (p *pidFile) release() {
	_ = safepath.Remove(p.f.Name())
	p.f.Close()
}
