package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// With failover_speed quick, the address has at most one holder in a group with a keepalived, and the
// failover time is no shorter than keepalived supports.
func TestQuickBesideKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime, lab.Keepalived)
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(""), conf: func(_ int, text string) string {
		return withSecond(text, "", "failover_speed vrrp") // so that the first one is urgent
	}})
	k := f.host("k", "eth0", "10.7.0.9/24")
	for _, m := range f.nodes {
		m.mesh = strings.Replace(m.mesh, "mesh {\n", "mesh {\n    failover_speed quick\n", 1)
		f.start(m)
	}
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
	why("")
	f.measured("a keepalived of higher priority comes and goes", func() {
		proc, err := k.Keepalived(strings.Replace(f.vrrpConf(1), "priority 250", "priority 251", 1))
		proc = f.started(k, proc, err)
		f.holds(fleetVIP, "k")
		f.stop(proc)
		f.holds(fleetVIP, "n1")
	})
	why("keepalived")
}
