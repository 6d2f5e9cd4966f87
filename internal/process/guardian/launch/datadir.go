package launch

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
	"github.com/keepmesh/keepmesh/internal/util/lockowner"
	"github.com/keepmesh/keepmesh/internal/util/safepath"
)

// dataDirLockTime is how long a daemon waits for one that is exiting, or for a command that tests the lock.
const dataDirLockTime = time.Second

// dataDirLocks keeps other daemons out of each data_dir that this one has used, until it exits. It locks the
// directory itself. That works on a read-only disk, and unlike a file, an open directory on a hung file
// system does not block the start of a child process. A nil pointer locks nothing.
type dataDirLocks struct {
	mu     sync.Mutex
	locked []os.FileInfo
}

func (d *dataDirLocks) has(dir string) bool {
	if d == nil {
		return false
	}
	info, err := os.Stat(dir)
	d.mu.Lock()
	defer d.mu.Unlock()
	return err == nil && slices.ContainsFunc(d.locked, func(x os.FileInfo) bool { return os.SameFile(x, info) })
}

// lock fails only if another daemon has the lock. The code that uses the directory reports other errors.
func (d *dataDirLocks) lock(dir string, limit time.Duration) error {
	if d.has(dir) {
		return nil
	}
	fd, err := safepath.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	// The limit of take is a number of sleeps, which the guardian's timer slack makes ten times as long.
	for end := time.Now().Add(limit); ; {
		err = flock(fd).take(unix.LOCK_EX, briefLockTime)
		if !errors.Is(err, unix.EWOULDBLOCK) || time.Now().After(end) {
			break
		}
	}
	if err != nil {
		_ = unix.Close(fd)
		if errors.Is(err, unix.EWOULDBLOCK) && isLockedByDaemon(dir) {
			return dataDirInUse(dir)
		}
		return nil
	}
	if info, err := os.Stat(dir); err == nil {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.locked = append(d.locked, info)
	}
	return nil
}

// isLockedByDaemon tells a daemon's lock from that of another user, who can take it if the directory is readable.
func isLockedByDaemon(dir string) bool {
	info, err := os.Stat(dir)
	isPrivate := err == nil && info.Mode()&0o044 == 0
	return isPrivate || lockowner.IsPrivileged(dir)
}

func isDataDirInUse(dir string) bool { return isLocked(dir) && isLockedByDaemon(dir) }

// IsMeshInUse reports whether a running daemon uses the data_dir of a mesh.conf.
func IsMeshInUse(meshFile string) bool { return meshFile != "" && isDataDirInUse(dataDirOf(meshFile)) }

func dataDirInUse(dir string) error {
	user := ""
	if id, isRecorded := readIdentity(dir); isRecorded {
		user = fmt.Sprintf(" by the daemon for %s with the pid file %s", id.ConfigFile, id.PIDFile)
	}
	return fmt.Errorf("data_dir %s is in use%s: %w; stop it, give this one a mesh.conf with its own data_dir, "+
		`or run it without a cluster by keepmesh keepalived --mesh ""`, dir, user, guardian.ErrRunning)
}

// claimDataDir locks the data_dir of a mesh, and records that this daemon is its member.
func (l *loader) claimDataDir(m *config.Mesh) error {
	if l.dataDirs == nil || m == nil || m.DataDir == "" {
		return nil
	}
	if m.Fault != "" { // the directory may be a guess
		return l.dataDirs.lock(m.DataDir, dataDirLockTime)
	}
	_ = safepath.MkdirAll(m.DataDir, 0o700) // the journal reports a disk that is not writable
	if err := l.dataDirs.lock(m.DataDir, dataDirLockTime); err != nil {
		return err
	}
	if member, isRecorded := readIdentity(m.DataDir); isRecorded && l.opt.standsInFor(member) {
		return nil
	}
	if err := l.opt.identity().recordIn(m.DataDir, 0o600); err != nil {
		l.log.Debug("cannot record which daemon uses data_dir", "err", err)
	}
	return nil
}

// reclaimDataDir is claimDataDir after a restart in place, which must neither fail nor wait for a disk.
func (l *loader) reclaimDataDir(m *config.Mesh) {
	go func() {
		if err := l.claimDataDir(m); err != nil {
			l.log.Error("continuing without the lock of data_dir", "err", err)
		}
	}()
}
