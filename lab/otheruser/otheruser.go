// Package otheruser lets a test that runs as root act as an unprivileged local user.
package otheruser

import (
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

// ID is that user's ID and group.
const ID = 54321

// Own gives a file, a directory or a link to the user, and returns its path.
func Own(t *testing.T, path string) string {
	t.Helper()
	if err := os.Lchown(path, ID, ID); err != nil {
		testnet.Missing(t, "only root can act as another user", err)
	}
	return path
}

// Link creates a symbolic link that belongs to the user, and returns its path.
func Link(t *testing.T, target, path string) string {
	t.Helper()
	if err := os.Symlink(target, path); err != nil {
		t.Fatal(err)
	}
	return Own(t, path)
}

// Lock makes a process of the user hold an exclusive flock until the test ends.
func Lock(t *testing.T, path string) {
	t.Helper()
	file, err := os.Open(path) // the user cannot enter a test's directory
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	cmd := exec.CommandContext(t.Context(), "flock", "--no-fork", "/proc/self/fd/3", "sh", "-c", "echo; exec sleep 600")
	cmd.ExtraFiles = []*os.File{file}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: ID, Gid: ID}}
	locked, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		testnet.Missing(t, "only root can act as another user", err)
	}
	t.Cleanup(func() { _ = cmd.Wait() })
	if _, err := locked.Read(make([]byte, 1)); err != nil {
		t.Fatalf("the user cannot lock %s: %v", path, err)
	}
}
