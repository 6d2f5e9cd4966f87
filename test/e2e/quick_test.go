package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// With failover_speed quick, a silent holder is replaced when its lease expires, not after three
// missed adverts. Restarting both backups at once, or a brief loss of the mesh, moves nothing.
func TestQuickHolderIsReplacedWhenItsLeaseEnds(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	f := newFleet(t, fleetOptions{apart: true, mesh: func(n int, text string) string {
		return underQuorum("")(n, strings.Replace(text, "mesh {\n", "mesh {\n    failover_speed quick\n", 1))
	}})
	f.startAll()
	short := func() {
		f.cluster(f.node(1), "have a short failover time", func(s *statusOf) bool {
			i := found(s)
			return i != nil && i.Replaced != nil && i.Replaced.WithinMS < 500
		})
	}
	short()
	r := f.measured("both backups restart at once, then the mesh is down", func() {
		for _, m := range f.nodes[1:] {
			f.stop(m.proc)
		}
		for _, m := range f.nodes[1:] {
			f.start(m)
		}
		f.joined()
		short()
		var away []*lab.Fault
		for _, m := range f.nodes {
			x, err := m.Blackhole(deadline(t, waitTimeout), "eth1")
			if err != nil {
				t.Fatal(err)
			}
			away = append(away, x)
		}
		f.pass(time.Second)
		for _, x := range away {
			f.undo(x)
		}
	})
	f.neverUnheld(r, "the address moved")
	short()
	f.pass(3 * time.Second) // earlier, longer leases have ended
	pid, since := f.pid(f.node(1), pidVRRP), len(f.history(f.node(2)))
	f.measured("the holder stalls", func() {
		f.freeze(f.node(1), pid)
		f.holds(fleetVIP, "n1", "n2") // in the kernel, where n1 is silent
	})
	f.tookOver(f.node(2), since, fleetName, leaseRule)
	f.pass(4 * time.Second)
	thawed := lab.Now()
	f.thaw(f.node(1), pid)
	f.holds(fleetVIP, "n2")
	if f.holds(fleetVIP, "n1"); lab.Now()-thawed < 4*time.Second {
		t.Errorf("n1 takes the address back %v after its stall", lab.Now()-thawed)
	}
}

// The reasons that a node gives for a takeover from a dead n1. If the timer expires before the lease, the
// reason is queryRule if n1's last advert arrived on the peer link, and timerRule if it arrived on the LAN.
const (
	leaseRule = "n1 stopped responding, and its lease has expired"
	queryRule = "no answer from the holder"
	timerRule = "no advert from 10.7.0.1 for"
)

// tookOver checks that one of the rules made m the master of an instance, skipping m's first events.
// It returns that rule.
func (f *fleet) tookOver(m *member, skip int, instance string, rules ...string) string {
	f.t.Helper()
	var events []string
	at := -1
	f.eventually(m.Name()+" to report its takeover of "+instance, func() bool {
		events = f.history(m)
		events = events[min(skip, len(events)):]
		at = slices.IndexFunc(events, func(e string) bool {
			return strings.Contains(e, " "+instance+" ") && strings.Contains(e, "-> MASTER")
		})
		return at >= 0
	}, func() string { return strings.Join(events, "\n") })
	for _, rule := range rules {
		if strings.Contains(events[at], rule) {
			return rule
		}
	}
	f.t.Fatalf("%s took over %s by another rule than %q:\n%s", m.Name(), instance, rules, strings.Join(events, "\n"))
	return ""
}

// The name and address of a second instance.
const secondName, secondVIP = "VI_second", "10.7.0.101"

// withSecond adds the second instance to a configuration, and one line to each instance.
func withSecond(text, first, second string) string {
	instance := text[strings.Index(text, "vrrp_instance"):]
	other := strings.NewReplacer(fleetName, secondName, fleetVIP, secondVIP, "virtual_router_id ", "virtual_router_id 1").Replace(instance)
	return strings.Replace(text, "state BACKUP", "state BACKUP\n    "+first, 1) + strings.Replace(other, "state BACKUP", "state BACKUP\n    "+second, 1)
}

// Each instance of a holder has its own failover_speed, which is that of its slowest node. The heir
// need not be a voter.
func TestInstancesOfAHolderHaveTheirOwnSpeeds(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	const quick = "failover_speed quick"
	f := newFleet(t, fleetOptions{
		nodes: 4, expect: 3, conf: func(_ int, text string) string { return withSecond(text, quick, quick) },
		mesh: func(n int, text string) string {
			if n == 2 {
				text = strings.Replace(text, "mesh {\n", "mesh {\n    role observer\n", 1)
			}
			return underQuorum("")(n, text)
		},
	})
	f.startAll()
	replaced := func(first, second string) {
		t.Helper()
		f.cluster(f.node(2), fmt.Sprintf("report %q and %q for the failover time of n1", first, second), func(s *statusOf) bool {
			for name, want := range map[string]string{fleetName: first, secondName: second} {
				i := s.Named(name)
				if len(i) != 1 || i[0].Owner != "n1" || i[0].Replaced == nil {
					return false
				}
				if x := i[0].Replaced; !strings.HasSuffix(x.Text, want) || (x.WithinMS < 500) != (want == "") {
					return false
				}
			}
			return true
		})
	}
	replaced("", "")
	last := f.node(3)
	r := f.measured("n3 gets other speeds", func() {
		f.reload(last.Host, last.proc, withSecond(f.vrrpConf(3), "", quick))
		replaced("(n3 has auto)", "")
		f.reload(last.Host, last.proc, withSecond(f.vrrpConf(3), quick, "failover_speed vrrp"))
		replaced("", "failover_speed vrrp on n3")
	})
	f.neverUnheld(r, "the address moved")
	f.pass(3 * time.Second) // earlier leases have ended
	pid, since := f.pid(f.node(1), pidVRRP), len(f.history(f.node(2)))
	f.measured("the holder stalls", func() {
		f.freeze(f.node(1), pid)
		f.holds(fleetVIP, "n1", "n2")
		f.holds(secondVIP, "n1", "n2")
		f.thaw(f.node(1), pid)
		f.holds(fleetVIP, "n2")
	})
	f.tookOver(f.node(2), since, fleetName, leaseRule)
	// If the timer of n3 or n4 ends just after the lease, that node is first and n2 preempts it.
	f.tookOver(f.node(2), since, secondName, timerRule, queryRule, "priority 200 is above")
}
