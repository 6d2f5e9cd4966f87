package safepath

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"
)

// DaemonUser says whether this process knows the user that the daemon runs as. Who may own the daemon's
// files depends on that user.
type DaemonUser bool

const (
	// ThisUser is for the daemon itself.
	ThisUser DaemonUser = true
	// UnknownUser is for a command, which root may run for an unprivileged daemon.
	UnknownUser DaemonUser = false
)

// Distrusts reports whether the daemon is known to distrust the files of an owner.
func (u DaemonUser) Distrusts(owner uint32) bool { return u == ThisUser && !IsTrusted(owner) }

// PrivacyAdvice says how to close a file to other users without locking the daemon out.
func (u DaemonUser) PrivacyAdvice(path string, file fs.FileInfo) string {
	chmod := "chmod 0600 " + path
	if u == UnknownUser {
		return "run " + chmod + ", and make sure that the daemon's user owns it"
	}
	daemon, owner := os.Geteuid(), int(file.Sys().(*syscall.Stat_t).Uid)
	if daemon == 0 || daemon == owner {
		return "run " + chmod
	}
	return fmt.Sprintf("run chown %d %s and %s", daemon, path, chmod)
}
