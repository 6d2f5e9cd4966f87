package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// underQuorum adds the policy quorum to mesh.conf, with extra lines in the fencing block.
func underQuorum(lines string) func(int, string) string {
	return func(_ int, text string) string {
		return strings.TrimSuffix(text, "}\n") + "    fencing {\n        policy quorum\n" + lines + "    }\n}\n"
	}
}

// measured reports who held the address during do, and for how long nobody did. Two holders fail
// the test.
func (f *fleet) measured(what string, do func()) lab.Report {
	f.t.Helper()
	p := f.prober()
	do()
	r, err := p.Stop()
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Logf("%s: two holders for %d ms, none for %d ms", what, r.DualMS, r.NoneMS)
	f.singleHolder(r, slackDual)
	return r
}

// cut drops all traffic between two nodes.
func (f *fleet) cut(a, b int) *lab.Fault {
	f.t.Helper()
	x, err := f.DropAll(deadline(f.t, waitTimeout), lab.Between(f.node(a).Name(), f.node(b).Name())...)
	if err != nil {
		f.t.Fatal(err)
	}
	return x
}

// isolate cuts a node off from all other nodes at the same instant.
func (f *fleet) isolate(m *member) *lab.Fault {
	f.t.Helper()
	var paths []lab.Path
	for _, other := range f.nodes {
		if other != m {
			paths = append(paths, lab.Between(m.Name(), other.Name())...)
		}
	}
	x, err := f.DropAll(deadline(f.t, waitTimeout), paths...)
	if err != nil {
		f.t.Fatal(err)
	}
	return x
}

// Under the policy quorum no fault causes two holders, and a fault that leaves the holder its
// majority moves nothing.
func TestQuorumHasOneHolderAtMost(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum("")})
	f.startAll()
	lease := f.cluster(f.node(2), "know the lease", func(s *statusOf) bool { i := found(s); return i != nil && i.Fencing.Epoch > 0 })
	if i := found(&lease); i.Fencing.Policy != "quorum" || i.Fencing.LeaseMS <= 0 || i.Fencing.LeaseMS > 1000 {
		t.Errorf("n2 knows %+v", i.Fencing)
	}
	home := func() {
		f.holds(fleetVIP, "n1")
		f.joined()
	}

	still := func(what string, begin func() (undo func())) {
		r := f.measured(what, func() {
			undo := begin()
			f.pass(4 * time.Second)
			undo()
		})
		f.neverUnheld(r, what+" moved the address")
		home()
	}
	still("the nodes do not hear each other's adverts", func() func() {
		x := f.drop(lab.ProtoVRRP)
		return func() { f.heal(x) }
	})
	still("the control processes stall", func() func() {
		var pids []int
		for _, m := range f.nodes {
			pids = append(pids, f.pid(m, pidMesh))
			f.freeze(m, pids[len(pids)-1])
		}
		return func() {
			for n, m := range f.nodes {
				f.thaw(m, pids[n])
			}
		}
	})

	moves := func(what string, begin func() (undo func()), to ...string) {
		r := f.measured(what, func() {
			undo := begin()
			f.holds(fleetVIP, to...)
			f.pass(2 * time.Second)
			f.still(fleetVIP, to...)
			undo()
			home()
		})
		if len(to) > 0 {
			atMost(t, longestOutage(r), 4*time.Second, "%s: the outage was too long", what)
		}
	}
	moves("the holder is cut off from the other nodes", func() func() {
		cut := f.isolate(f.node(1))
		return func() { f.heal(cut) }
	}, "n2")
	moves("no node reaches another one", func() func() {
		x, y, z := f.cut(1, 2), f.cut(1, 3), f.cut(2, 3)
		return func() { f.heal(x, y, z) }
	})
	moves("the mesh is blocked, and adverts are not", func() func() {
		all := f.cutMesh()
		return func() { f.heal(all...) }
	})
}

// Voters keep and renew their promises across a restart, so upgrading the package on both backups
// at once causes no outage.
func TestQuorumOutlivesARestartOfTheOthers(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: underQuorum("")})
	f.startAll()
	r := f.measured("both backups restart at once", func() {
		first, second := f.node(2), f.node(3)
		f.stop(first.proc)
		f.stop(second.proc)
		f.start(first)
		f.start(second)
		f.joined()
	})
	f.neverUnheld(r, "the address moved")
}

// If a holder's daemon stalls or all its processes die, the kernel silences it when its lease
// expires.
func TestQuorumSilencesAStoppedHolder(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum("")})
	f.startAll()
	holder := f.node(1)
	tree, err := holder.proc.Tree()
	if err != nil || len(tree) != 3 {
		t.Fatalf("the daemon's processes are %v, %v", tree, err)
	}
	f.pass(time.Second) // an advert with the gate in place
	f.measured("the holder stalls", func() {
		if err := holder.Freeze(deadline(t, waitTimeout), tree...); err != nil {
			t.Fatal(err)
		}
		f.holds(fleetVIP, "n1", "n2") // in the kernel, where one of them is silent
		f.pass(time.Second)
		if err := holder.Thaw(deadline(t, waitTimeout), tree...); err != nil {
			t.Fatal(err)
		}
		f.holds(fleetVIP, "n1")
	})
	f.joined()
	r := f.measured("the holder is killed", func() {
		if err := holder.proc.Crash(deadline(t, waitTimeout)); err != nil {
			t.Fatal(err)
		}
		f.holds(fleetVIP, "n1", "n2")
		f.pass(time.Second)
	})
	if last := r.Intervals[len(r.Intervals)-1]; !slices.Equal(last.Hosts, []string{"n2"}) {
		t.Errorf("n2 is not the only holder at the end:\n%s", r)
	}
}

