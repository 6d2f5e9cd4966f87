package netif

import (
	"errors"
	"os"
	"strings"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"
)

// GateRefused is the error for a process that lacks the permission for a gate that the kernel
// supports.
type GateRefused struct{ Cause, Cure string }

// Error returns the cause followed by the remedy.
func (r *GateRefused) Error() string { return r.Cause + "; " + r.Cure }

// rights are the properties of a process that decide whether it may load BPF programs.
type rights struct {
	namespaced  bool   // in a user namespace of its own, where no capability counts
	capable     bool   // has CAP_BPF or CAP_SYS_ADMIN
	filtered    bool   // has a seccomp filter
	selinuxType string // such as container_t; empty without SELinux
}

// refusedFor explains an error of bpf(2). The library's own message blames RLIMIT_MEMLOCK, which
// does not apply since Linux 5.11.
func refusedFor(err error, r rights) error {
	// The verifier rejects a program with EACCES too, but gives its reasons.
	verdict, isVerified := errors.AsType[*ebpf.VerifierError](err)
	isDenied := errors.Is(err, unix.EACCES) && (!isVerified || len(verdict.Log) == 0)
	switch {
	case isDenied && r.selinuxType != "":
		return &GateRefused{
			"SELinux denies BPF to the type " + r.selinuxType,
			"run a container with --security-opt label=disable, install the binary as /usr/bin/keepmesh, or allow the denials that `ausearch -m avc` shows",
		}
	case !errors.Is(err, unix.EPERM):
		return err
	case r.namespaced:
		return errors.New("a process in a user namespace cannot load BPF programs")
	case !r.capable:
		return &GateRefused{"this process has no CAP_BPF", "grant it to the container with --cap-add BPF --cap-add SYS_ADMIN, or to the service"}
	case r.filtered:
		return &GateRefused{"the seccomp profile denies bpf() despite CAP_BPF", "use podman 5.2 or Docker 23.0 or later, or pass --security-opt seccomp=unconfined"}
	}
	return err
}

// ownRights returns the rights of this process.
func ownRights() (r rights) {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	_ = unix.Capget(&hdr, &data[0]) // on failure, no capability is set
	has := func(bit uint) bool { return data[bit/32].Effective&(1<<(bit%32)) != 0 }
	r.capable = has(unix.CAP_BPF) || has(unix.CAP_SYS_ADMIN)
	// The initial user namespace has the identity mapping (user_namespaces(7)).
	users, err := os.ReadFile("/proc/self/uid_map")
	r.namespaced = err == nil && strings.Join(strings.Fields(string(users)), " ") != "0 0 4294967295"
	status, _ := os.ReadFile("/proc/self/status")
	r.filtered = strings.Contains(string(status), "\nSeccomp:\t2\n")
	label, _ := os.ReadFile("/proc/self/attr/current") // user:role:type:level
	if parts := strings.Split(string(label), ":"); len(parts) > 3 && strings.HasSuffix(parts[2], "_t") {
		r.selinuxType = parts[2]
	}
	return r
}
