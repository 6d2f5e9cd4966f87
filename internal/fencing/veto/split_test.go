package veto

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/vrrp"
)

// split puts some of the nodes on another part of the LAN; the gateway stays with the rest.
func (s *sim) split(away ...int) {
	s.part = func(n int) int {
		if slices.Contains(away, n) {
			return 1
		}
		return 0
	}
	s.lanOK = func(from, to int) bool { return s.part(from) == s.part(to) }
}

func (s *sim) unsplit() { s.part, s.lanOK = nil, yes }

// Each part of a split LAN is served as soon as with plain VRRP, and one node holds after it heals.
func TestEachPartOfASplitLANIsServed(t *testing.T) {
	for _, c := range []struct {
		name  string
		away  []int
		holds string
	}{
		{"the holder alone", []int{0}, "lb1+lb2"},
		{"the last one alone", []int{2}, "lb1+lb3"},
		{"the second one alone", []int{1}, "lb1+lb2"},
		{"each for itself", nil, "lb1+lb2+lb3"},
	} {
		t.Run(c.name, func(t *testing.T) {
			after := func(veto bool) (took []vrrp.Instant, s *sim) {
				s = settled(t, veto)
				s.runToAdvert(sec / 4)
				if s.split(c.away...); c.away == nil {
					s.part = func(n int) int { return n }
				}
				s.run(30 * sec)
				s.wantHolder(c.holds)
				for _, n := range s.nodes {
					took = append(took, n.tookAt)
				}
				return took, s
			}
			plain, _ := after(false)
			got, s := after(true)
			for n := range got {
				if c.away != nil && got[n] > plain[n].Add(interv/100) {
					t.Errorf("lb%d takes over %v later than with VRRP alone", n+1, got[n].Sub(plain[n]))
				}
			}
			for _, n := range s.nodes {
				split := 0
				for _, a := range n.alarms {
					if strings.HasPrefix(a, "the LAN is split") {
						split++
					}
				}
				if n.holds && split == 0 || len(n.alarms) > 4 {
					t.Errorf("%s: alarms %q", n.name(), n.alarms)
				}
			}
			s.unsplit()
			s.run(10 * sec)
			s.wantHolder("lb1")
			if t.Failed() {
				t.Log(strings.Join(s.trace, "\n"))
			}
		})
	}
}

// The holder's port dies just after a neighbour has replied, so its first test finds a split LAN.
func TestDeadPortIsNotLeftAsASplit(t *testing.T) {
	s := settled(t, true)
	holder := s.nodes[0]
	holder.reusesUntil = s.now.Add(5 * sec)
	s.lanOK = func(from, to int) bool { return from != 0 && to != 0 }
	s.run(4 * sec)
	s.wantHolder("lb1+lb2")
	s.run(4 * sec)
	s.wantHolder("lb2")
	const want = "lb1 released the address and entered FAULT, because lb2 cannot reach it on the LAN"
	if !slices.Contains(holder.alarms, want) {
		t.Errorf("alarms %q, want %q", holder.alarms, want)
	}
	s.lanOK = yes
	s.run(10 * sec)
	s.wantHolder("lb1")
}

// A split that rests on an earlier reply costs the holder one more test, and any other split none.
func TestSplitIsConfirmedOnce(t *testing.T) {
	for reuses, want := range map[bool]int{false: 0, true: 1} {
		s := settled(t, true)
		holder := s.nodes[0]
		if reuses {
			holder.reusesUntil = s.now.Add(6 * sec)
		}
		s.split(0)
		s.run(5 * sec)
		holder.tests = nil
		s.run(30 * sec)
		s.wantHolder("lb1+lb2")
		if len(holder.tests) != want || reuses && !holder.tests[0].IsThorough {
			t.Errorf("an earlier reply was used: %v; got the further tests %+v, want %d thorough ones", reuses, holder.tests, want)
		}
	}
}

func TestHolderWaitsForAThoroughTest(t *testing.T) {
	s := settled(t, true)
	holder := s.nodes[0]
	holder.reusesUntil, holder.thoroughTakes = s.now.Add(5*sec), ThoroughTime
	s.lanOK = func(from, to int) bool { return from != 0 && to != 0 }
	s.run(ThoroughTime + 8*sec)
	s.wantHolder("lb2")
}

// A node of higher priority that starts on its part of a split LAN takes nothing from the other
// part.
func TestBetterNodeStartsOnItsPartOfASplitLAN(t *testing.T) {
	s := settled(t, true)
	s.nodes[0].kill()
	s.run(10 * sec)
	s.wantHolder("lb2")
	s.split(0)
	s.reset()
	s.nodes[0].boot(nil)
	s.run(20 * sec)
	s.wantHolder("lb1+lb2")
	s.wantAtMost(20*sec, 0)
	s.nodes[1].kill()
	s.run(10 * sec)
	s.wantHolder("lb1+lb3")
}

// Nodes that a switch isolates from each other, but not from the gateway, are on one LAN.
func TestIsolatedPortsHaveOneHolder(t *testing.T) {
	s := settled(t, true)
	s.lanOK = func(from, to int) bool { return from == gateway || to == gateway }
	s.run(30 * sec)
	s.wantAtMost(0, 4*sec)
	if strings.Contains(s.holder(), "+") {
		t.Errorf("holders %s", s.holder())
	}
}
