package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// With failover_speed quick, the address has at most one holder in a group with a member of a
// release without short leases, or with a keepalived. The failover time is never shorter than all
// of them support.
func TestQuickBesideAnOlderReleaseAndKeepalived(t *testing.T) {
	old := olderRelease(t, "6d93264")
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime, lab.Keepalived)
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(""), conf: func(n int, text string) string {
		if n == 3 {
			return withSecond(text, "", "")
		}
		return withSecond(text, "", "failover_speed vrrp") // so that the first one is urgent
	}})
	k := f.host("k", "eth0", "10.7.0.9/24")
	slow := f.node(3)
	p, err := slow.Keepmesh(old, slow.conf, slow.mesh)
	slow.proc = f.started(slow.Host, p, err)
	for _, m := range f.nodes {
		m.mesh = strings.Replace(m.mesh, "mesh {\n", "mesh {\n    failover_speed quick\n", 1)
	}
	f.start(f.node(1))
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	why := func(want string) {
		t.Helper()
		var last string
		f.eventually(fmt.Sprintf("the failover time of n1 to have the expected brake (%q)", want), func() bool {
			s, err := f.ask(f.node(2))
			i := found(&s)
			if err != nil || i == nil || i.Replaced == nil || i.Owner != "n1" {
				last = fmt.Sprint(err, i)
				return false
			}
			last = fmt.Sprintf("%+v", *i.Replaced)
			return i.Replaced.Why == want && (i.Replaced.WithinMS < 500) == (want == "")
		}, func() string { return last })
	}
	why("earlier")
	f.measured("the holder's only majority has the old release in it", func() {
		f.stop(f.node(2).proc)
		f.pass(3 * time.Second)
		f.still(fleetVIP, "n1")
		f.still(secondVIP, "n1")
		f.start(f.node(2))
		why("earlier")
	})
	f.measured("the last member is upgraded", func() {
		f.stop(slow.proc)
		f.start(slow)
		why("")
	})
	f.measured("a keepalived of higher priority comes and goes", func() {
		proc, err := k.Keepalived(strings.Replace(f.vrrpConf(1), "priority 250", "priority 251", 1))
		proc = f.started(k, proc, err)
		f.holds(fleetVIP, "k")
		f.stop(proc)
		f.holds(fleetVIP, "n1")
	})
	why("keepalived")
}
