package e2e

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// The address owner has the virtual address as its only real one. It is MASTER at once, advertises
// from that address, reclaims it from a backup after a power loss, and keeps it when the daemon
// stops. The instance's other addresses are removed.
func TestOwnerAdvertisesFromItsOnlyAddress(t *testing.T) {
	t.Parallel()
	const own = "10.9.0.1"
	for _, backup := range []string{"keepmesh", "keepalived"} {
		t.Run("beside "+backup, func(t *testing.T) {
			t.Parallel()
			lab.Require(t, lab.Netns, lab.Keepalived)
			w := newWorld(t)
			a, b := w.host("n1", "eth0", own+"/24"), w.host("n2", "eth0", "10.9.0.2/24")
			if backup == "keepalived" {
				// Otherwise its kernel drops the owner's adverts while it has the address itself.
				w.run(b, "sysctl", "-w", "net.ipv4.conf.eth0.accept_local=1")
			}
			conf := func(priority int, body string) string {
				return quick("VI_1", 51, priority, body, own+"/24", pairVIP+"/24")
			}
			owner := edit(t, conf(255, "no_accept"), "state BACKUP", "state MASTER")
			start := func() *lab.Proc {
				p := w.keepmesh(a, owner)
				w.holds(pairVIP, "n1")
				w.reports(a, "VI_1", "to be MASTER from its start", func(i *status.Instance) bool { return i.State == "MASTER" })
				if x := w.from(t, 0, "n1", 51, 255); x.Src.String() != own {
					t.Errorf("the owner advertises from %s", x.Src)
				}
				return p
			}
			start()
			q := programs[backup](w, b, conf(100, ""))
			w.says(q, `(?i)backup`)
			w.run(b, "ping", "-c", "1", "-W", "2", own)
			w.still(own, "n1")

			if err := a.Kill(); err != nil {
				t.Fatal(err)
			}
			w.holds(own, "n2")
			if err := a.Boot(deadline(t, waitTimeout)); err != nil {
				t.Fatal(err)
			}
			p := start()
			w.holds(own, "n1")
			if backup == "keepmesh" {
				w.eventually("the backup to restore accept_local", func() bool {
					return w.run(b, "sysctl", "-n", "net.ipv4.conf.eth0.accept_local").Stdout == "0\n"
				}, q.Output)
			}

			w.stop(p)
			if got := w.addresses(a); !slices.Equal(got, []string{"eth0 " + own + "/24"}) {
				t.Errorf("after the stop the owner has %v", got)
			}
			w.holds(pairVIP, "n2")
		})
	}
}

// An owner in a cluster runs only its MASTER script, as under keepalived, whether or not another node has the address.
func TestOwnerInAClusterIsNotifiedOnce(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, conf: func(n int, text string) string {
		text = edit(t, text, "state BACKUP", "failover_speed quick\nnotify /etc/keepalived/note.sh root")
		if n == 1 {
			text = edit(t, text, fmt.Sprint("priority ", fleetPriority(1)), "state MASTER\npriority 255")
		}
		return text
	}})
	n1, n2 := f.node(1), f.node(2)
	for _, m := range f.nodes {
		f.write(m.Host, "/etc/keepalived/note.sh", 0o755, "#!/bin/sh\necho $3 >>/etc/notes\nsleep 0.3\n")
	}
	expectOneMaster := func(step string) {
		f.holds(fleetVIP, "n1")
		f.joined()
		f.pass(3 * time.Second)
		notes := f.text(n1.Host, "/etc/notes", "MASTER")
		if notes != "MASTER\n" {
			t.Errorf("%s: got the notifications %q, want only MASTER", step, notes)
		}
	}
	f.startAll()
	expectOneMaster("first start")
	f.stop(n1.proc)
	f.holds(fleetVIP, n2.Name())
	f.write(n1.Host, "/etc/notes", 0o644, "")
	f.start(n1)
	expectOneMaster("beside a holder")
}
