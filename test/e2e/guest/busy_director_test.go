package guest

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// signalControl signals the control process of a director, once it has one.
func (c *directors) signalControl(h *lab.Host, sig syscall.Signal) {
	c.t.Helper()
	var err error
	c.eventually("a control process on "+h.Name(), func() bool {
		var processes []lab.Process
		processes, err = h.Processes()
		at := slices.IndexFunc(processes, func(p lab.Process) bool {
			line, _ := h.ReadFile(fmt.Sprintf("/proc/%d/cmdline", p.PID))
			return slices.Contains(strings.Split(string(line), "\x00"), "cluster")
		})
		return at >= 0 && h.Signal(sig, processes[at].PID) == nil
	}, func() string { return fmt.Sprint(err) })
}

// newBusyDirectors returns a pair with a complete copy, whose one processor then gets a load average of 8.
func newBusyDirectors(t *testing.T, globals string) *directors {
	t.Helper()
	const load = 8
	c := newDirectors(t, keepmesh, "keep_connections\n"+globals, directRouting, masquerading)
	c.copied(c.d1, 0)
	for range load {
		if _, err := c.client.Start(lab.Cmd{Argv: []string{"sh", "-c", "while :; do :; done"}}); err != nil {
			t.Fatal(err)
		}
	}
	return c
}

func TestBusyDirectorStops(t *testing.T) {
	soak(t)
	newBusyDirectors(t, "").losesNothing(orderlyStop)
}

// The holder dies soon after its control process has crashed, and then stalled.
func TestBusyDirectorDies(t *testing.T) {
	soak(t)
	// The manual's setting gives the control process the CPU time that it needs.
	t.Run("with checker_priority", func(t *testing.T) {
		c := newBusyDirectors(t, "checker_priority -15")
		before, meanwhile := c.crashAndStall()
		death.run(c)
		c.expectKept("before", before)
		c.expectKept("after", meanwhile)
	})
	// Without it, this slow guest may not have copied the new connections yet. It must say so.
	t.Run("starved", func(t *testing.T) {
		c := newBusyDirectors(t, "")
		before, meanwhile := c.crashAndStall()
		_, isComplete, err := c.copyState(c.d1)
		if err != nil {
			t.Fatalf("cannot get the holder's status: %v", err)
		}
		death.run(c)
		c.expectKept("before", before)
		t.Logf("the holder's last status calls the copy complete: %t", isComplete)
		if isComplete {
			c.expectKept("after", meanwhile)
		} else {
			meanwhile.finish()
		}
	})
}

// crashAndStall kills the holder's control process, freezes its successor for 4 s, and waits 5 s more. It
// returns connections from before and after the crash.
func (c *directors) crashAndStall() (before, meanwhile *traffic) {
	c.t.Helper()
	before = c.open(silent, idle)
	c.copied(c.d1, len(before.flows))
	c.signalControl(c.d1, syscall.SIGKILL)
	meanwhile = c.open(silent, idle)
	time.Sleep(2 * time.Second)
	c.signalControl(c.d1, syscall.SIGSTOP)
	time.Sleep(4 * time.Second)
	c.signalControl(c.d1, syscall.SIGCONT)
	time.Sleep(5 * time.Second)
	return before, meanwhile
}

func (c *directors) expectKept(when string, tr *traffic) {
	c.t.Helper()
	if lost, all := tr.finish(); len(lost) > 0 {
		c.t.Errorf("of %d connections from %s the crash, these are lost: %s", len(all), when, tally(lost))
	}
}
