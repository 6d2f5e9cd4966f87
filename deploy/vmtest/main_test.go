package vmtest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// bootVariable marks the process that becomes systemd.
const bootVariable = "KEEPMESH_TEST_SYSTEMD"

func TestMain(m *testing.M) {
	lab.Main()
	if os.Getenv(bootVariable) != "" {
		fmt.Fprintln(os.Stderr, becomeSystemd())
		os.Exit(1)
	}
	if os.Getenv("KEEPMESH_VM") == "" {
		fmt.Println("no test runs here: these need a virtual machine: make test-release RELEASE_PARTS=guests")
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// The directories of the administrator's units and of packaged units.
const (
	unitDir    = "/etc/systemd/system"
	packageDir = "/usr/lib/systemd/system"
)

// skeleton has minimal versions of the standard units that these tests need. The real ones need
// devices, disks and logins, which the guest lacks.
var skeleton = map[string]string{
	"sysinit.target":        "[Unit]\nDefaultDependencies=no\nWants=systemd-journald.socket systemd-journald.service\nAfter=systemd-journald.socket\n",
	"basic.target":          "[Unit]\nRequires=sysinit.target\nAfter=sysinit.target\n",
	"network-online.target": "[Unit]\n",
	"shutdown.target":       "[Unit]\nDefaultDependencies=no\n",
	"test.target":           "[Unit]\nRequires=basic.target\nAfter=basic.target\n",
}

// becomeSystemd runs as the first process of new namespaces.
func becomeSystemd() error {
	// The same file system cannot be mounted twice at one mount point.
	if err := unix.Unmount("/sys", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("unmounting the guest's /sys: %w", err)
	}
	for _, m := range []struct{ source, target, fstype string }{
		{"proc", "/proc", "proc"}, {"run", "/run", "tmpfs"},
		{"sys", "/sys", "sysfs"}, // of its own network namespace
		{"cgroup", "/sys/fs/cgroup", "cgroup2"},
	} {
		if err := unix.Mount(m.source, m.target, m.fstype, 0, ""); err != nil {
			return fmt.Errorf("mounting %s: %w", m.target, err)
		}
	}
	env := []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "container=test", "SYSTEMD_UNIT_PATH=" + unitDir + ":/etc/systemd/system.attached:" + packageDir}
	return unix.Exec("/lib/systemd/systemd", []string{"systemd", "--unit=test.target", "--show-status=no", "--log-target=null"}, env)
}

// host is a system under systemd.
type host struct {
	t     *testing.T
	pid   string // of systemd
	group string // its control group, as the guest sees it
}

// exited reports whether systemd is a zombie or gone.
func (h *host) exited() bool {
	stat, err := os.ReadFile("/proc/" + h.pid + "/stat")
	return err != nil || strings.Contains(string(stat), ") Z ")
}

// write creates a file, which is executable if it starts with #!.
func write(t *testing.T, path, text string) {
	t.Helper()
	mode := os.FileMode(0o644)
	if strings.HasPrefix(text, "#!") {
		mode = 0o755
	}
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(text), mode)); err != nil {
		t.Fatal(err)
	}
}

// copyTo copies a file into a directory of the system.
func copyTo(t *testing.T, dir, file string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	write(t, filepath.Join(dir, filepath.Base(file)), string(text))
}

// boot starts systemd in the network namespace of a lab host, or of the guest if network is nil.
func boot(t *testing.T, network *lab.Host) *host {
	t.Helper()
	for name, text := range skeleton {
		write(t, filepath.Join(unitDir, name), text)
	}
	write(t, "/etc/machine-id", strings.Repeat("1", 32)+"\n")

	write(t, "/sys/fs/cgroup/cgroup.subtree_control", "+memory +pids")
	box, err := os.MkdirTemp("/sys/fs/cgroup", "box")
	if err != nil {
		t.Fatal(err)
	}
	group, err := os.Open(box)
	if err != nil {
		t.Fatal(err)
	}
	defer group.Close()
	argv := []string{"/proc/self/exe"}
	if network != nil {
		pid, err := network.PID()
		if err != nil {
			t.Fatal(err)
		}
		self, err := os.Executable()
		if err != nil {
			t.Fatal(err)
		}
		argv = []string{"nsenter", fmt.Sprintf("--net=/proc/%d/ns/net", pid), "--", self}
	}
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), bootVariable+"=1")
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
		Unshareflags: syscall.CLONE_NEWCGROUP,
		UseCgroupFD:  true, CgroupFD: int(group.Fd()),
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
	})
	h := &host{t: t, pid: fmt.Sprint(cmd.Process.Pid), group: box}
	h.eventually("systemd is up", func() (bool, string) {
		out, err := h.try("systemctl", "is-active", "test.target")
		return err == nil, out
	})
	return h
}

// try runs a command in the system.
func (h *host) try(argv ...string) (string, error) {
	out, err := exec.Command("nsenter", append([]string{"-t", h.pid, "-m", "-p", "-i", "-u", "-n", "--"}, argv...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (h *host) run(argv ...string) string {
	h.t.Helper()
	out, err := h.try(argv...)
	if err != nil {
		h.t.Fatalf("%v: %v: %s", argv, err, out)
	}
	return out
}

const waitTimeout = 2 * time.Minute // the guest is emulated

func (h *host) eventually(what string, ok func() (bool, string)) {
	h.t.Helper()
	last := ""
	for end := time.Now().Add(waitTimeout); time.Now().Before(end); time.Sleep(100 * time.Millisecond) {
		if h.exited() {
			h.t.Fatalf("systemd exited while waiting for: %s", what)
		}
		var done bool
		if done, last = ok(); done {
			return
		}
	}
	journal, _ := h.try("journalctl", "--no-pager", "-n", "60", "-o", "cat")
	h.t.Fatalf("timed out waiting for: %s; last seen: %s\n%s", what, last, journal)
}

// property returns a property of a unit.
func (h *host) property(unit, name string) string {
	h.t.Helper()
	return h.run("systemctl", "show", "-P", name, unit)
}

func (h *host) becomes(unit, name, want string) {
	h.t.Helper()
	h.eventually(unit+" has "+name+"="+want, func() (bool, string) {
		got := h.property(unit, name)
		return got == want, got
	})
}
