// Package privileges limits what the vrrp process can do. That process parses packets from the LAN
// and starts no programs, so it keeps only the capabilities that the gate or a reload can need, and
// sets no_new_privs.
package privileges

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Set is a set of capabilities, with bit N for capability N.
type Set uint64

// vrrp are the capabilities that the vrrp process always keeps.
const vrrp Set = 1<<unix.CAP_NET_ADMIN | // addresses, routes, interfaces, nftables, sysctls
	1<<unix.CAP_NET_RAW | // adverts, ARP and neighbour discovery
	1<<unix.CAP_NET_BIND_SERVICE | // probe_listen or advert_transport below port 1024
	1<<unix.CAP_BPF | 1<<unix.CAP_PERFMON | // loading the gate
	1<<unix.CAP_SYS_ADMIN | // opening a gate by its ID, which tcx requires
	1<<unix.CAP_SYS_NICE | // real-time scheduling
	1<<unix.CAP_SYS_RESOURCE | // raising RLIMIT_RTTIME and RLIMIT_MEMLOCK
	1<<unix.CAP_IPC_LOCK // locking memory

// ForVRRP returns the capabilities for a vrrp process with this run directory and log file. It
// includes CAP_DAC_OVERRIDE only if the process may have to open another user's files, as when
// logrotate recreates the log.
func ForVRRP(runDir, logFile string) Set {
	if logFile != "" || !owned(runDir) {
		return vrrp | 1<<unix.CAP_DAC_OVERRIDE
	}
	return vrrp
}

// owned reports whether this user owns dir and everything in it, and can reach it without a
// capability.
func owned(dir string) bool {
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil || !filepath.IsAbs(dir) || !allows(dir, 0o700, 0) {
		return false
	}
	entries, err := os.ReadDir(dir)
	if err != nil {
		return false
	}
	for _, e := range entries {
		if e.Type().IsRegular() && !allows(filepath.Join(dir, e.Name()), 0o600, 0) {
			return false
		}
	}
	for dir != "/" {
		if dir = filepath.Dir(dir); !allows(dir, 0o100, 0o011) {
			return false
		}
	}
	return true
}

// allows reports whether a file has the bits of asOwner if it is this user's, and otherwise those of
// asOther, where 0 allows nothing. A file that has just been removed is no obstacle.
func allows(name string, asOwner, asOther uint32) bool {
	var st unix.Stat_t
	if err := unix.Stat(name, &st); err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	if int(st.Uid) == os.Geteuid() {
		return st.Mode&asOwner == asOwner
	}
	return asOther != 0 && st.Mode&asOther == asOther
}

// Drop permanently removes all capabilities but keep from every thread, and sets no_new_privs. In a
// binary with cgo, Go cannot reach all threads, so Drop changes one and re-executes the program
// from it. The program must then call Drop again, which returns.
func Drop(keep Set) error {
	err := drop(keep, syscall.AllThreadsSyscall6)
	if !errors.Is(err, syscall.ENOTSUP) {
		return err
	}
	if os.Getenv(droppedVariable) != "" {
		return nil
	}
	runtime.LockOSThread()
	if err := drop(keep, syscall.RawSyscall6); err != nil {
		return err
	}
	return unix.Exec("/proc/self/exe", os.Args, append(os.Environ(), droppedVariable+"=1"))
}

// droppedVariable tells the re-executed program that it has inherited the reduced privileges.
const droppedVariable = "KEEPMESH_PRIVILEGES_DROPPED"

// capabilities are the arguments of capget(2) and capset(2). They are global because the compiler
// does not keep a pointer valid across a system call that is made through a function value.
var capabilities struct {
	header unix.CapUserHeader
	data   [2]unix.CapUserData
}

func drop(keep Set, call func(trap, a1, a2, a3, a4, a5, a6 uintptr) (r1, r2 uintptr, err syscall.Errno)) error {
	if _, _, errno := call(unix.SYS_PRCTL, unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0, 0); errno != 0 {
		return fmt.Errorf("setting no_new_privs: %w", errno)
	}
	c := &capabilities
	c.header.Version = unix.LINUX_CAPABILITY_VERSION_3
	if err := unix.Capget(&c.header, &c.data[0]); err != nil {
		return fmt.Errorf("reading the capabilities: %w", err)
	}
	// The bounding set is left alone. Under no_new_privs an execve cannot add to the permitted set,
	// and each capability would cost another round through all threads at startup.
	for n := range c.data {
		d, mask := &c.data[n], uint32(keep>>(32*n))
		d.Effective, d.Permitted, d.Inheritable = d.Effective&mask, d.Permitted&mask, d.Inheritable&mask
	}
	if _, _, errno := call(unix.SYS_CAPSET, uintptr(unsafe.Pointer(&c.header)), uintptr(unsafe.Pointer(&c.data)), 0, 0, 0, 0); errno != 0 {
		return fmt.Errorf("dropping capabilities: %w", errno)
	}
	return nil
}
