package node

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// DefaultRunDir is /run/keepmesh. A daemon in another network namespace than the host's, or than
// process 1 of its container, gets its own subdirectory, so that several can share /run.
var DefaultRunDir = sync.OnceValue(func() string {
	const base = "/run/keepmesh"
	self, err := os.Readlink("/proc/self/ns/net")
	if err != nil {
		return base
	}
	own := filepath.Join(base, "ns-"+strings.Trim(strings.TrimPrefix(self, "net:"), "[]"))
	switch first, err := os.Readlink("/proc/1/ns/net"); {
	case err == nil && self == first, err != nil && isHosts():
		return base
	case err == nil:
		return own
	case os.Getenv("RUNTIME_DIRECTORY") == base && sharesNetworkWithInit():
		return base // the systemd unit in a container, without CAP_SYS_PTRACE
	case os.Geteuid() == 0:
		return own
	}
	// An ordinary user in a container cannot inspect process 1, although the daemon can.
	if _, err := os.Stat(own); err != nil {
		return base
	}
	return own
})

// isHosts reports whether this is the initial network namespace. Only that one has the global
// sysctls (net_core_table in net/core/sysctl_net_core.c), while every namespace has somaxconn. Its
// inode number and cookie differ between kernels, so they cannot identify it.
func isHosts() bool {
	_, all := os.Stat("/proc/sys/net/core/netdev_max_backlog")
	_, each := os.Stat("/proc/sys/net/core/somaxconn")
	return all == nil || each != nil
}

// sharesNetworkWithInit compares network namespaces without the right to inspect process 1. Each
// namespace has its own files in /proc/PID/net, with their own inode numbers.
func sharesNetworkWithInit() bool {
	var first, self unix.Stat_t
	return unix.Stat("/proc/1/net/dev", &first) == nil && unix.Stat("/proc/self/net/dev", &self) == nil && first.Ino == self.Ino
}

// claim locks a run directory until this process exits for any reason. A daemon that waits for its
// predecessor shares the lock with it.
type claim struct {
	dir string
	fd  int
}

func claimRunDir(dir string) (claim, error) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return claim{dir, -1}, err
	}
	c := claim{dir, fd}
	return c, c.lock(unix.LOCK_SH, 2*time.Second)
}

// lock retries for a time, because Occupied holds an exclusive lock for an instant.
func (c claim) lock(how int, limit time.Duration) (err error) {
	for range limit / time.Millisecond {
		if err = unix.Flock(c.fd, how|unix.LOCK_NB); err != unix.EWOULDBLOCK {
			break
		}
		time.Sleep(time.Millisecond)
	}
	return err
}

// alone fails if another daemon uses the directory. This one would mistake its addresses for
// leftovers.
func (c claim) alone() error {
	if errors.Is(c.lock(unix.LOCK_EX, 20*time.Millisecond), unix.EWOULDBLOCK) {
		return fmt.Errorf("%s is the run directory of another daemon; give this one its own --run-dir", c.dir)
	}
	_ = c.lock(unix.LOCK_SH, time.Second) // downgrade the exclusive lock
	return nil
}

// Occupied reports whether a running daemon uses a run directory. A release before capability 2
// only locks its pid file.
func Occupied(dir string) bool {
	for _, name := range []string{dir, filepath.Join(dir, "keepmesh.pid")} {
		fd, err := unix.Open(name, unix.O_RDONLY|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		err = unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB)
		unix.Close(fd)
		if err == unix.EWOULDBLOCK {
			return true
		}
	}
	return false
}

func startAfter(file, pid string) error {
	if pid == "" {
		return os.RemoveAll(file) // succeeds if the file is missing
	}
	born := alive(pid)
	if born == "" {
		return fmt.Errorf("process %s is not running", pid)
	}
	return os.WriteFile(file, []byte(pid+" "+born+"\n"), 0o644)
}
