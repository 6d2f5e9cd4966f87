package launch

import (
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

const printRunDir = "KEEPMESH_TEST_RUN_DIR"

// TestMain lets a child in another network namespace print its run directory.
func TestMain(m *testing.M) {
	if os.Getenv(printRunDir) != "" {
		_, _ = os.Stdout.WriteString(DefaultRunDir())
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// Daemons that share /run must not collide, even if they cannot inspect process 1.
func TestEachNetworkNamespaceHasItsRunDirectory(t *testing.T) {
	cmd := exec.Command("/proc/self/exe")
	cmd.Env = append(os.Environ(), printRunDir+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	out, err := cmd.Output()
	if err != nil {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatalf("needs root: %v", err)
		}
		t.Skipf("needs root: %v", err)
	}
	if dir := string(out); dir == DefaultRunDir() || !strings.HasPrefix(dir, "/run/keepmesh/ns-") {
		t.Errorf("%s there, %s here", dir, DefaultRunDir())
	}
}

func TestRunDirIgnoresTheUmask(t *testing.T) {
	parent := t.TempDir() + "/keepmesh"
	defer syscall.Umask(syscall.Umask(0o077))
	if err := MakeRunDir(parent + "/ns-1"); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{parent, parent + "/ns-1"} {
		if info, err := os.Stat(dir); err != nil || info.Mode().Perm() != 0o755 {
			t.Errorf("%s: got %v (%v), want mode 0755", dir, info, err)
		}
	}
}
