package guardian

import (
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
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
func lockPIDFile(path string, restarted bool) (*pidFile, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE|unix.O_CLOEXEC, 0o644)
	if err != nil {
		return nil, fmt.Errorf("opening the pid file: %w; choose another place with -p or --run-dir", err)
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		var b [32]byte
		n, _ := f.ReadAt(b[:], 0)
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, fmt.Errorf("%s is held by pid %s: %w; stop it, or give this one other files (-p, -r, -c, --run-dir)",
				path, strings.TrimSpace(string(b[:n])), ErrRunning)
		}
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

// write stores the pid, which readers take as a sign of readiness.
func (p *pidFile) write(pid int) error {
	_, err := p.f.WriteAt([]byte(strconv.Itoa(pid)+"\n"), 0)
	return err
}

func (p *pidFile) release() {
	_ = os.Remove(p.f.Name())
	p.f.Close()
}
