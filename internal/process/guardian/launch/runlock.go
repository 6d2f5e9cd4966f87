package launch

import (
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// lockName is the file in the run directory whose lock says that a daemon runs. It has mode 0600,
// because whoever can open a file can lock it.
const lockName = "lock"

// claim locks a run directory until this process exits for any reason. A daemon that waits for its
// predecessor shares the lock with it.
type claim struct {
	dir  string
	file flock // lockName
}

func claimRunDir(dir string) (*claim, error) {
	c := &claim{dir: dir, file: -1}
	return c, c.share()
}

// share takes the shared lock. It creates the file again if a stopping daemon has just removed it.
func (c *claim) share() error {
	const maxOpens = 3 // a file system may report no link counts
	for opens := 0; ; opens++ {
		err := c.file.take(unix.LOCK_SH, 2*time.Second)
		if c.file.isLinked() || opens == maxOpens {
			return err
		}
		_ = unix.Close(int(c.file)) // at first it is not open
		file, err := safepath.Open(filepath.Join(c.dir, lockName), unix.O_RDWR|unix.O_CREAT, 0o600)
		c.file = flock(file)
		if err != nil {
			return err
		}
	}
}

// release removes the file, unless another daemon has locked it.
func (c *claim) release() {
	if c.file.take(unix.LOCK_EX, briefLockTime) == nil && c.file.isLinked() {
		_ = safepath.Remove(filepath.Join(c.dir, lockName)) // a file that is left does no harm
	}
	_ = unix.Close(int(c.file))
	c.file = -1
}

// flock is a descriptor that is only used for its lock.
type flock int

// briefLockTime outlasts the exclusive lock that Occupied holds for an instant.
const briefLockTime = 20 * time.Millisecond

// take retries for at most the time limit.
func (fd flock) take(how int, limit time.Duration) (err error) {
	for range limit / time.Millisecond {
		if err = unix.Flock(int(fd), how|unix.LOCK_NB); err != unix.EWOULDBLOCK {
			break
		}
		time.Sleep(time.Millisecond)
	}
	return err
}

// isLinked reports whether the descriptor is open, and its file still has a name.
func (fd flock) isLinked() bool {
	var st unix.Stat_t
	return unix.Fstat(int(fd), &st) == nil && st.Nlink > 0
}

// isHeldByOthers tries to make a shared lock exclusive. If that fails, the shared lock is gone too; see flock(2).
func (fd flock) isHeldByOthers() bool {
	return errors.Is(fd.take(unix.LOCK_EX, briefLockTime), unix.EWOULDBLOCK)
}

// alone fails if another daemon uses the directory. This one would mistake its addresses for
// leftovers.
func (c *claim) alone() error {
	isUsed := c.file.isHeldByOthers()
	_ = c.share() // claimRunDir has returned any lasting error
	if isUsed {
		return fmt.Errorf("%s is the run directory of another daemon; give this one its own --run-dir if it serves other addresses", c.dir)
	}
	return nil
}

// Occupied reports whether a running daemon uses a run directory.
func Occupied(dir string) bool { return isLocked(filepath.Join(dir, lockName)) }

func isLocked(path string) bool {
	fd, err := unix.Open(path, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB) == unix.EWOULDBLOCK
}

// hasAPI reports whether a daemon listens on the API socket of a run directory.
func hasAPI(dir string) bool {
	conn, err := net.DialTimeout("unix", filepath.Join(dir, client.SocketName), time.Second)
	if err == nil {
		conn.Close()
	}
	return err == nil
}
