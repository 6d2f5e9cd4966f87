package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// LAN is the name of the switch that exists unless Options names others.
const LAN = "lan"

// maxHosts is the maximum number of hosts in a lab, limited by the ports of a bridge and the
// capacity of a machine.
const maxHosts = 200

// Options configures a new lab.
type Options struct {
	Name     string       // used in messages and the lab's directory name; default "lab"
	Switches []string     // switches, each a bridge of its own; default one, LAN
	Log      *slog.Logger // default: discarded
	// InMemory keeps the hosts' disks in /dev/shm if that has room. Hosts share the machine's disk
	// otherwise, where each fsync waits for the writes of all other hosts and programs.
	InMemory bool
}

// Lab is a set of hosts around one or more switches.
type Lab struct {
	name     string
	switches []string
	log      *slog.Logger
	dir      string
	dirLock  *os.File
	sw       *Host
	ports    atomic.Pointer[map[int]port] // by interface index in sw; replaced, never changed
	faultSeq atomic.Int64

	mu      sync.Mutex
	hosts   []*Host  // in order of creation
	closers []func() // sniffers and probers still running
	closed  bool
}

// port is one port of a switch.
type port struct {
	name, host, iface string
}

// New builds a lab with its switches and without hosts. The context bounds
// the set-up only; Close ends the lab.
func New(ctx context.Context, opts Options) (*Lab, error) {
	opts.Name = cmp.Or(opts.Name, "lab")
	if len(opts.Switches) == 0 {
		opts.Switches = []string{LAN}
	}
	opts.Log = cmp.Or(opts.Log, slog.New(slog.DiscardHandler))
	for _, s := range opts.Switches {
		if s == "" || len(bridgeName(s)) > maxIfName || strings.ContainsAny(s, "/ ") {
			return nil, fmt.Errorf("lab %s: %q is not a valid switch name; use up to %d letters or digits", opts.Name, s, maxIfName-len(bridgeName("")))
		}
	}
	if !Privileged() {
		return nil, fmt.Errorf("lab %s: no permission to create network namespaces; run as root, or under `unshare -Urmpn --mount-proc --fork`", opts.Name)
	}
	l := &Lab{name: opts.Name, switches: opts.Switches, log: opts.Log.With("lab", opts.Name)}
	l.ports.Store(&map[int]port{})
	var err error
	if l.dir, l.dirLock, err = makeLabDir(opts.parentDir(), opts.Name); err != nil {
		return nil, fmt.Errorf("lab %s: %w", opts.Name, err)
	}
	if err := l.buildSwitches(ctx); err != nil {
		return nil, errors.Join(fmt.Errorf("lab %s: building switches: %w", opts.Name, err), l.Close())
	}
	return l, nil
}

func (l *Lab) buildSwitches(ctx context.Context) error {
	sw := newHost(l, "sw", HostOptions{}, 0)
	// The switch must send nothing itself. Without IPv6 its bridges and ports send no MLD reports
	// or router solicitations.
	sw.sysctls = []sysctl{{"net.ipv6.conf.all.disable_ipv6", "1"}, {"net.ipv6.conf.default.disable_ipv6", "1"}}
	if err := sw.boot(ctx); err != nil {
		return err
	}
	l.sw = sw
	for _, s := range l.switches {
		_, err := sw.Run(ctx, "ip", "link", "add", bridgeName(s), "up", "type", "bridge",
			"stp_state", "0", "forward_delay", "0", "mcast_snooping", "0")
		if err != nil {
			return err
		}
	}
	return nil
}

func bridgeName(sw string) string { return "br-" + sw }

// Host adds a running host. Names are unique and at most 12 letters, digits or dashes.
func (l *Lab) Host(ctx context.Context, name string, opts HostOptions) (*Host, error) {
	if err := opts.validate(l, name); err != nil {
		return nil, fmt.Errorf("host %s: %w", name, err)
	}
	l.mu.Lock()
	if l.closed || len(l.hosts) == maxHosts || slices.ContainsFunc(l.hosts, func(h *Host) bool { return h.name == name }) {
		l.mu.Unlock()
		return nil, fmt.Errorf("host %s: the lab is closed, has a host of that name, or has %d hosts", name, maxHosts)
	}
	h := newHost(l, name, opts, len(l.hosts)+1)
	l.hosts = append(l.hosts, h)
	l.mu.Unlock()
	if err := h.Boot(ctx); err != nil {
		return nil, err
	}
	return h, nil
}

