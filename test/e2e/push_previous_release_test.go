package e2e

import "testing"

// The configuration can be pushed during a rolling upgrade, even if a node of the previous release
// leads the cluster and therefore the push.
func TestPushBesideThePreviousRelease(t *testing.T) {
	old := previousRelease(t)
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	for _, m := range f.nodes {
		p, err := m.Keepmesh(old, m.conf, m.mesh)
		m.proc = f.started(m.Host, p, err)
	}
	f.joined()
	upgrade := func(m *member) {
		f.stop(m.proc)
		f.start(m)
		f.joined()
	}
	upgrade(f.node(1))
	upgrade(f.node(2))
	// Each election is a matter of chance, so the limit counts elections and not seconds.
	last := f.node(3)
	for elections := 0; ; elections++ {
		leader := f.leader()
		if leader == last {
			t.Logf("the node of the previous release leads after %d elections", elections)
			break
		}
		if elections == 40 {
			t.Fatal("the node of the previous release is never elected")
		}
		upgrade(leader)
	}
	f.holds(fleetVIP, "n1")
	prober := f.prober()
	f.pushed(f.node(1), pushText(""), "--now")
	f.pushed(f.node(1), pushText("", second+"/24"), "--watch", "1s")
	f.holds(second, "n1")
	f.stop(last.proc)
	f.start(last)
	f.joined()
	f.pushed(f.node(2), pushText(""), "--watch", "1s")
	for _, m := range f.nodes {
		f.version(m, 3)
	}
	f.holds(second)
	f.unbroken(prober, 0)
}

// A node of the previous release gets the version that its peer has pushed alone.
func TestPreviousReleaseReturnsToASurvivor(t *testing.T) {
	old := previousRelease(t)
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2})
	n1, n2 := f.node(1), f.node(2)
	startOld := func() {
		p, err := n1.Keepmesh(old, n1.conf, n1.mesh)
		n1.proc = f.started(n1.Host, p, err)
	}
	startOld()
	f.start(n2)
	f.joined()
	f.pushed(n2, pushText(""), "--now")
	f.stop(n1.proc)
	f.pushed(n2, pushText("", second+"/24"), "--now")
	startOld()
	f.preemptsWith(n1, second)
	f.withoutAlarms(n2)
	f.exits(n1, "config history", 0, "2 .* n2 .* active")
}
