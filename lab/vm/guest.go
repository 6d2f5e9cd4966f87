package vm

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// The guest's serial ports. Its init writes the result to the second one.
const (
	outputPort = "/dev/ttyS0"
	resultPort = "/dev/ttyS1"
)

// result holds the program's exit code and the files to be kept.
type result struct {
	Code  int
	Files map[string][]byte
}

// Main must be the first call of main of the program that calls Boot. In an
// ordinary process it returns at once; as the init of a guest it never returns.
func Main() {
	if os.Getpid() != 1 || os.Args[0] != "/init" {
		return
	}
	code, keep := 125, ""
	complain(script.Attempt(func() { guestInit(&code, &keep) }))
	complain(script.Attempt(func() { report(code, keep) }))
	// qemu exits instead of rebooting (-no-reboot).
	unix.Sync()
	_ = unix.Reboot(unix.LINUX_REBOOT_CMD_RESTART)
	select {}
}

func complain(err error) {
	if err != nil {
		fmt.Fprintln(os.Stderr, "vm guest:", err)
	}
}

type mountPoint struct{ source, target, fstype, data string }

var mounts = []mountPoint{
	{"proc", "/proc", "proc", ""},
	{"sys", "/sys", "sysfs", ""},
	{"dev", "/dev", "devtmpfs", ""},
	{"devpts", "/dev/pts", "devpts", "mode=0620,ptmxmode=0666"},
	{"shm", "/dev/shm", "tmpfs", "mode=1777"},
	{"run", "/run", "tmpfs", "mode=0755"},
	{"cgroup", "/sys/fs/cgroup", "cgroup2", ""},
	{"bpf", "/sys/fs/bpf", "bpf", ""},
}

// guestInit prepares the guest and runs the job. It sets the job's exit code and the directory to
// keep.
func guestInit(code *int, keep *string) {
	for _, m := range mounts {
		script.Check(os.MkdirAll(m.target, 0o755))
		script.Checkf(unix.Mount(m.source, m.target, m.fstype, unix.MS_NOSUID, m.data), "mounting %s", m.target)
	}
	for name, target := range map[string]string{"fd": "/proc/self/fd", "stdin": "fd/0", "stdout": "fd/1", "stderr": "fd/2"} {
		if err := os.Symlink(target, filepath.Join("/dev", name)); !errors.Is(err, fs.ErrExist) {
			script.Check(err)
		}
	}
	out := openPort(outputPort)
	for fd := 1; fd <= 2; fd++ {
		script.Check(unix.Dup3(int(out.Fd()), fd, 0))
	}
	script.Check(unix.Sethostname([]byte("vm")))
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netlink.LinkSetUp(lo)
	}
	script.Checkf(err, "setting lo up")
	var j job
	script.Checkf(json.Unmarshal(script.Must(os.ReadFile(jobFile)), &j), "reading the job")
	*keep = j.Keep
	*code = runJob(j, out)
}

// openPort opens a serial port in raw mode.
func openPort(name string) *os.File {
	fd, err := unix.Open(name, unix.O_RDWR|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
	script.Checkf(err, "opening %s", name)
	t, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err == nil {
		t.Oflag &^= unix.OPOST
		t.Lflag &^= unix.ECHO | unix.ICANON | unix.ISIG
		err = unix.IoctlSetTermios(fd, unix.TCSETS, t)
	}
	script.Checkf(err, "setting up %s", name)
	return os.NewFile(uintptr(fd), name)
}

// runJob runs the job, and reaps the guest's orphans in the meantime.
func runJob(j job, out *os.File) int {
	null := script.Must(os.OpenFile(os.DevNull, os.O_RDWR, 0))
	pid, err := syscall.ForkExec(j.Argv[0], j.Argv, &syscall.ProcAttr{
		Dir: j.Dir, Env: j.Env, Files: []uintptr{null.Fd(), out.Fd(), out.Fd()},
		Sys: &syscall.SysProcAttr{Setsid: true},
	})
	script.Checkf(err, "starting %s", j.Argv[0])
	for {
		var status unix.WaitStatus
		got, err := unix.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, unix.EINTR):
		case err != nil:
			script.Checkf(err, "waiting for %s", j.Argv[0])
		case got == pid && status.Signaled():
			return 128 + int(status.Signal())
		case got == pid:
			return status.ExitStatus()
		}
	}
}

// report sends the result to the machine. A guest that fails to do so counts as dead.
func report(code int, keep string) {
	r := result{code, map[string][]byte{}}
	if keep != "" {
		root := os.DirFS(keep)
		err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
			if err == nil && d.Type().IsRegular() {
				r.Files[name], err = fs.ReadFile(root, name)
			}
			return err
		})
		if !errors.Is(err, fs.ErrNotExist) {
			script.Check(err)
		}
	}
	script.Check(json.NewEncoder(openPort(resultPort)).Encode(r))
	for _, name := range []string{resultPort, outputPort} {
		_ = unix.IoctlSetInt(int(openPort(name).Fd()), unix.TCSBRK, 1) // waits until all is sent
	}
}
