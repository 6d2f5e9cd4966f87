package lab

import (
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// Environment variables by which a process learns that it was started as a part of a lab. They are
// removed from the environment of everything that runs inside a host.
const (
	envPrefix = "KEEPMESH_LAB_"
	envInit   = envPrefix + "INIT"
	envUserns = envPrefix + "USERNS"
	envSender = envPrefix + "SENDER"
)

// CloudVariable lists the addresses at which a host's daemons may contact a cloud API. Loopback is
// always included. It is set in every host, so that no daemon in a lab contacts a real cloud,
// whatever its configuration says.
const CloudVariable = "KEEPMESH_CLOUD_ONLY"

// labCloudNetworks are loopback and the lab networks, where tests run their mock clouds. A host has no
// route to any other network.
const labCloudNetworks = "127.0.0.1,10.0.0.0/8"

// Main must be the first call of every command that uses a lab, or of TestMain, because a lab
// re-executes the program with the same arguments. In an ordinary process it returns at once. In a
// host's init or a probe sender it never returns. In a process started by ReexecRootless it first
// finishes setting up the user namespace.
func Main() {
	if spec, ok := os.LookupEnv(envInit); ok {
		os.Unsetenv(envInit)
		os.Exit(hostInit(spec))
	}
	if spec, ok := os.LookupEnv(envSender); ok {
		os.Exit(senderMain(spec))
	}
	if _, ok := os.LookupEnv(envUserns); ok {
		os.Unsetenv(envUserns)
		rootless = true
		if settleUserNamespace() != nil {
			os.Exit(1) // ReexecRootless reports it
		}
	}
}

// Now is the lab's clock: the time since an arbitrary origin by
// CLOCK_MONOTONIC. It is comparable between all processes of the machine.
func Now() time.Duration {
	var ts unix.Timespec
	// CLOCK_MONOTONIC always exists, so the call cannot fail.
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &ts)
	return time.Duration(ts.Nano())
}

// hostInit is the main function of a host's first process, and returns its exit code. The host ends
// when it returns.
func hostInit(spec string) int {
	var cfg initConfig
	if err := json.Unmarshal([]byte(spec), &cfg); err != nil {
		fmt.Fprintln(os.Stderr, "lab host: reading the start parameters:", err)
		return 2
	}
	control := lineOf(controlFD)
	if err := script.Attempt(cfg.settle); err != nil {
		_ = transmit(control, response{Err: err.Error()})
		return 1
	}
	_ = transmit(control, response{}) // when the lab is gone, serve ends
	a := agent{lines: map[int]*net.UnixConn{}}
	a.serve(control)
	return 0
}

// hostEnviron returns the environment for processes inside a host. It is this process's environment
// without the lab's variables and proxies, in the C locale, and with the system directories in PATH even
// for an unprivileged user. The assignments in extra replace inherited ones.
func hostEnviron(extra []string) []string {
	var env []string
	path := "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
	for _, kv := range slices.DeleteFunc(os.Environ(), isProxyVariable) { // a host cannot reach this machine's proxy
		switch {
		case strings.HasPrefix(kv, envPrefix), strings.HasPrefix(kv, "LC_"), strings.HasPrefix(kv, "LANG"):
		case strings.HasPrefix(kv, CloudVariable+"="), strings.HasPrefix(kv, "GORACE="):
		case strings.HasPrefix(kv, "PATH="):
			path = kv[len("PATH="):] + ":" + path
		default:
			env = append(env, kv)
		}
	}
	env = append(env, "PATH="+path, "LC_ALL=C", CloudVariable+"="+labCloudNetworks)
	for _, assignment := range extra {
		// No variable is set twice, since a program may use the first value.
		name, _, _ := strings.Cut(assignment, "=")
		env = slices.DeleteFunc(env, func(kv string) bool { return strings.HasPrefix(kv, name+"=") })
		env = append(env, assignment)
	}
	return env
}

func isProxyVariable(assignment string) bool {
	name, _, _ := strings.Cut(assignment, "=")
	return strings.HasSuffix(strings.ToLower(name), "_proxy")
}

