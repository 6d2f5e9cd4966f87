package e2e

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// incident is a fault of the holder n1 that makes n2 take over.
type incident struct {
	name string
	// injectFault injects the fault.
	injectFault func(f *fleet, m *member)
	// gone means that the other nodes cannot reach n1, so they must not show it as the holder.
	gone  bool
	cause string // the cause that status shows on the other nodes
}

var incidents = []incident{
	{"SIGTERM", func(f *fleet, m *member) { f.signal(m.proc, syscall.SIGTERM) }, false, `resigned`},
	{"power lost", func(f *fleet, m *member) { f.powerOff(m) }, true, `(no answer|no advert|its lease has expired).*n1 is unreachable`},
	{"SIGKILL to all processes", func(f *fleet, m *member) {
		f.every(m, syscall.SIGSTOP) // so that none resigns while the others die
		f.every(m, syscall.SIGKILL)
	}, true, `(no answer|no advert|its lease has expired|resigned).*n1 is unreachable`},
	{"SIGSTOP to all processes", func(f *fleet, m *member) { f.every(m, syscall.SIGSTOP) }, true, `(no answer|no advert|its lease has expired).*n1 is unreachable`},
	{"carrier lost", func(f *fleet, m *member) {
		if _, err := m.CarrierDown("eth0"); err != nil {
			f.t.Fatal(err)
		}
	}, true, `(no answer|no advert|its lease has expired).*n1 is unreachable`},
	{"port blackholed", func(f *fleet, m *member) {
		if _, err := m.Blackhole(deadline(f.t, waitTimeout), "eth0"); err != nil {
			f.t.Fatal(err)
		}
	}, true, `(no answer|no advert|its lease has expired).*n1 is unreachable`},
}

// every sends a signal to all processes of a host's daemon.
func (f *fleet) every(m *member, sig syscall.Signal) {
	f.t.Helper()
	// The guardian comes last: the others die with it.
	pids := []int{f.pid(m, pidMesh), f.pid(m, pidVRRP), f.pid(m, lab.RunDir+"/keepmesh.pid")}
	if err := m.Signal(sig, pids...); err != nil {
		f.t.Fatal(err)
	}
}

// After any fault of the holder, the other nodes report the holder as unknown until a node takes
// over. They then show the new holder and the cause within two seconds.
func TestStatusIsTrueDuringEachFault(t *testing.T) {
	t.Parallel()
	for _, x := range incidents {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{})
			f.startAll()
			x.injectFault(f, f.node(1))
			injectedAt := lab.Now()
			for lab.Now() < injectedAt+waitTimeout {
				asked := lab.Now()
				s, err := f.ask(f.node(2))
				if err != nil {
					t.Fatal(err)
				}
				i := found(&s)
				if i.Owner == "n2" {
					break
				}
				// An advert may have been in flight, and it takes one interval to miss the next.
				if x.gone && asked > injectedAt+1700*time.Millisecond && (i.Owner != "" || i.Held != "unknown") {
					t.Errorf("%s after the fault %s", asked-injectedAt, brief(&s))
				}
				time.Sleep(100 * time.Millisecond)
			}
			first := f.next(t, injectedAt, waitTimeout, "n2 takes over", func(a heard) bool { return a.Host == "n2" && a.VRID == fleetVRID && a.Priority > 0 })
			want := regexp.MustCompile(`(?s)VI_1 went to n2 .* ago: .*` + x.cause)
			for _, m := range f.nodes[1:] {
				var text, why string
				for once := true; once || lab.Now() < first.At+2*time.Second; once = false {
					if text, why = f.statusText(m); want.MatchString(text) && strings.HasPrefix(why, "n2 holds VI_1") {
						break
					}
				}
				if !want.MatchString(text) || !strings.HasPrefix(why, "n2 holds VI_1") {
					t.Errorf("two seconds after the takeover %s prints\n%s\n%s", m.Name(), text, why)
				}
			}
			if code, text := f.cli(f.node(3), "status", "--check"); code != 1 {
				t.Errorf("status --check exits with %d:\n%s", code, text)
			}
		})
	}
}

// statusText returns the output of status and of explain on a node, each joined into one line.
func (f *fleet) statusText(m *member) (text, why string) {
	f.t.Helper()
	s, err := f.ask(m)
	if err != nil {
		f.t.Fatal(err)
	}
	var a, b strings.Builder
	s.Write(&a)
	for _, i := range s.Named(fleetVIP) {
		s.Explain(&b, i)
	}
	return flat(a.String()), flat(b.String())
}

// flat undoes line wrapping.
func flat(text string) string { return strings.Join(strings.Fields(text), " ") }

