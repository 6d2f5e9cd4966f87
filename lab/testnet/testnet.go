// Package testnet gives a package's tests a network namespace in which to run keepalived as the
// reference for the expected behaviour. For whole hosts, use package lab.
package testnet

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// made counts the namespaces of this process.
var made atomic.Int32

// ForKeepalived creates a network namespace that is removed at the end of the test, and returns its
// name for `ip netns`. It has lo, and eth0 with the address 10.77.0.1/24. The test is skipped if
// keepalived or such a namespace is not available. With HA_REQUIRE=all it fails instead.
func ForKeepalived(t *testing.T) (netns string) {
	t.Helper()
	if _, err := exec.LookPath("keepalived"); err != nil {
		Missing(t, "keepalived is not installed", err)
	}
	if b, err := os.ReadFile("/proc/self/setgroups"); err == nil && string(b) == "deny\n" {
		Missing(t, "keepalived starts no script in such a user namespace", errors.New("setgroups is denied"))
	}
	netns = fmt.Sprintf("km%d-%d", os.Getpid(), made.Add(1))
	if err := ip("netns add " + netns); err != nil {
		Missing(t, "no network namespace can be made", err)
	}
	t.Cleanup(func() {
		if err := ip("netns del " + netns); err != nil {
			t.Error(err)
		}
	})
	for _, c := range []string{
		"link set lo up", "link add eth0 type veth peer name eth1", "link set eth0 up", "link set eth1 up",
		"addr add 10.77.0.1/24 dev eth0",
	} {
		IP(t, netns, c)
	}
	return netns
}

// IP runs an ip(8) command in a network namespace, and fails the test if the command fails.
func IP(t *testing.T, netns, command string) {
	t.Helper()
	if err := ip("-n " + netns + " " + command); err != nil {
		t.Fatal(err)
	}
}

func ip(command string) error {
	out, err := exec.Command("ip", strings.Fields(command)...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("ip %s: %w: %s", command, err, out)
	}
	return nil
}

// aloneVariable tells a test that Alone has started it.
const aloneVariable = "KEEPMESH_TEST_ALONE"

// Alone reruns a top-level test in a network namespace that has only loopback, and returns true
// there. The caller must return if the result is false. Tests run third-party programs this way, so
// that these cannot reach any other host, whatever their defaults are.
func Alone(t *testing.T) bool {
	t.Helper()
	if os.Getenv(aloneVariable) == t.Name() {
		lo, err := netlink.LinkByName("lo")
		if err == nil {
			err = netlink.LinkSetUp(lo)
		}
		if err != nil {
			t.Fatal("loopback: ", err)
		}
		return true
	}
	cmd := exec.Command("/proc/self/exe", "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=2m")
	cmd.Env = append(os.Environ(), aloneVariable+"="+t.Name())
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}}
	}
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState == nil {
		Missing(t, "no network namespace can be made", err)
	}
	switch {
	case err != nil:
		t.Errorf("alone in a namespace: %v\n%s", err, out)
	case strings.Contains(string(out), "--- SKIP"):
		t.Skipf("%s", out)
	default:
		t.Logf("%s", out)
	}
	return false
}

// Missing skips a test because the machine lacks something, or fails it with HA_REQUIRE=all.
func Missing(t *testing.T, what string, err error) {
	t.Helper()
	if os.Getenv("HA_REQUIRE") == "all" {
		t.Fatalf("%s: %v", what, err)
	}
	t.Skipf("%s: %v", what, err)
}

// Python runs a script with Debian's interpreter, the only one that sees Debian's modules, and
// returns its output. The script requires the given module, which a Debian package provides.
func Python(t *testing.T, module, script string, env []string, args ...string) []byte {
	t.Helper()
	const interpreter = "/usr/bin/python3"
	if out, err := exec.Command(interpreter, "-c", "import importlib.util, sys; sys.exit(importlib.util.find_spec('"+module+"') is None)").CombinedOutput(); err != nil {
		Missing(t, "install python3-"+module+" "+string(out), err)
	}
	cmd := exec.Command(interpreter, append([]string{script}, args...)...)
	// Ignore this machine's own settings.
	cmd.Env = append([]string{"PATH=/usr/bin:/bin", "HOME=" + t.TempDir(), "LC_ALL=C.UTF-8", "PYTHONDONTWRITEBYTECODE=1"}, env...)
	var said strings.Builder
	cmd.Stderr = &said
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, said.String())
	}
	return out
}

// UserName returns the name of the user that runs the test, or "" if that user has no account.
func UserName(t testing.TB) string {
	t.Helper()
	u, err := user.LookupId(strconv.Itoa(os.Getuid()))
	if err != nil {
		return ""
	}
	return u.Username
}

// RequireSysctls skips a test that sets network sysctls where they are read-only, as in a container.
func RequireSysctls(t *testing.T) {
	t.Helper()
	if err := unix.Access("/proc/sys/net/ipv4/ip_forward", unix.W_OK); errors.Is(err, unix.EROFS) {
		Missing(t, "/proc/sys is not writable", err)
	}
}
