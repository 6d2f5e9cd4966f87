package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// failing returns a valid configuration that puts the instance into FAULT on one node only.
func failing(node string) string {
	return "vrrp_script chk_never {\n    script /bin/false\n    interval 1\n    fall 1\n}\n" +
		strings.Replace(pushText("", second+"/24"), "    advert_int 1\n", "    advert_int 1\n@"+node+" track_script {\n@"+node+"     chk_never\n@"+node+" }\n", 1)
}

// A failed push rolls back automatically and reports the reason. No address is down for longer than
// a failover takes.
func TestPushIsRolledBack(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	undone := func(f *fleet, limit time.Duration, act func() (int, string), say ...string) {
		t := f.t
		t.Helper()
		var p *lab.Prober
		if limit > 0 {
			p = f.prober()
		}
		code, out := act()
		t.Log(out)
		if code == 0 {
			t.Errorf("the command exits with 0")
		}
		for _, text := range say {
			if !strings.Contains(out, text) {
				t.Errorf("the command does not say %q", text)
			}
		}
		for _, m := range f.nodes {
			f.version(m, 1)
		}
		f.holds(fleetVIP, "n1")
		f.holds(second)
		if p != nil {
			f.unbroken(p, limit)
		}
	}
	push := func(f *fleet, from int, text string, args ...string) func() (int, string) {
		return func() (int, string) { return f.push(f.node(from), text, args...) }
	}
	f.step("refused by one node", func(t *testing.T, f *fleet) {
		bad := strings.Replace(pushText("", second+"/24"), "    interface eth0\n", "@^n2 interface eth0\n@n2 interface eth7\n", 1)
		undone(f, 0, push(f, 1, bad), "refused by n2", "there is no interface eth7")
	})
	f.step("bad on the canary", func(t *testing.T, f *fleet) {
		undone(f, 50*time.Millisecond, push(f, 1, failing("n3"), "--watch", "5s"), "rolled back", "VI_1 is in FAULT on n3")
	})
	f.step("bad on the holder alone", func(t *testing.T, f *fleet) {
		undone(f, 3*time.Second, push(f, 2, failing("n1"), "--watch", "5s"), "rolled back", "VI_1 is in FAULT on n1")
		f.happened(f.node(1), "ALARM .*rolled back to version 1.*VI_1 is in FAULT on n1")
	})
	f.step("nobody confirms", func(t *testing.T, f *fleet) {
		undone(f, 0, push(f, 3, pushText("", second+"/24"), "--now", "--confirm", "4s"), "keepmesh config confirm", "it was not confirmed within 4 s")
	})
	f.step("aborted, and a concurrent push is refused", func(t *testing.T, f *fleet) {
		undone(f, 0, func() (int, string) {
			type result struct {
				code int
				out  string
			}
			first := make(chan result, 1)
			go func() {
				code, out := f.push(f.node(3), pushText("", second+"/24"), "--watch", "1m")
				first <- result{code, out}
			}()
			f.version(f.node(3), 5)
			if code, out := f.cli(f.node(1), "config", "push", "--yes", "/etc/keepalived/keepalived.conf"); code == 0 || !strings.Contains(out, "is pushing version 5 from n3 since") {
				t.Errorf("a second push exits with %d: %s", code, out)
			}
			if code, out := f.cli(f.node(2), "config", "abort"); code != 0 {
				t.Errorf("abort exits with %d: %s", code, out)
			}
			r := <-first
			return r.code, r.out
		}, "rolled back: aborted by")
	})
	f.step("somebody confirms", func(t *testing.T, f *fleet) {
		done := make(chan int, 1)
		go func() {
			code, out := f.push(f.node(3), pushText("", second+"/24"), "--now", "--confirm", "1m")
			t.Log(out)
			done <- code
		}()
		f.eventually("to be asked for a confirmation", func() bool {
			_, out := f.cli(f.node(1), "config", "pending", "--json")
			return strings.Contains(out, `"confirming"`)
		}, func() string { return "" })
		if code, out := f.cli(f.node(1), "config", "confirm"); code != 0 {
			t.Errorf("confirm exits with %d: %s", code, out)
		}
		if code := <-done; code != 0 {
			t.Errorf("the push exits with %d", code)
		}
		f.holds(second, "n1")
	})
}

// A node whose daemon is killed during a trial rolls back at its own deadline, without contact to
// any other node.
func TestPushIsRolledBackByTheNodeAlone(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, apart: true})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	// The push continues after the command is interrupted.
	f.pushAndInterrupt(f.node(2), pushText("", second+"/24"), "--now", "--confirm", "10m")
	f.holds(second, "n1")
	for _, m := range f.nodes {
		f.version(m, 2)
	}
	// No node can extend the deadline from here on.
	since := lab.Now()
	mesh := f.cutMesh()
	holder := f.node(1)
	f.signal(holder.proc, sigKILL)
	<-holder.proc.Exited()
	f.eventually("its processes to exit", func() bool {
		list, err := holder.Processes()
		return err == nil && len(list) == 0
	}, func() string { return fmt.Sprint(holder.Processes()) })
	f.start(holder)
	f.holds(fleetVIP, "n1")
	f.eventually("all nodes to roll back", func() bool {
		for _, m := range f.nodes {
			if s, err := f.ask(m); err != nil || s.Config.Version != 1 {
				return false
			}
		}
		return true
	}, func() string { return "" })
	f.holds(second)
	t.Logf("all had rolled back %s after the mesh was cut", lab.Now()-since)
	// The leader has lost contact with the nodes, and makes the rollback final.
	f.heal(mesh...)
	f.joined()
	f.eventually("the push to be over", func() bool {
		_, out := f.cli(f.node(3), "config", "history")
		return strings.Contains(out, "undone")
	}, func() string { _, out := f.cli(f.node(3), "config", "history"); return out })
	for _, m := range f.nodes {
		f.version(m, 1)
	}
}