// status reports a setting that exists on only one node before a failover exposes it. It reports a
// refused reload until one succeeds.
func TestStatusNamesDifferencesAndRefusals(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	// Packets that arrived before the nodes knew each other are reported for a few seconds.
	code, text := 0, ""
	f.eventually("status --check to find nothing", func() bool { code, text = f.cli(f.node(3), "status", "--check"); return code == 0 }, func() string { return text })
	first := f.node(1)
	good := edit(t, first.conf, fleetVIP+"/24", fleetVIP+"/24\n        10.7.0.101/24")
	f.reload(first.Host, first.proc, good)
	f.shows(f.node(3), `10\.7\.0\.101 of VI_1 is configured on n1 but not on n2 and n3`)
	f.reload(first.Host, first.proc, edit(t, good, "virtual_ipaddress", "virtual_ipadress"))
	f.shows(f.node(3), `n1: reload refused`)
	f.reload(first.Host, first.proc, first.conf)
	f.eventually("status to be clean again", func() bool { code, _ := f.cli(f.node(3), "status", "--check"); return code == 0 },
		func() string { _, text := f.cli(f.node(3), "status"); return text })
}

// shows waits until a node's status output matches expr.
func (f *fleet) shows(m *member, expr string) {
	f.t.Helper()
	re, text := regexp.MustCompile(expr), ""
	f.eventually("status on "+m.Name()+" to show "+expr, func() bool {
		_, text = f.cli(m, "status")
		return re.MatchString(flat(text))
	}, func() string { return text })
}

// A machine that replaces a dead one under the same name does not conflict with it, and a node with
// the wrong key reports why it cannot join.
func TestStatusAfterAReplacementAndWithAWrongKey(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	first := f.node(1)
	f.powerOff(first)
	f.holds(fleetVIP, "n2")
	if err := first.Boot(deadline(t, time.Minute)); err != nil {
		t.Fatal(err)
	}
	f.run(first.Host, "rm", "-rf", "/var/lib/keepmesh")
	f.start(first)
	f.holds(fleetVIP, "n1")
	for _, m := range f.nodes {
		s := f.cluster(m, "know three members and one holder", func(s *statusOf) bool {
			i := found(s)
			return len(s.Members) == 3 && i != nil && i.Owner == "n1" && len(i.Owners) == 0 && len(i.Peers) == 2
		})
		if text := strings.Join(s.Warnings, "\n"); strings.Contains(text, "at once") || strings.Contains(text, "different cluster keys") {
			t.Errorf("%s warns of %s", m.Name(), text)
		}
		if v := found(&s).Verified; v != nil && v.By != "" && !slices.Contains(f.names(), v.By) {
			t.Errorf("%s has the address verified by %s", m.Name(), v.By)
		}
	}
	third := f.node(3)
	f.stop(third.proc)
	f.write(third.Host, gossipKey, 0o600, strings.Replace(keyText, "q83v", "AAAA", 1))
	f.start(third)
	f.shows(third, `n3: no member of the cluster at 10\.7\.0\.1.*another cluster key`)
	f.shows(f.node(2), fmt.Sprintf(`no member of the cluster at %s`, regexp.QuoteMeta(f.meshAddr(3))))
}

// quiet lists faults that do not move the address from n1, because the mesh shows that n1 is alive.
var quiet = []struct {
	name, advert string
	injectFault  func(f *fleet) *lab.Fault
	cause        string // what status shows on every node; empty: nothing lasting
}{
	{"protocol 112 blocked", "1", func(f *fleet) *lab.Fault { return f.drop(112) }, `VI_1: n2 gets no adverts from n1`},
	{"its adverts lost", "1", func(f *fleet) *lab.Fault { return f.drop(112, lab.From("n1")...) }, `VI_1: n2 gets no adverts from n1`},
	{"30 % of adverts lost", fast, func(f *fleet) *lab.Fault {
		x, err := f.LossProtocol(deadline(f.t, waitTimeout), 112, 30)
		if err != nil {
			f.t.Fatal(err)
		}
		return x
	}, ``},
}

// If only VRRP is lost, every node still shows the holder, and reports the problem within two
// seconds after a backup's timer expires.
func TestStatusIsTrueWhileVRRPIsLost(t *testing.T) {
	for _, x := range quiet {
		t.Run(x.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: x.advert})
			f.startAll()
			fault := x.injectFault(f)
			begin := lab.Now()
			end := begin + f.down(2) + 2*time.Second
			said := map[string]bool{}
			for last := false; !last; {
				last = lab.Now() > end
				for _, m := range f.nodes {
					text, why := f.statusText(m)
					if !strings.HasPrefix(why, "n1 holds VI_1") || !strings.Contains(text, " n1 ") {
						t.Errorf("%s after the fault %s prints\n%s\n%s", lab.Now()-begin, m.Name(), text, why)
					}
					if said[m.Name()] = regexp.MustCompile(x.cause).MatchString(text); last && !said[m.Name()] {
						t.Errorf("%s still does not show the cause:\n%s", m.Name(), text)
					}
				}
				time.Sleep(100 * time.Millisecond)
			}
			f.heal(fault)
			f.still(fleetVIP, "n1")
		})
	}
}
