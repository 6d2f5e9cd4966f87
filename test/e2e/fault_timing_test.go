package e2e

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// moments returns at how many points of a startup or shutdown a fault is injected.
func moments() int {
	if n, err := strconv.Atoi(os.Getenv("KEEPMESH_MOMENTS")); err == nil {
		return n
	}
	return 4
}

// short is a daemon that reports its states through notify scripts.
type short struct {
	*world
	h     *lab.Host
	start time.Duration // measured on this machine
	stop  time.Duration
}

const shortConf = `global_defs {
    script_user root
}
vrrp_sync_group G {
    group {
        VI_1
    }
    notify "/etc/keepalived/tell.sh"
}
`

func newShort(t *testing.T) *short {
	t.Helper()
	s := &short{world: newWorld(t)}
	s.h = s.host("n1", "eth0", "10.9.0.1/24")
	s.write(s.h, "/etc/keepalived/tell.sh", 0o755, "#!/bin/sh\necho $* >>/run/told\n")
	began := time.Now()
	p := s.begin()
	s.says(p, "Startup complete")
	s.start = time.Since(began)
	s.holds("10.9.0.101", "n1")
	began = time.Now()
	s.stopCleanly(p)
	s.stop = time.Since(began)
	return s
}

func (s *short) begin() *lab.Proc {
	s.t.Helper()
	s.write(s.h, "/run/told", 0o644, "")
	p, err := s.h.Keepmesh(binary, shortConf+alertInstance(1, "notify /etc/keepalived/tell.sh"), "", "-D")
	if err != nil {
		s.t.Fatal(err)
	}
	s.says(p, "starting keepmesh")
	return p
}

// stopCleanly stops the daemon and checks that it has left nothing behind.
func (s *short) stopCleanly(p *lab.Proc) {
	s.t.Helper()
	if err := p.Signal(syscall.SIGTERM); err != nil {
		s.t.Fatal(err)
	}
	s.ended(p)
}

func (s *short) ended(p *lab.Proc) {
	s.t.Helper()
	status, err := p.Wait(deadline(s.t, waitTimeout))
	if err != nil || status.Code != 0 {
		s.t.Errorf("the daemon exited with %v, %v", status, err)
	}
	if got := s.addresses(s.h); !slices.Equal(got, []string{"eth0 10.9.0.1/24"}) {
		s.t.Errorf("addresses are left: %v", got)
	}
	if out := s.shell(s.h, "ls /run/keepmesh; tc qdisc show dev eth0"); strings.Contains(out, "pid") || strings.Contains(out, "clsact") || strings.Contains(out, "holdings") {
		s.t.Errorf("left behind:\n%s", out)
	}
	told, err := s.h.ReadFile("/run/told")
	lines := strings.Split(strings.TrimSpace(string(told)), "\n")
	last := map[string]string{}
	for _, l := range lines {
		if f := strings.Fields(l); len(f) == 4 {
			last[f[1]] = f[2]
		}
	}
	if err != nil || last["VI_1"] != "STOP" || last["G"] != "STOP" {
		s.t.Errorf("the scripts received %q, %v", lines, err)
	}
}

// child returns the pid of the daemon's process with the given role, or 0.
func (s *short) child(daemon *lab.Proc, role string) int {
	tree, err := daemon.Tree()
	if err != nil || len(tree) == 0 {
		return 0 // it has exited
	}
	list, err := s.h.Processes()
	if err != nil {
		s.t.Fatal(err)
	}
	for _, p := range list {
		if p.PPID != tree[0] {
			continue // between fork and exec, a script has the command line of its parent
		}
		if b, err := s.h.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID)); err == nil && strings.HasSuffix(string(b), "\x00"+role+"\x00") {
			return p.PID
		}
	}
	return 0
}

