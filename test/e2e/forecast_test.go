package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

const peerLinkPort = 7947

// quorumAt returns a mesh.conf under the policy quorum with the given failover_speed.
func quorumAt(speed string) func(int, string) string {
	return func(n int, text string) string {
		return underQuorum("")(n, strings.Replace(text, "mesh {\n", "mesh {\n    failover_speed "+speed+"\n", 1))
	}
}

// allVote waits, as the upgrade guide does, until the cluster is healthy.
func (f *fleet) allVote() {
	f.t.Helper()
	if code, out := f.cli(f.node(1), "status", "--wait", "25s"); code != 0 {
		f.t.Fatalf("status --wait exits with %d:\n%s", code, out)
	}
}

// closePeerLink drops the peer link between two nodes and waits until one of them has noticed.
func (f *fleet) closePeerLink(a, b int) {
	f.t.Helper()
	if _, err := f.DropPort(deadline(f.t, waitTimeout), peerLinkPort, lab.Between(f.node(a).Name(), f.node(b).Name())...); err != nil {
		f.t.Fatal(err)
	}
	f.cluster(f.node(a), "notice the closed port", func(s *status.Status) bool {
		for _, v := range s.Voters {
			if v.Node == f.node(b).Name() && strings.Contains(strings.Join(v.UnreachableFrom, " "), f.node(a).Name()) {
				return true
			}
		}
		return false
	})
}

// reboot power-cycles a node and waits until n2 sees that it is starting.
func (f *fleet) reboot(n int) {
	f.t.Helper()
	f.powerOff(f.node(n))
	f.powerOn(f.node(n))
	f.cluster(f.node(2), "see a starting voter", func(s *status.Status) bool {
		i := found(s)
		return i != nil && i.Replaced != nil && i.Replaced.Why == "starting"
	})
}

// routeThroughHolder makes n2 reach n3 through the floating address.
func routeThroughHolder(f *fleet) {
	f.shell(f.node(1).Host, "cd /proc/sys/net/ipv4; echo 1 >ip_forward; echo 0 >conf/all/send_redirects; echo 0 >conf/eth0/send_redirects")
	f.run(f.node(2).Host, "ip", "route", "add", "10.7.0.3/32", "via", fleetVIP)
	f.cluster(f.node(2), "warn of the route", func(s *status.Status) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "only through "+fleetVIP)
	})
}

// In each degraded cluster, record the prediction, cut the holder's power, and compare the
// successor and the time.
func TestPredictionsComeTrue(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Root, lab.RealTime)
	// latency allows for the poll of the addresses and for a busy machine.
	const latency = 600 * time.Millisecond
	// A shorter prediction would disappear in that margin. The simulator checks those times exactly.
	const minTimed = 5 * latency
	for _, c := range []struct {
		name, speed, advert string
		nodes               int
		degrade             func(*fleet) // nil: the holder dies right after its first takeover
		successor           string
	}{
		{"first lease", "quick", "1", 3, nil, "n2"},
		{"stopped voter", "quick", "1", 3, func(f *fleet) { f.stop(f.node(3).proc) }, ""},
		{"dead voter", "vrrp", "1", 3, func(f *fleet) { f.powerOff(f.node(3)) }, ""},
		{"frozen voter", "vrrp", "1", 3, func(f *fleet) { f.freeze(f.node(3), f.pid(f.node(3), pidVRRP)); f.pass(2 * time.Second) }, ""},
		// The voter's wait of 6 s shows only while it outlasts VRRP's timer, and its node must join before then.
		{"rebooted voter", "vrrp", "0.4", 3, func(f *fleet) { f.reboot(3) }, "n2"},
		{"rebooted voter, quick", "quick", "1", 3, func(f *fleet) { f.reboot(3) }, "n2"},
		{"closed port", "quick", "1", 3, func(f *fleet) { f.closePeerLink(2, 3); f.closePeerLink(3, 2) }, ""},
		{"voter behind the holder", "vrrp", "1", 3, routeThroughHolder, ""},
		{"best backup in maintenance", "quick", "1", 3, func(f *fleet) { f.mustCLI(f.node(2), "maintenance", "on", "--strict") }, "n3"},
		{"best backup stopped, five voters", "quick", "1", 5, func(f *fleet) { f.stop(f.node(2).proc) }, "n3"},
		{"best backup reaches too few, five voters", "vrrp", "1", 5, func(f *fleet) { f.closePeerLink(2, 4); f.closePeerLink(2, 5) }, "n3"},
		{"two of five voters dead", "vrrp", "1", 5, func(f *fleet) { f.powerOff(f.node(4)); f.powerOff(f.node(5)) }, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{nodes: c.nodes, advert: c.advert, mesh: quorumAt(c.speed)})
			f.startAll()
			if c.degrade != nil {
				f.allVote()
				c.degrade(f)
			}
			asked := f.node(2)
			if !asked.running() {
				asked = f.node(3)
			}
			s := f.cluster(asked, "predict "+c.successor, func(s *status.Status) bool {
				i := found(s)
				return i != nil && i.Owner == "n1" && i.Failover != nil && i.Failover.Successor == c.successor
			})
			died, predicted := f.powerOff(f.node(1)), found(&s).Failover
			t.Logf("predicted %+v", *predicted)
			if c.successor == "" {
				if predicted.Blocked == "" || s.Quorum.FailureTolerance != 0 {
					t.Errorf("no reason, or a tolerated loss: %s", brief(&s))
				}
				f.pass(6 * time.Second)
				if adverts := f.between(died+latency, lab.Now(), "", fleetVRID); len(adverts) > 0 {
					t.Errorf("%s took over", adverts[0].Host)
				}
				return
			}
			first := f.next(t, died, waitTimeout, "a successor", func(a heard) bool { return a.Host != "n1" && a.VRID == fleetVRID })
			took := first.At - died
			t.Logf("%s took over after %s", first.Host, took)
			earliest, latest := time.Duration(predicted.AfterMS)*time.Millisecond, time.Duration(predicted.WithinMS)*time.Millisecond
			// A lower backup whose timer ends just after the lease is first, and is preempted.
			f.next(t, died, waitTimeout, "the predicted successor", func(a heard) bool { return a.Host == c.successor && a.VRID == fleetVRID })
			if first.Host < c.successor {
				t.Errorf("%s took over first", first.Host)
			}
			if latest < minTimed {
				return
			}
			if took < earliest-latency {
				t.Errorf("%s took over after %s, want %s to %s", first.Host, took, earliest, latest)
			}
			atMost(t, elapsed(died, first.At), latest+latency, "%s took over later than predicted", first.Host)
		})
	}
}

// An operator restarts all nodes without waiting in between. Each stop waits for the voters.
func TestHastyRollingRestartKeepsTheAddress(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: quorumAt("vrrp")})
	f.startAll()
	f.allVote()
	r := f.measured("a rolling restart", func() {
		for _, n := range []int{3, 2, 1} {
			f.stop(f.node(n).proc)
			f.forgetVotes(f.node(n))
			f.start(f.node(n))
		}
		if code, out := f.cli(f.node(2), "status", "--wait", "0s"); code == 0 || !strings.Contains(out, "n1") {
			t.Errorf("status --wait does not wait for n1: exit code %d\n%s", code, out)
		}
		f.allVote()
	})
	// Without the wait, no node could get a lease for several seconds.
	atMost(t, unheld(r), 1500*time.Millisecond, "the address was down:\n%s", r)
}

// forgetVotes empties the run directory, as systemd does between a stop and a start.
func (f *fleet) forgetVotes(m *member) {
	f.shell(m.Host, "rm -rf "+lab.RunDir+"/*")
}
