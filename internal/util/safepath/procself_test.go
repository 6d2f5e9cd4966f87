package safepath

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// In a user namespace with its own root directory, /dev/stdout leads through such a link.
func TestOnlyProcSelfIsTrustedWithAnyOwner(t *testing.T) {
	const otherUser = 54321
	lookalike := filepath.Join(t.TempDir(), "self")
	if err := os.Symlink("/", lookalike); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]bool{"/proc/self": true, "/proc/self/cwd": false, lookalike: false} {
		link, err := unix.Open(path, unix.O_PATH|unix.O_NOFOLLOW, 0)
		if err != nil {
			t.Fatal(err)
		}
		if got := isTrustedLink(link, filepath.Base(path), otherUser, otherUser); got != want {
			t.Errorf("%s of another user is trusted: %t", path, got)
		}
		unix.Close(link)
	}
}