var shocks = map[string]func(*short, *lab.Proc) bool{
	"HUP":                           func(_ *short, p *lab.Proc) bool { return p.Signal(sigHUP) == nil },
	"USR1":                          func(_ *short, p *lab.Proc) bool { return p.Signal(syscall.SIGUSR1) == nil },
	"the vrrp process is killed":    func(s *short, p *lab.Proc) bool { return s.killChild(p, "vrrp") },
	"the control process is killed": func(s *short, p *lab.Proc) bool { return s.killChild(p, "cluster") },
	"HUP to all": func(s *short, p *lab.Proc) bool {
		tree, err := p.Tree()
		if err != nil {
			return false
		}
		all, err := s.h.Processes()
		// Skip the scripts, which SIGHUP would kill.
		pids := tree[:1]
		for _, q := range all {
			if q.PPID == tree[0] {
				pids = append(pids, q.PID)
			}
		}
		return err == nil && s.h.Signal(sigHUP, pids...) == nil
	},
}

func (s *short) killChild(daemon *lab.Proc, role string) bool {
	pid := s.child(daemon, role)
	return pid != 0 && s.h.Signal(sigKILL, pid) == nil
}

func TestFaultAtAnyMomentOfStartup(t *testing.T) {
	t.Parallel()
	for name, do := range shocks {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShort(t)
			for n := range moments() {
				p := s.begin()
				at := s.start * time.Duration(n) / time.Duration(moments())
				time.Sleep(at)
				did := do(s, p)
				s.eventually(fmt.Sprintf("the address, after a fault at %s (%v)", at, did), func() bool {
					ok, err := s.h.Holds(mustAddr("10.9.0.101"))
					return err == nil && ok
				}, p.Output)
				s.inState(s.h, "VI_1", "MASTER")
				s.stopCleanly(p)
			}
		})
	}
}

func TestFaultAtAnyMomentOfShutdown(t *testing.T) {
	t.Parallel()
	more := map[string]func(*short, *lab.Proc) bool{"TERM": func(s *short, p *lab.Proc) bool { return p.Signal(syscall.SIGTERM) == nil }}
	maps.Copy(more, shocks)
	for name, do := range more {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShort(t)
			for n := range moments() {
				p := s.begin()
				s.says(p, "Startup complete")
				if n%2 == 0 {
					s.holds("10.9.0.101", "n1")
				}
				at := s.stop * time.Duration(n) / time.Duration(moments())
				s.signal(p, syscall.SIGTERM)
				time.Sleep(at)
				select {
				case <-p.Exited():
				default:
					do(s, p)
				}
				s.ended(p)
			}
		})
	}
}

func TestStopAtAnyMomentOfStartup(t *testing.T) {
	t.Parallel()
	s := newShort(t)
	for n := range 3 * moments() {
		p := s.begin()
		time.Sleep(s.start * time.Duration(n) / time.Duration(3*moments()))
		s.stopCleanly(p)
	}
}

// The other processes exit by themselves when the guardian dies, whatever they are doing.
func TestGuardianDiesAtAnyMoment(t *testing.T) {
	t.Parallel()
	for _, ending := range []bool{false, true} {
		t.Run(map[bool]string{false: "during startup", true: "during shutdown"}[ending], func(t *testing.T) {
			t.Parallel()
			s := newShort(t)
			for n := range 2 * moments() {
				p := s.begin()
				span := s.start
				if ending {
					s.says(p, "Startup complete")
					s.signal(p, syscall.SIGTERM)
					span = s.stop
				}
				at := span * time.Duration(n) / time.Duration(2*moments())
				time.Sleep(at)
				_ = p.Signal(sigKILL)
				s.eventually(fmt.Sprintf("all processes to exit, after a kill at %s", at), func() bool {
					list, err := s.h.Processes()
					return err == nil && len(list) == 0
				}, func() string { return fmt.Sprint(s.h.Processes()) + p.Output() })
				if got := s.addresses(s.h); !slices.Equal(got, []string{"eth0 10.9.0.1/24"}) {
					t.Errorf("after a kill at %s, addresses are left: %v", at, got)
				}
			}
			p := s.begin()
			s.says(p, "Startup complete") // it has cleaned up after the earlier runs
			s.stopCleanly(p)
		})
	}
}
