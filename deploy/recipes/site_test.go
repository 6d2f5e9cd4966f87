package recipes

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// packageVariable names the deb that the hosts find in root's home directory.
const packageVariable = "KEEPMESH_PACKAGE"

// timeout limits each command and each wait.
const timeout = 90 * time.Second

func TestMain(m *testing.M) {
	lab.Main()
	if os.Getenv(packageVariable) == "" {
		fmt.Println("no test runs here: these need root and a package: make recipes")
		return
	}
	m.Run()
}

// site is a network of hosts that run systemd.
type site struct {
	*lab.Lab
	t     *testing.T
	hosts map[string]*host
	nodes []string // the hosts that the prompt all# stands for

	accepted string // the plans that the reader has agreed to

	canReboot     bool // hosts that are added keep their files
	hasKeepalived bool // hosts that are added have keepalived's unit and configuration directory
}

// host is one machine of a site.
type host struct {
	network *lab.Host
	systemd *exec.Cmd
	disk    string // the directory of its files
}

func newSite(t *testing.T, switches ...string) *site {
	t.Helper()
	l, err := lab.New(t.Context(), lab.Options{Name: "recipe", Switches: switches})
	if err != nil {
		t.Fatal(err)
	}
	s := &site{Lab: l, t: t, hosts: map[string]*host{}}
	t.Cleanup(func() { s.must(l.Close()) })
	return s
}

// threeNodes returns a site with PREFIX1 to PREFIX3 and a client.
func threeNodes(t *testing.T, prefix string) *site {
	t.Helper()
	return newSite(t).withNodes(prefix, 3)
}

// withNodes adds PREFIX1 at 10.0.0.11 and the nodes after it, and a client.
func (s *site) withNodes(prefix string, count int) *site {
	s.t.Helper()
	for n := 1; n <= count; n++ {
		s.addNode(fmt.Sprint(prefix, n), onLAN(fmt.Sprintf("10.0.0.1%d/24", n)))
	}
	s.add("client", onLAN("10.0.0.200/24"))
	return s
}

func onLAN(address string) lab.HostOptions {
	return lab.HostOptions{Interfaces: []lab.Iface{{Name: "eth0", Addr: netip.MustParsePrefix(address)}}}
}

func (s *site) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *site) addNode(name string, opts lab.HostOptions) {
	s.t.Helper()
	s.add(name, opts)
	s.nodes = append(s.nodes, name)
}

// add boots a host. If the test fails, it prints the end of the host's journal.
func (s *site) add(name string, opts lab.HostOptions) {
	s.t.Helper()
	network, err := s.Host(s.t.Context(), name, opts)
	s.must(err)
	disk := s.t.TempDir()
	if s.canReboot {
		s.must(unix.Mount("disk", disk, "tmpfs", 0, ""))
		s.t.Cleanup(func() { s.must(unix.Unmount(disk, unix.MNT_DETACH)) })
	}
	s.boot(name, network, disk)
}

// reboot shuts a host down in order, and boots it from the same files.
func (s *site) reboot(name string) {
	s.t.Helper()
	h := s.hosts[name]
	_, _ = s.try(name, "systemctl start --no-block --job-mode=replace-irreversibly exit.target") // the shutdown may end the command
	s.must(h.systemd.Wait())
	s.boot(name, h.network, h.disk)
}

func (s *site) boot(name string, network *lab.Host, disk string) {
	s.t.Helper()
	netns, err := network.NetNS()
	s.must(err)
	group, err := os.Open(s.newCgroup())
	s.must(err)
	defer group.Close()
	// The path of the namespace is resolved before boot.sh mounts a /proc of its own.
	cmd := exec.Command("nsenter", "--net="+netns, "--", "./boot.sh", disk, name, strconv.FormatBool(s.hasKeepalived))
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags:   syscall.CLONE_NEWPID | syscall.CLONE_NEWNS | syscall.CLONE_NEWIPC | syscall.CLONE_NEWUTS,
		Unshareflags: syscall.CLONE_NEWCGROUP,
		UseCgroupFD:  true, CgroupFD: int(group.Fd()),
		Pdeathsig: syscall.SIGKILL,
	}
	s.must(s.startOnOwnThread(cmd))
	s.hosts[name] = &host{network: network, systemd: cmd, disk: disk}
	s.t.Cleanup(func() {
		if s.t.Failed() {
			journal, _ := s.try(name, "journalctl --no-pager -o short-precise -n 40")
			s.t.Logf("journal of %s:\n%s", name, journal)
		}
		_ = cmd.Process.Kill() // it may have lost power already
		_ = cmd.Wait()
	})
	// Do not run a command on the host before it has switched to its own root.
	s.eventually(name+" to boot", func() (bool, string) {
		comm, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", cmd.Process.Pid))
		return string(comm) == "systemd\n", string(comm)
	})
	s.await(name, "systemctl is-active multi-user.target", "active")
}

