package lab

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

const maxIfName = 15

// bootTimeout bounds the start of a host's init, in addition to the context.
const bootTimeout = 20 * time.Second

// Iface is one network interface of a host, cabled to a switch.
type Iface struct {
	Name   string         // "eth0"
	Addr   netip.Prefix   // first address; may be the zero value for none
	More   []netip.Prefix // further addresses
	Switch string         // default: the lab's first switch
}

// HostOptions configures a new host.
type HostOptions struct {
	Interfaces []Iface
	Sysctls    map[string]string // "net.ipv4.ip_forward": "1", set before the interfaces exist
	Private    []string          // more private directories, such as "/usr/local/bin", or "/dev" for a /dev/log
	PrivateTmp bool              // a private /tmp, which hides files that the test creates there later
	Gateway    netip.Addr        // default route, if valid
}

var hostName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9-]{0,11}$`)

func (o *HostOptions) validate(l *Lab, name string) error {
	if !hostName.MatchString(name) || name == "sw" {
		return errors.New("the name must be 1 to 12 letters, digits or dashes, and not sw")
	}
	for i := range o.Interfaces {
		f := &o.Interfaces[i]
		f.Switch = cmp.Or(f.Switch, l.switches[0])
		if !slices.Contains(l.switches, f.Switch) {
			return fmt.Errorf("interface %s: the lab has no switch %q", f.Name, f.Switch)
		}
		if f.Name == "" || len(f.Name) > maxIfName {
			return fmt.Errorf("interface name %q must have 1 to %d bytes", f.Name, maxIfName)
		}
	}
	taken := append([]string{"/run", "/proc"}, basePrivate...)
	if o.PrivateTmp {
		o.Private = append([]string{"/tmp"}, o.Private...)
	}
	for _, dir := range o.Private {
		if filepath.Clean(dir) != dir || !filepath.IsAbs(dir) || dir == "/" {
			return fmt.Errorf("%q cannot be a private directory", dir)
		}
		for _, other := range taken {
			if within(dir, other) || within(other, dir) {
				return fmt.Errorf("the private directory %s overlaps with %s, which is always private", dir, other)
			}
		}
		taken = append(taken, dir)
	}
	return nil
}

// Host is a machine of the lab. It is off after Kill until Boot.
type Host struct {
	lab     *Lab
	name    string
	index   int // 1 and up, part of the MAC addresses; 0 is the switch
	opts    HostOptions
	sysctls []sysctl
	disk    string

	mu  sync.Mutex
	run *incarnation // nil while the host is off
}

// incarnation is a host from one boot to the next power loss.
type incarnation struct {
	init *os.Process
	conn *net.UnixConn
	gone chan struct{} // closed when the init was reaped

	using sync.RWMutex    // held for reading while nl is used
	nl    *netlink.Handle // nil before open and after close
}

func newHost(l *Lab, name string, opts HostOptions, index int) *Host {
	h := &Host{lab: l, name: name, index: index, opts: opts, disk: filepath.Join(l.dir, name)}
	h.sysctls = []sysctl{
		// Duplicate address detection would delay each IPv6 address by a second.
		{"net.ipv6.conf.all.accept_dad", "0"},
		{"net.ipv6.conf.default.accept_dad", "0"},
		{"net.ipv6.conf.default.accept_ra", "0"},
		{"net.ipv6.conf.default.router_solicitations", "0"},
		// A new namespace copies its IPv4 settings from the machine, where systemd and Docker change them.
		{"net.ipv4.ip_forward", "0"},
	}
	for _, name := range []string{"forwarding", "rp_filter", "promote_secondaries", "arp_ignore", "arp_announce", "arp_filter", "proxy_arp"} {
		for _, scope := range []string{"all", "default", "lo"} {
			h.sysctls = append(h.sysctls, sysctl{"net.ipv4.conf." + scope + "." + name, "0"})
		}
	}
	for _, k := range slices.Sorted(maps.Keys(opts.Sysctls)) {
		h.sysctls = append(h.sysctls, sysctl{k, opts.Sysctls[k]})
	}
	return h
}

// within reports whether a clean path is dir or inside it.
func within(name, dir string) bool { return name == dir || strings.HasPrefix(name, dir+"/") }

// Name returns the host's name, which uname(2) also reports inside it.
func (h *Host) Name() string { return h.name }

// Alive reports whether the host is powered on.
func (h *Host) Alive() bool {
	_, err := h.running()
	return err == nil
}

// running returns the host's current incarnation.
func (h *Host) running() (*incarnation, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.run == nil {
		return nil, fmt.Errorf("host %s is off", h.name)
	}
	select {
	case <-h.run.gone:
		return nil, fmt.Errorf("host %s is off", h.name)
	default:
		return h.run, nil
	}
}

// Boot starts a host that is off. Its processes, addresses and /run are gone, and the files in its
// other private directories are as the power loss left them.
func (h *Host) Boot(ctx context.Context) error {
	if err := h.boot(ctx); err != nil {
		return err
	}
	err := script.Attempt(func() {
		for i, f := range h.opts.Interfaces {
			script.Checkf(script.Attempt(func() { h.plug(i, f) }), "host %s: interface %s", h.name, f.Name)
		}
		if h.opts.Gateway.IsValid() {
			script.Must(h.Run(ctx, "ip", "route", "add", "default", "via", h.opts.Gateway.String()))
		}
	})
	if err != nil {
		h.halt()
	}
	return err
}

// boot starts the init and waits until it is ready.
func (h *Host) boot(ctx context.Context) error {
	if h.Alive() {
		return fmt.Errorf("host %s is already on", h.name)
	}
	if err := os.MkdirAll(h.disk, 0o755); err != nil {
		return fmt.Errorf("host %s: %w", h.name, err)
	}
	var run *incarnation
	err := script.Attempt(func() { run = h.spawnInit() })
	if err != nil {
		return fmt.Errorf("host %s: starting its init: %w", h.name, err)
	}
	h.mu.Lock()
	h.run = run
	h.mu.Unlock()
	if err := h.open(ctx, run); err != nil {
		h.halt()
		return fmt.Errorf("host %s: %w", h.name, err)
	}
	h.lab.log.Debug("host started", "host", h.name, "pid", run.init.Pid)
	return nil
}

func (h *Host) spawnInit() *incarnation {
	spec := script.Must(json.Marshal(initConfig{Name: h.name, Disk: h.disk, Private: h.opts.Private, Sysctls: h.sysctls}))
	log := script.Must(os.OpenFile(filepath.Join(h.lab.dir, h.name+".init.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o644))
	defer log.Close()
	conn, theirs := newLine()
	defer theirs.Close()
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = append([]string{"lab-host-" + h.name}, os.Args[1:]...) // the same arguments lead to Main
	cmd.Env = append(hostEnviron(nil), envInit+"="+string(spec))
	cmd.Stdout, cmd.Stderr = log, log
	cmd.ExtraFiles = []*os.File{theirs}
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: unix.CLONE_NEWPID | unix.CLONE_NEWNS | unix.CLONE_NEWNET | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC,
		Pdeathsig:  unix.SIGKILL,
		Setsid:     true,
	}
	started, gone := make(chan error), make(chan struct{})
	go func() {
		// The kernel sends the parent-death signal when the thread that forked ends, not when the
		// process does.
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		started <- cmd.Start()
		_ = cmd.Wait() // the exit status does not matter
		close(gone)
	}()
	if err := <-started; err != nil {
		conn.Close()
		script.Check(err)
	}
	return &incarnation{init: cmd.Process, conn: conn, gone: gone}
}

// open waits until the init is ready, and opens the lab's netlink handle for the host.
func (h *Host) open(ctx context.Context, r *incarnation) error {
	ctx, cancel := context.WithTimeout(ctx, bootTimeout)
	defer cancel()
	defer context.AfterFunc(ctx, func() { _ = r.conn.SetReadDeadline(time.Unix(1, 0)) })()
	var ready response
	_, err := receive(r.conn, &ready)
	switch {
	case ctx.Err() != nil:
		return fmt.Errorf("its init did not respond; does the program call lab.Main first? %w", ctx.Err())
	case err != nil:
		return errors.New("its init exited immediately; does the program call lab.Main first?")
	case ready.Err != "":
		return errors.New(ready.Err)
	}
	r.using.Lock()
	defer r.using.Unlock()
	if r.nl, err = inNamespace(h, func() (*netlink.Handle, error) { return netlink.NewHandle(unix.NETLINK_ROUTE) }); err != nil {
		return fmt.Errorf("opening netlink in its namespace: %w", err)
	}
	return nil
}

// Kill simulates a power loss. It freezes the processes, so that none reacts to the loss of a link. Then
// it drops the links, so that no peer sees a socket close, and kills the processes.
func (h *Host) Kill() error {
	if _, err := h.running(); err != nil {
		return err
	}
	errs := []error{h.freezeAll()}
	for i := range h.opts.Interfaces {
		errs = append(errs, h.setPort(i, false))
	}
	h.halt()
	h.lab.log.Debug("host killed", "host", h.name)
	return errors.Join(errs...)
}

// halt kills the init, and with it all processes. It also removes the ports, which the kernel would
// otherwise do asynchronously.
func (h *Host) halt() {
	h.mu.Lock()
	run := h.run
	h.run = nil
	h.mu.Unlock()
	if run == nil {
		return
	}
	_ = run.init.Kill() // it may be dead already
	<-run.gone
	run.conn.Close()
	run.using.Lock()
	defer run.using.Unlock()
	if run.nl != nil { // an open handle would keep the dead host's network namespace alive
		run.nl.Close()
		run.nl = nil
	}
	h.unplug()
}

// use calls part with the host's netlink handle, which stays valid until part returns.
func (h *Host) use(part func(nl *netlink.Handle)) error {
	run, err := h.running()
	if err != nil {
		return err
	}
	run.using.RLock()
	defer run.using.RUnlock()
	if run.nl == nil {
		return fmt.Errorf("host %s went down", h.name)
	}
	return script.Attempt(func() { part(run.nl) })
}

// PID returns the pid of the host's init as this process sees it.
func (h *Host) PID() (int, error) {
	run, err := h.running()
	if err != nil {
		return 0, err
	}
	return run.init.Pid, nil
}

// NetNS returns the path of the host's network namespace.
func (h *Host) NetNS() (string, error) {
	pid, err := h.PID()
	return "/proc/" + strconv.Itoa(pid) + "/ns/net", err
}