// A witness decides between two nodes that cannot reach each other.
func TestQuorumWitnessDecidesBetweenTwoNodes(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: func(n int, text string) string {
		if n == 3 {
			return ""
		}
		return text
	}, mesh: func(n int, text string) string {
		if n == 3 {
			text = strings.Replace(text, "mesh {\n", "mesh {\n    role witness\n", 1)
		}
		return underQuorum("")(n, text)
	}})
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP, "n1")
	f.cluster(f.node(2), "hear the holder", func(s *statusOf) bool { i := found(s); return i != nil && i.Owner == "n1" && s.Quorum.Voters == 3 })
	r := f.measured("the nodes do not reach each other", func() {
		x := f.cut(1, 2)
		f.verdict(f.node(2), "leased")
		f.pass(time.Second)
		f.heal(x)
	})
	f.neverUnheld(r, "the address moved")
	f.measured("the holder loses its power", func() {
		f.powerOff(f.node(1))
		f.holds(fleetVIP, "n2")
	})
}

// With on_mesh_loss hold, a holder that loses the majority keeps the address and no node takes
// over. This also works if a reload adds the setting.
func TestQuorumHolderKeepsItsAddressWithOnMeshLossHold(t *testing.T) {
	t.Parallel()
	const hold = "        on_mesh_loss hold\n"
	for name, atStart := range map[string]string{"from the start": hold, "since a reload": ""} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum(atStart)})
			f.startAll()
			if atStart == "" {
				for n := 1; n <= 3; n++ {
					m := f.node(n)
					f.rewrite(m, "policy quorum\n", "policy quorum\n"+hold)
					f.says(m.proc, "configuration reloaded")
				}
			}
			r := f.measured("no node reaches another one", func() {
				x, y, z := f.cut(1, 2), f.cut(1, 3), f.cut(2, 3)
				f.pass(4 * time.Second)
				f.verdict(f.node(2), "no quorum")
				// The others first hear the holder: a majority without it would take over.
				f.heal(x, y)
				for _, m := range f.nodes[1:] {
					f.cluster(m, "hear the holder", func(s *statusOf) bool { i := found(s); return i != nil && i.Owner == "n1" && i.Fencing.Verdict == "" })
				}
				f.heal(z)
			})
			f.neverUnheld(r, "the address was released")
		})
	}
}

// The policy of an instance or a sync group overrides the mesh's. An address that a reload adds is
// held once it is leased, and a node without the policy is reported.
func TestQuorumOfOneInstance(t *testing.T) {
	t.Parallel()
	second := "10.7.0.102"
	policy := func(text string) string {
		return strings.Replace(text, "    virtual_router_id", "    #keepmesh: fencing_policy quorum\n    virtual_router_id", 1)
	}
	f := newFleet(t, fleetOptions{unfenced: true, advert: fast, conf: func(n int, text string) string {
		free := strings.NewReplacer(fleetName, "VI_2", fmt.Sprintf("virtual_router_id %d", fleetVRID), "virtual_router_id 52", fleetVIP, "10.7.0.101").
			Replace(text[strings.Index(text, "vrrp_instance"):])
		if n < 3 {
			text = policy(text)
		}
		return text + free
	}})
	f.startAll()
	f.holds("10.7.0.101", "n1")
	a := f.node(1)
	more := strings.Replace(a.conf, fleetVIP+"/24", fleetVIP+"/24\n        "+second+"/24", 1)
	f.reload(a.Host, a.proc, more)
	f.holds(second, "n1")
	f.still(fleetVIP, "n1")
	f.reload(a.Host, a.proc, a.conf)
	f.holds(second)

	cut := f.isolate(f.node(1))
	f.holds(fleetVIP, "n2")
	f.holds("10.7.0.101", "n1", "n2") // availability: both, as with keepalived
	f.heal(cut)
	f.holds("10.7.0.101", "n1")
	f.holds(fleetVIP, "n1")
	f.joined()

	// n3 would take the address by VRRP's rules alone, so all nodes warn.
	f.cluster(f.node(2), "warn of the other policy", func(s *statusOf) bool {
		return contains(s.Warnings, "fencing_policy of "+fleetName+" is quorum on n1 and n2 but availability on n3")
	})
}

// A group moves as one, and needs one lease for all of its addresses.
func TestQuorumOfASyncGroup(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: func(_ int, text string) string {
		at := strings.Index(text, "vrrp_instance")
		other := strings.NewReplacer(fleetName, "VI_2", fmt.Sprintf("virtual_router_id %d", fleetVRID), "virtual_router_id 52", fleetVIP, "10.7.0.101").Replace(text[at:])
		return text[:at] + "vrrp_sync_group VG {\n    group {\n        " + fleetName + "\n        VI_2\n    }\n    #keepmesh: fencing_policy quorum\n}\n" + text[at:] + other
	}})
	f.startAll()
	f.holds("10.7.0.101", "n1")
	f.measured("the holder is cut off from the other nodes", func() {
		cut := f.isolate(f.node(1))
		f.holds(fleetVIP, "n2")
		f.holds("10.7.0.101", "n2")
		f.heal(cut)
		f.holds(fleetVIP, "n1")
		f.holds("10.7.0.101", "n1")
	})
}
