package guest

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// busyPair is a holder and its backup, whose takeovers are all needless.
type busyPair struct {
	holder, backup *lab.Host
	output         func() string // of the backup
}

var becameMaster = regexp.MustCompile(`.*Entering MASTER.*`)

func (p *busyPair) takeovers() int { return len(becameMaster.FindAllString(p.output(), -1)) }

// newBusyPair starts the n-th pair of a farm.
func newBusyPair(f *farm, n int, daemon program, settings string) *busyPair {
	f.t.Helper()
	address := func(host int) string { return fmt.Sprintf("10.1.0.%d", 10*n+host) }
	launch := func(host int) (*lab.Host, *lab.Proc) {
		h := f.host(machine{name: fmt.Sprint("n", 10*n+host), gateway: "10.1.0.254", ports: []string{outside + " " + address(host) + "/24"}})
		p := daemon
		if p.name == keepmesh.name {
			p = f.member(h, address(host), address(1)+" "+address(2))
		}
		const conf = "vrrp_instance VI {\n interface eth0\n virtual_router_id %d\n priority %d\n %s\n virtual_ipaddress {\n %s/24\n }\n}\n"
		return h, f.start(p, h, fmt.Sprintf(conf, n, 200-50*host, settings, address(0)))
	}
	holder, _ := launch(1)
	backup, proc := launch(2)
	f.holder(address(0), holder, backup)
	return &busyPair{holder: holder, backup: backup, output: proc.Output}
}

// On a busy kernel, a quick pair takes over needlessly no more often than keepalived with adverts
// every 0.1 s. Both run at once, so they have the same load.
func TestBusyKernelMovesNoQuickPair(t *testing.T) {
	if os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("make soak runs this")
	}
	f := newFarm(t)
	f.host(machine{name: "gateway", ports: []string{outside + " 10.1.0.254/24"}})
	ours := newBusyPair(f, 1, keepmesh, "failover_speed quick")
	theirs := newBusyPair(f, 2, keepalived, "version 3\n advert_int 0.1")
	var report string
	awaitQuick := func() {
		f.eventually("a quick failover time", func() bool {
			report = f.run(ours.backup, binary, "status", "--json", "--run-dir", lab.RunDir)
			return regexp.MustCompile(`"within_ms": ?250\b`).MatchString(report)
		}, func() string { return report })
	}
	for _, load := range []struct{ name, command string }{
		{"system calls", "echo >/dev/null"},
		{"new processes", "(:)"},
	} {
		awaitQuick()
		oursBefore, theirsBefore := ours.takeovers(), theirs.takeovers()
		f.keepBusy(ours.holder, load.command)
		got, limit := ours.takeovers()-oursBefore, theirs.takeovers()-theirsBefore
		t.Logf("%s: %d needless takeovers by keepmesh, %d by keepalived", load.name, got, limit)
		if got > limit {
			t.Errorf("%s: got %d takeovers, want at most keepalived's %d", load.name, got, limit)
		}
	}

	t.Log(strings.Join(becameMaster.FindAllString(ours.output(), -1), "\n"))

	// All hosts share the guest's kernel, so the load delays the backups and the gateway too. A kernel
	// that alone is late with its input looks like this to the others.
	awaitQuick()
	before := ours.takeovers()
	for range 5 {
		fault, err := f.DropAll(deadline(t), lab.To(ours.holder.Name())...)
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2400 * time.Millisecond)
		if err := fault.Undo(); err != nil {
			t.Fatal(err)
		}
		awaitQuick()
	}
	if got := ours.takeovers() - before; got != 0 {
		t.Errorf("a holder that reads no packets: got %d takeovers, want 0", got)
	}

	for _, p := range []*busyPair{ours, theirs} { // the counters do count
		before := p.takeovers()
		if err := p.holder.Kill(); err != nil {
			t.Fatal(err)
		}
		f.eventually("a takeover from a dead holder", func() bool { return p.takeovers() > before }, p.output)
	}
}

// keepBusy repeats a shell command in 32 processes for a minute.
func (f *farm) keepBusy(h *lab.Host, command string) {
	f.t.Helper()
	const flag = "/run/busy"
	f.write(h, flag, "")
	loop := "while [ -e " + flag + " ]; do " + command + "; done & "
	proc, err := h.Start(lab.Cmd{Argv: []string{"sh", "-c", strings.Repeat(loop, 32) + "wait"}})
	if err != nil {
		f.t.Fatal(err)
	}
	select {
	case <-proc.Exited():
		f.t.Fatalf("the load has ended early: %s", proc.Output())
	case <-time.After(time.Minute):
	}
	if err := h.Remove(flag); err != nil {
		f.t.Fatal(err)
	}
	if _, err := proc.Wait(deadline(f.t)); err != nil {
		f.t.Fatal(err)
	}
}
