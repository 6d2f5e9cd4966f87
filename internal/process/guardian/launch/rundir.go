package launch

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// hostRunDir is the run directory in the host's own network namespace.
const hostRunDir = "/run/keepmesh"

// DefaultRunDir is /run/keepmesh. A daemon in another network namespace than the host's, or than
// process 1 of its container, gets its own subdirectory, so that several can share /run.
var DefaultRunDir = sync.OnceValue(func() string {
	const base = hostRunDir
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

// MakeRunDir creates a directory and its missing parents with mode 0755, whatever the umask is. Other users
// must reach the API socket and the pid files. Call it only at startup, since it changes the umask meanwhile.
func MakeRunDir(dir string) error {
	defer unix.Umask(unix.Umask(0o022))
	return safepath.MkdirAll(dir, 0o755)
}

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