// startOnOwnThread starts a process from a thread that lives as long as the test. The kernel sends
// Pdeathsig when that thread ends, and the lab ends other threads all the time.
func (s *site) startOnOwnThread(cmd *exec.Cmd) error {
	started, ended := make(chan error), make(chan struct{})
	s.t.Cleanup(func() { close(ended) })
	go func() {
		runtime.LockOSThread()
		started <- cmd.Start()
		<-ended
	}()
	return <-started
}

// newCgroup returns a new control group of version 2, which is removed after the test.
func (s *site) newCgroup() string {
	s.t.Helper()
	root := "/sys/fs/cgroup"
	var st unix.Statfs_t
	if s.must(unix.Statfs(root, &st)); st.Type != unix.CGROUP2_SUPER_MAGIC {
		root += "/unified"
	}
	group, err := os.MkdirTemp(root, "keepmesh-recipe")
	s.must(err)
	s.t.Cleanup(func() {
		var groups []string
		s.must(filepath.WalkDir(group, func(path string, d fs.DirEntry, err error) error {
			if err == nil && d.IsDir() {
				groups = append(groups, path)
			}
			return err
		}))
		for _, g := range slices.Backward(groups) {
			s.must(os.Remove(g))
		}
	})
	return group
}

// shell returns the command line that runs a shell command as root on a host.
func (s *site) shell(name string) []string {
	pid := strconv.Itoa(s.hosts[name].systemd.Process.Pid)
	return []string{
		"nsenter", "-t", pid, "-m", "-p", "-i", "-u", "-n", "--",
		"env", "-i", "-C", "/root", "HOME=/root", "USER=root", "LANG=C.UTF-8", "PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "sh", "-c",
	}
}

// try runs a shell command on a host, and returns both of its output streams.
func (s *site) try(name, command string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout) // also used during cleanup
	defer cancel()
	argv := append(s.shell(name), command)
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.WaitDelay = time.Second
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (s *site) run(name, command string) string {
	s.t.Helper()
	out, err := s.try(name, command)
	if err != nil {
		s.t.Fatalf("%s# %s: %v\n%s", name, command, err, out)
	}
	return out
}

// write creates a file on a host. It is executable if it starts with #!.
func (s *site) write(name, path, text string) {
	s.t.Helper()
	path = fmt.Sprintf("/proc/%d/root%s", s.hosts[name].systemd.Process.Pid, path)
	mode := os.FileMode(0o644)
	if strings.HasPrefix(text, "#!") {
		mode = 0o755
	}
	s.must(os.MkdirAll(filepath.Dir(path), 0o755))
	s.must(os.WriteFile(path, []byte(text), mode))
}

// await repeats a command until it succeeds and prints a text.
func (s *site) await(name, command, text string) {
	s.t.Helper()
	s.eventually(fmt.Sprintf("%s# %s to print %q", name, command, text), func() (bool, string) {
		out, err := s.try(name, command)
		return err == nil && strings.Contains(out, text), out
	})
}

func (s *site) eventually(what string, done func() (bool, string)) {
	s.t.Helper()
	for end := time.Now().Add(timeout); ; time.Sleep(200 * time.Millisecond) {
		ok, seen := done()
		if ok {
			return
		}
		if time.Now().After(end) {
			s.t.Fatalf("timed out waiting for %s; last seen:\n%s", what, seen)
		}
	}
}

// holds waits until the named host is the only holder of an address.
func (s *site) holds(address, name string) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), timeout)
	defer cancel()
	s.must(s.WaitHolders(ctx, netip.MustParseAddr(address), name))
}

// holderOf waits until one host other than previous holds an address, and returns its name.
func (s *site) holderOf(address, previous string) (name string) {
	s.t.Helper()
	s.eventually("a new holder of "+address, func() (bool, string) {
		names, err := s.Holders(netip.MustParseAddr(address))
		s.must(err)
		name = strings.Join(names, " ")
		return len(names) == 1 && name != previous, name
	})
	return name
}

// powerOff cuts a host's cables and then ends all of its processes.
func (s *site) powerOff(name string) {
	s.t.Helper()
	h := s.hosts[name]
	s.must(errors.Join(h.network.Kill(), h.systemd.Process.Kill()))
}

// outage runs a fault while the client probes an address, logs how long it was unreachable, and
// fails if two hosts answered at once.
func (s *site) outage(address, what string, fault func()) {
	s.t.Helper()
	prober, err := s.Probe(s.t.Context(), lab.ProbeOptions{Client: s.hosts["client"].network, VIP: netip.MustParseAddr(address)})
	s.must(err)
	fault()
	time.Sleep(500 * time.Millisecond) // the prober has to see the successor
	report, err := prober.Stop()
	s.must(err)
	s.t.Logf("%s: unreachable for %s: %v", what, report.LongestOutage.Round(time.Millisecond), report.Intervals)
	if report.DualMS > 0 {
		s.t.Errorf("%s: two holders for %d ms", what, report.DualMS)
	}
}
