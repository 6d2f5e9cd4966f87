package guardian

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/settings"
)

func TestRespawnBacksOffAsKeepalived(t *testing.T) {
	c := &child{}
	var got []time.Duration
	for range 9 {
		got = append(got, c.nextDelay(time.Second))
	}
	for n, seconds := range []float64{0, 1, 2, 4, 8, 16, 32, 60, 60} {
		if got[n].Seconds() != seconds {
			t.Errorf("delay %d is %s, want %v s", n, got[n], seconds)
		}
	}
	if d := c.nextDelay(time.Minute); d != 0 {
		t.Errorf("after a run of a minute: %s, want 0", d)
	}
}

func TestPIDFileIsHeldByItsLock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "d.pid")
	// A stale file with the pid of a running process, as private pid namespaces leave behind.
	if err := os.WriteFile(path, []byte("1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	p, err := lockPIDFile(path, false, isAlone)
	if err != nil {
		t.Fatalf("a stale file keeps the daemon from starting: %v", err)
	}
	if b, _ := os.ReadFile(path); len(b) != 0 {
		t.Errorf("before readiness the file says %q", b)
	}
	if err := p.write(4711); err != nil {
		t.Fatal(err)
	}
	_, err = lockPIDFile(path, false, isAlone)
	if !errors.Is(err, ErrRunning) || !strings.Contains(err.Error(), "4711") {
		t.Errorf("second daemon: %v", err)
	}
	p.release()
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("after release: %v", err)
	}
}

// A child that ignores the stop request is killed after its timeout, and not before the other child
// was told to stop.
func TestChildThatDoesNotExitIsKilled(t *testing.T) {
	program := filepath.Join(t.TempDir(), "deaf")
	if err := os.WriteFile(program, []byte("#!/bin/sh\nexec sleep 1000\n"), 0o755); err != nil {
		t.Fatal(err)
	}
	g := &Guardian{log: slog.New(slog.DiscardHandler), messages: make(chan fromChild, 16), version: &Version{ChildWait: 20 * time.Millisecond}}
	g.opt.Purge = func(*settings.VRRP) (int, error) { return 0, nil }
	g.opt.Silence = func(*settings.VRRP, func()) error { return nil }
	null, err := os.Open(os.DevNull)
	if err != nil {
		t.Fatal(err)
	}
	defer null.Close()
	g.vrrp = &child{role: "vrrp", program: program, events: null, log: g.log, out: g.messages}
	g.control = &child{role: "cluster", program: program, events: null, log: g.log, out: g.messages}
	pids := []int{}
	for _, c := range []*child{g.vrrp, g.control} {
		if err := c.start(nil); err != nil {
			t.Fatal(err)
		}
		pids = append(pids, c.pid())
	}
	g.stop()
	for _, pid := range pids {
		if err := syscall.Kill(pid, 0); !errors.Is(err, syscall.ESRCH) {
			t.Errorf("process %d is still there: %v", pid, err)
		}
	}
}

// A stream of reload requests does not keep the daemon from stopping.
func TestStopComesBeforeReloads(t *testing.T) {
	g := &Guardian{log: slog.New(slog.DiscardHandler), messages: make(chan fromChild, 16), version: &Version{}}
	g.opt.Load = func(*Version) (*Version, error) {
		t.Error("a reload began")
		return nil, errors.New("no text")
	}
	g.vrrp, g.control = &child{role: "vrrp"}, &child{role: "cluster"}
	signals := make(chan os.Signal, 16)
	for range cap(signals) {
		signals <- syscall.SIGHUP
	}
	told, tell := context.WithCancel(t.Context())
	tell()
	if err := g.loop(told, signals); err != nil {
		t.Error(err)
	}
}

func TestRoleOfAProcess(t *testing.T) {
	for env, want := range map[string]string{"vrrp": "vrrp", "cluster": "cluster", "other": "", "": ""} {
		t.Setenv(roleVariable, env)
		if got := Role(); got != want {
			t.Errorf("got the role %q for %q, want %q", got, env, want)
		}
	}
}
