package e2e

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/lab"
)

func withSpeed(text, speed string) string {
	return strings.Replace(text, "virtual_ipaddress", "failover_speed "+speed+"\n    virtual_ipaddress", 1)
}

// awaitBrake waits until m predicts a failover with this limit, or with none.
func (f *fleet) awaitBrake(m *member, want timing.Brake) {
	f.t.Helper()
	f.cluster(m, fmt.Sprintf("predict a failover with the brake %q", want), func(s *statusOf) bool {
		i := found(s)
		return i != nil && i.Replaced != nil && i.Replaced.Why == string(want)
	})
}

func (f *fleet) startRelease(m *member, binary string) {
	f.t.Helper()
	p, err := m.Keepmesh(binary, m.conf, m.mesh)
	m.proc = f.started(m.Host, p, err)
}

// The kernel alone would repeat its ARP requests for the voters only after retrans_time.
func TestBackupVotesRightAfterItsLinkReturns(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	f := newFleet(t, fleetOptions{mesh: underQuorum(""), conf: func(_ int, text string) string { return withSpeed(text, "quick") }})
	f.startAll()
	f.awaitBrake(f.node(1), "")
	backup := f.node(2)
	if _, err := backup.Run(t.Context(), "ip", "ntable", "change", "name", "arp_cache", "dev", "eth0", "retrans", "60000"); err != nil {
		t.Fatal(err)
	}
	repair := f.port(backup.CarrierDown("eth0"))
	f.pass(2 * time.Second)
	repair()
	f.pass(time.Second)
	since := len(f.history(backup))
	f.powerOff(f.node(1))
	f.tookOver(backup, since, fleetName, leaseRule)
}

func TestPlanWarnsOfASpeedThatDoesNotFit(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true, advert: "0.5"})
	f.startAll()
	m := f.node(1)
	pid := f.pid(m, pidVRRP)
	f.freeze(m, pid)
	f.pass(800 * time.Millisecond)
	f.thaw(m, pid)
	for speed, want := range map[string]string{
		"quick":                      "has no effect without fencing_policy quorum",
		"0.1\nfencing_policy quorum": "n1 has stalled for",
	} {
		if err := m.WriteFile("/run/next.conf", 0o600, []byte(withSpeed(m.conf, speed))); err != nil {
			t.Fatal(err)
		}
		if _, got := f.cli(m, "config", "plan", "/run/next.conf"); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Errorf("got the plan\n%s\nwant the warning %q", got, want)
		}
	}
}

// Under random faults there is never a second holder, whatever speeds and releases are mixed. n3
// runs the previous release.
func TestMixedSpeedsAndThePreviousRelease(t *testing.T) {
	limit, err := time.ParseDuration(os.Getenv("KEEPMESH_SOAK"))
	if err != nil {
		t.Skip("make soak runs this")
	}
	old := previousRelease(t)
	lab.Require(t, lab.Root, lab.RealTime)
	for _, speeds := range [][3]string{{"0.1", "0.1", ""}, {"0.1", "quick", "quick"}, {"quick", "2", "quick"}} {
		t.Run(strings.Join(speeds[:], ","), func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{mesh: underQuorum(""), conf: func(n int, text string) string {
				if speeds[n-1] == "" {
					return "global_defs {\n}\n" // it only votes, so that it does not slow the others down
				}
				return withSecond(text, "failover_speed "+speeds[n-1], "failover_speed quick")
			}})
			f.start(f.node(1))
			f.start(f.node(2))
			f.startRelease(f.node(3), old)
			f.holds(fleetVIP, "n1")
			for end := time.Now().Add(limit); time.Now().Before(end) && !t.Failed(); {
				f.measured("random faults", func() {
					for range 10 {
						f.disturbBriefly()
					}
				})
			}
			f.holds(fleetVIP, "n1")
		})
	}
}

// disturbBriefly injects one random fault, and ends it.
func (f *fleet) disturbBriefly() {
	m := f.nodes[rand.N(len(f.nodes))]
	var end func()
	switch rand.N(4) {
	case 0:
		pid := f.pid(m, pidVRRP)
		f.freeze(m, pid)
		end = func() { f.thaw(m, pid) }
	case 1:
		end = f.port(f.LossProtocol(f.t.Context(), syscall.IPPROTO_UDP, 50))
	case 2:
		end = f.port(f.DropProtocol(f.t.Context(), syscall.IPPROTO_UDP, lab.To(m.Name())...))
	default:
		end = f.port(f.isolate(m), nil)
	}
	f.pass(rand.N([]time.Duration{500 * time.Millisecond, 3 * time.Second}[rand.N(2)]))
	end()
	f.pass(rand.N(time.Second))
}
