package guardian

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/lab/otheruser"
)

func isAlone() error { return nil }

func TestLocalUserCannotClaimThePIDFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d.pid")
	if err := errors.Join(os.WriteFile(path, []byte("1\n"), 0o644), os.Chmod(path, 0o644)); err != nil {
		t.Fatal(err)
	}
	otheruser.Lock(t, path)
	// The holder might be a daemon in another pid namespace, so the run directory decides.
	if _, err := lockPIDFile(path, false, func() error { return os.ErrExist }); !errors.Is(err, ErrRunning) {
		t.Errorf("beside another daemon: %v", err)
	}
	p, err := lockPIDFile(path, false, isAlone)
	if err != nil {
		t.Fatal(err)
	}
	p.release()
}
