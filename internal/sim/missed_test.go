package sim

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/versions"
)

// A node loses the mesh while a version is on trial, or just as it is kept, and rolls back alone. No
// node then takes an address that another holds under the other version, even after a restart. The
// node serves once the others are gone.
func TestNodeLosesTheMeshDuringAPush(t *testing.T) {
	for k := range changes {
		if changes[k].name == "an address that goes to one node" {
			continue // nobody has the address while another node holds the instance
		}
		for n := range 4 {
			name, misses := []string{"lb1", "lb3"}[n%2], n < 2 // one of the two is a holder
			first := newSheet(rand.New(rand.NewPCG(uint64(k), 7)), 3)
			next := first.clone()
			if !changes[k].do(next) {
				continue
			}
			w := newPushed(t, 3, "availability", first.text(), "", Options{Seed: 1})
			w.live(20 * time.Second)
			since, cut := w.now, func() { suffer(t, w.Cluster, name+" cut from the mesh") }
			if misses {
				w.kept = cut
			}
			if why := w.push(w.members[0], next.text(), versions.Options{Watch: 5 * time.Second}); why != "" {
				t.Fatalf("%s: %s", changes[k].name, why)
			}
			w.live(2 * time.Second)
			if !misses {
				cut()
			}
			w.live(time.Minute)
			m := w.member(name)
			if m.journal.Version != firstVersion || (w.head.Kept == firstVersion) == misses {
				t.Fatalf("%s: %s runs version %d, and %d is kept", changes[k].name, name, m.journal.Version, w.head.Kept)
			}
			suffer(t, w.Cluster, name+" stops for 1s")
			w.live(20 * time.Second)
			for _, x := range w.Shifts(since) {
				if len(x.Nodes) > 1 && x.To-x.From > 400*time.Millisecond {
					t.Errorf("%s, without %s, which misses the end: %v: %s", changes[k].name, name, misses, x)
				}
			}
			for _, o := range w.members {
				if o != m {
					suffer(t, w.Cluster, o.Name+" dies")
				}
			}
			w.live(20 * time.Second)
			for _, i := range m.VRRP.Instances {
				if a := addressesOf(i)[0]; len(w.Holders(a)) != 1 {
					t.Errorf("%s: %s is alone and does not serve %s", changes[k].name, name, a)
				}
			}
			w.Close()
		}
	}
}

// A node is cut off while the others switch to another version, and returns to the LAN before the
// mesh reaches it. It yields the addresses that it held in isolation, or that it takes as soon as
// its LAN works again.
func TestNodeComesBackToTheLANAlone(t *testing.T) {
	for name, faults := range map[string][]string{
		"from everybody at once": {"lb1 cut from the mesh for 60s", "lb1 cut from the lan for 20s"},
		"from the LAN first":     {"lb1 cut from the lan for 30s", "lb1 cut from the mesh for 70s"},
		// Adverts sent under the previous version are queued for it.
		"after a stall": {"lb3 freezes for 32s", "lb3 cut from the mesh for 70s", "lb3 cut from the lan for 8s"},
	} {
		t.Run(name, func(t *testing.T) { comesBackToTheLAN(t, faults) })
	}
}

func comesBackToTheLAN(t *testing.T, faults []string) {
	name, longest, found, stood := faults[0][:3], 2*time.Second, 0, strings.Contains(faults[0], "freezes")
	if stood {
		longest = 3 * time.Second // its control process first has to notice the stall
	}
	for k := range changes {
		first := newSheet(rand.New(rand.NewPCG(uint64(k), 7)), 3)
		next := first.clone()
		if changes[k].name == "an address that goes to one node" || !changes[k].do(next) {
			continue // nobody has the address while another node holds the instance
		}
		w := newPushed(t, 3, "availability", first.text(), "", Options{Seed: 1})
		w.live(20 * time.Second)
		suffer(t, w.Cluster, faults[0])
		if !strings.Contains(faults[0], "mesh") {
			w.live(10 * time.Second) // another node takes over
		}
		for _, f := range faults[1:] {
			suffer(t, w.Cluster, f)
		}
		w.live(5 * time.Second)
		if why := w.push(w.members[1], next.text(), versions.Options{Watch: 5 * time.Second, Now: stood}); why != "" {
			t.Fatalf("%s: %s", changes[k].name, why)
		}
		w.live(15 * time.Second)
		if w.head.Kept == firstVersion {
			t.Fatalf("%s: not kept: %+v", changes[k].name, w.head.History)
		}
		since := w.now
		w.live(30 * time.Second)
		for _, x := range w.Shifts(since) {
			if len(x.Nodes) < 2 {
				continue
			}
			found++
			if x.To-x.From > longest {
				t.Errorf("%s: %s", changes[k].name, x)
			}
		}
		w.live(time.Minute)
		if m := w.member(name); m.journal.Version != w.head.Kept {
			t.Errorf("%s: %s runs version %d, and %d is kept", changes[k].name, name, m.journal.Version, w.head.Kept)
		}
		w.Close()
	}
	if found == 0 {
		t.Error("there were never two holders, so nothing was tested")
	}
}

// The other nodes' daemons die, and their kernels keep replying for the address. That does not
// indicate a newer configuration: the last node takes the address and keeps it.
func TestLastNodeServesBesideDeadDaemons(t *testing.T) {
	first := newSheet(rand.New(rand.NewPCG(1, 7)), 3)
	w := newPushed(t, 3, "availability", first.text(), "", Options{Seed: 1, NoGate: true})
	defer w.Close()
	w.live(20 * time.Second)
	for _, name := range []string{"lb1", "lb2"} {
		suffer(t, w.Cluster, name+" crashes")
	}
	w.live(10 * time.Second)
	last := w.member("lb3")
	held := len(last.holds())
	if held != len(last.VRRP.Instances) {
		t.Fatalf("it holds %v", last.holds())
	}
	w.live(time.Minute)
	if len(last.holds()) != held {
		t.Errorf("after a minute it holds %v", last.holds())
	}
}

// All nodes lose each other on every path, and each takes the addresses. The LAN recovers before the
// mesh does. Priorities then decide, and no node considers itself outdated.
func TestAfterAnOutageOfTheLANPrioritiesDecide(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		first := newSheet(rand.New(rand.NewPCG(1, 7)), 3)
		var gaveUp []string
		w := newPushed(t, 3, "availability", first.text(), "", Options{Seed: seed, Log: func(_ time.Duration, text string) {
			if strings.Contains(text, "outdated") {
				gaveUp = append(gaveUp, text)
			}
		}})
		w.live(20 * time.Second)
		for _, m := range w.members {
			suffer(t, w.Cluster, m.Name+" cut from the mesh for 60s")
			suffer(t, w.Cluster, m.Name+" cut from the lan for 30s")
		}
		w.live(29 * time.Second)
		if n := len(w.Holders(addressesOf(w.members[0].VRRP.Instances[0])[0])); n != 3 {
			t.Fatalf("seed %d: %d nodes hold during the partition", seed, n)
		}
		w.live(20 * time.Second)
		if len(gaveUp) > 0 {
			t.Errorf("seed %d: %s", seed, gaveUp[0])
		}
		w.Close()
	}
}