// Hosts lists the hosts in order of creation, without the switch.
func (l *Lab) Hosts() []*Host {
	l.mu.Lock()
	defer l.mu.Unlock()
	return slices.Clone(l.hosts)
}

// Switch returns the host that has all the bridges, for running ip, bridge, nft and tcpdump.
func (l *Lab) Switch() *Host { return l.sw }

// Dir returns the directory with the logs of the lab's processes. Close removes it.
func (l *Lab) Dir() string { return l.dir }

// Close ends everything that runs in the lab and removes its files. It fails if the race
// detector of a program in a host has reported a race. It may be called more than once.
func (l *Lab) Close() error {
	l.mu.Lock()
	if l.closed {
		l.mu.Unlock()
		return nil
	}
	l.closed = true
	closers, hosts := slices.Clone(l.closers), slices.Clone(l.hosts)
	l.mu.Unlock()
	for _, stop := range slices.Backward(closers) {
		stop()
	}
	if l.sw != nil {
		hosts = append(hosts, l.sw)
	}
	var wg sync.WaitGroup
	for _, h := range hosts {
		wg.Go(h.halt)
	}
	wg.Wait()
	races := l.races()
	err := os.RemoveAll(l.dir)
	l.dirLock.Close()
	if err != nil {
		return errors.Join(races, fmt.Errorf("lab %s: removing its directory: %w", l.name, err))
	}
	return races
}

// onEnd arranges for stop to run when the context is done, or before Close halts the hosts.
func (l *Lab) onEnd(ctx context.Context, stop func()) {
	forget := context.AfterFunc(ctx, stop)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closers = append(l.closers, func() { forget(); stop() })
}

// parentDir returns the directory in which the lab's own is created.
func (o *Options) parentDir() string {
	const memory, minFree = "/dev/shm", 2 << 30
	var fs unix.Statfs_t
	if !o.InMemory || unix.Statfs(memory, &fs) != nil || unix.Access(memory, unix.W_OK) != nil {
		return os.TempDir()
	}
	runsScripts := fs.Flags&unix.ST_NOEXEC == 0
	hasRoom := fs.Bavail*uint64(fs.Bsize) >= minFree
	if runsScripts && hasRoom {
		return memory
	}
	return os.TempDir()
}

// staleAfter protects a new directory that its lab has not locked yet.
const staleAfter = time.Minute

// makeLabDir creates a directory that stays locked for the lifetime of the lab. It also removes the
// directories of labs whose process died without closing them.
func makeLabDir(parent, name string) (string, *os.File, error) {
	const prefix = "keepmesh-lab-"
	old, _ := filepath.Glob(filepath.Join(parent, prefix+"*"))
	for _, dir := range old {
		removeIfStale(dir)
	}
	dir, err := os.MkdirTemp(parent, prefix+name+"-")
	if err != nil {
		return "", nil, fmt.Errorf("creating a directory for the lab's files: %w", err)
	}
	lock, err := os.Open(dir)
	if err == nil {
		err = syscall.Flock(int(lock.Fd()), syscall.LOCK_EX)
	}
	if err != nil {
		return "", nil, fmt.Errorf("locking the lab's directory: %w", err)
	}
	// Daemons in the hosts may drop root before they read their files.
	return dir, lock, os.Chmod(dir, 0o755)
}

// removeIfStale is best effort, because the directory may belong to another user.
func removeIfStale(dir string) {
	info, err := os.Stat(dir)
	if err != nil || time.Since(info.ModTime()) < staleAfter {
		return
	}
	f, err := os.Open(dir)
	if err != nil {
		return
	}
	defer f.Close()
	if syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB) == nil {
		_ = os.RemoveAll(dir)
	}
}