// initConfig is the configuration that a lab passes to a host's init.
type initConfig struct {
	Name    string
	Disk    string   // backs the private directories, and survives a power loss
	Private []string // absolute paths of directories that the host gets its own copy of
	Sysctls []sysctl
}

type sysctl struct{ Key, Value string }

// underlay is where a host sees the machine's originals of its private directories.
const underlay = "/run/.lab"

// basePrivate are the directories that are private to every host, besides /run.
var basePrivate = []string{"/etc", "/var/lib"}

// privateDirs exist in every host, start empty, and never show the machine's contents.
var privateDirs = []string{"/etc/keepalived", "/etc/keepmesh", "/var/lib/keepmesh"}

// settle sets up this process's new namespaces as a host.
func (cfg *initConfig) settle() {
	script.Checkf(unix.Sethostname([]byte(cfg.Name)), "setting host name")
	cfg.mount()
	for _, s := range cfg.Sysctls {
		path := "/proc/sys/" + strings.ReplaceAll(s.Key, ".", "/")
		err := os.WriteFile(path, []byte(s.Value), 0)
		// A kernel booted without IPv6 has none of its settings.
		if !(errors.Is(err, os.ErrNotExist) && strings.HasPrefix(s.Key, "net.ipv6.")) {
			script.Checkf(err, "setting %s", s.Key)
		}
	}
	lo, err := netlink.LinkByName("lo")
	script.Checkf(err, "finding lo")
	script.Checkf(netlink.LinkSetUp(lo), "setting lo up")
}

// mount gives the host its own /proc, an empty /run and copies of the private directories.
func (cfg *initConfig) mount() {
	script.Checkf(unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""), "making mounts private")
	// Held open, because the mounts below may cover the path.
	disk, err := os.Open(cfg.Disk)
	script.Checkf(err, "opening the host's disk directory")
	defer disk.Close()
	diskPath := fmt.Sprintf("/proc/self/fd/%d", disk.Fd())

	script.Checkf(unix.Mount("run", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=0755"), "mounting /run")
	for _, dir := range slices.Concat(basePrivate, cfg.Private) {
		script.Checkf(script.Attempt(func() { shadow(diskPath, dir) }), "giving the host its own %s", dir)
	}
	for _, dir := range privateDirs {
		script.Checkf(os.MkdirAll(dir, 0o755), "making %s", dir)
	}
	script.Check(os.WriteFile("/etc/hostname.lab", []byte(cfg.Name+"\n"), 0o644))
	script.Check(os.Rename("/etc/hostname.lab", "/etc/hostname"))
	err = unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	script.Checkf(err, "mounting /proc (in a container this needs an unmasked /proc)")
}

// shadow bind-mounts the machine's dir below underlay, and a directory of the host's disk over dir.
// In that directory, every entry that the host has not replaced is a symbolic link to the
// machine's.
func shadow(disk, dir string) {
	below, own := filepath.Join(underlay, dir), filepath.Join(disk, "private", dir)
	script.Check(os.MkdirAll(below, 0o755))
	// Recursive, since a user namespace is not allowed to reveal what a mount covers.
	script.Checkf(unix.Mount(dir, below, "", unix.MS_BIND|unix.MS_REC, ""), "binding the machine's version")
	script.Check(os.MkdirAll(own, 0o755))
	for _, e := range script.Must(os.ReadDir(below)) {
		// The host must not use the machine's syslog.
		if name := filepath.Join(dir, e.Name()); name == "/dev/log" || slices.Contains(privateDirs, name) {
			continue
		}
		if err := os.Symlink(filepath.Join(below, e.Name()), filepath.Join(own, e.Name())); !errors.Is(err, os.ErrExist) {
			script.Check(err)
		}
	}
	if dir == "/tmp" {
		script.Check(os.Chmod(own, 0o1777))
	}
	script.Check(unix.Mount(own, dir, "", unix.MS_BIND, ""))
}
