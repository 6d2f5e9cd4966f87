package launch

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/otheruser"
)

// leftRunDir returns a run directory as a killed daemon leaves it.
func leftRunDir(t *testing.T) (dir, pidFile string) {
	t.Helper()
	dir = t.TempDir()
	pidFile = filepath.Join(dir, "keepmesh.pid")
	if err := errors.Join(os.WriteFile(pidFile, nil, 0o644), os.Chmod(pidFile, 0o644), os.Chmod(dir, 0o755)); err != nil {
		t.Fatal(err)
	}
	return dir, pidFile
}

// startIn claims a run directory until the test ends, and returns why a daemon could not start there.
func startIn(t *testing.T, dir string) error {
	t.Helper()
	return claimed(t, dir).alone()
}

func claimed(t *testing.T, dir string) *claim {
	t.Helper()
	c, err := claimRunDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		unix.Close(int(c.file))
	})
	return c
}

func TestLocalUserCannotClaimTheRunDirectory(t *testing.T) {
	dir, pidFile := leftRunDir(t)
	otheruser.Lock(t, dir)
	otheruser.Lock(t, pidFile)
	if Occupied(dir) {
		t.Error("the user's locks prevent a purge")
	}
	if err := startIn(t, dir); err != nil {
		t.Fatal(err)
	}
	if info, err := os.Stat(filepath.Join(dir, lockName)); err != nil || info.Mode() != 0o600 {
		t.Errorf("others can open the lock: %v, %v", info, err)
	}
	if !Occupied(dir) || startIn(t, dir) == nil {
		t.Error("the running daemon is not detected")
	}
}

func TestOnlyTheLastDaemonRemovesTheLock(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, lockName)
	first, second := claimed(t, dir), claimed(t, dir)
	first.release()
	if !isLocked(file) {
		t.Fatal("the second daemon has lost its lock")
	}

	third := claimed(t, dir)
	third.file.isHeldByOthers() // drops its lock for a moment
	second.release()
	if err := third.share(); err != nil || !isLocked(file) {
		t.Fatalf("the third daemon has locked a removed file: %v", err)
	}

	third.release()
	if _, err := os.Stat(file); err == nil {
		t.Error("the file is left behind")
	}
}
