package e2e

import (
	"slices"
	"testing"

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
			if r := w.run(b, "sysctl", "-n", "net.ipv4.conf.eth0.accept_local"); backup == "keepmesh" && r.Stdout != "0\n" {
				t.Errorf("accept_local of the backup is %q afterwards", r.Stdout)
			}

			w.stop(p)
			if got := w.addresses(a); !slices.Equal(got, []string{"eth0 " + own + "/24"}) {
				t.Errorf("after the stop the owner has %v", got)
			}
			w.holds(pairVIP, "n2")
		})
	}
}
