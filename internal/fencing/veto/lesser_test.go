package veto

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/keepmesh/keepmesh/vrrp"
)

// quicker returns three nodes whose holder lb1 has lost its port. No query reaches lb1, but its
// adverts arrive on the peer link. The better backup lb2 has a fault of its own when lb3 takes
// over.
func quicker(t *testing.T, after time.Duration, inject func(lb2 *simNode)) *sim {
	s := settled(t, true)
	s.runToAdvert(after)
	s.dead(0)
	s.meshOK = func(_, to int) bool { return to != 0 }
	inject(s.nodes[1])
	return s
}

func startsLater(change func(*vrrp.InstanceConfig)) func(*simNode) {
	return func(n *simNode) {
		n.kill()
		n.s.run(8 * sec)
		n.boot(change)
	}
}

// lasts checks the holder, and that the address does not move again.
func (s *sim) lasts(want string) {
	s.t.Helper()
	s.wantHolder(want)
	var took []vrrp.Instant
	for _, n := range s.nodes {
		took = append(took, n.tookAt)
	}
	s.run(60 * sec)
	s.wantHolder(want)
	for i, n := range s.nodes {
		if n.tookAt != took[i] {
			s.t.Errorf("%s has taken over again\n%s", n.name(), strings.Join(s.trace, "\n"))
		}
	}
}

// Whichever backup is quicker, the better one ends up with the address of a holder whose port is
// dead. That holder gets it back when its port recovers.
func TestBetterBackupReplacesAnUnheardHolderEvenIfAnotherWasQuicker(t *testing.T) {
	for name, inject := range map[string]func(lb2 *simNode){
		"none": func(*simNode) {},
		"stalls": func(n *simNode) {
			n.s.run(2 * sec)
			n.pause(false)
			n.s.run(4 * sec)
			n.resume()
		},
		"starts later": startsLater(nil),
		"has a dead port for a while": func(n *simNode) {
			heal := n.s.dead(1)
			n.s.run(8 * sec)
			heal()
		},
	} {
		t.Run(name, func(t *testing.T) {
			for n := range 20 {
				s := quicker(t, time.Duration(n)*sec/20, inject)
				s.run(12 * sec)
				s.lasts("lb1+lb2") // lb1 cannot know that it was replaced
				s.lanOK, s.meshOK = yes, yes
				s.run(5 * sec)
				s.lasts("lb1")
				if t.Failed() {
					return
				}
			}
		})
	}
}

// The same applies to one part of a split LAN, while the holder continues on the other part.
func TestBetterBackupServesItsPartOfASplitLANEvenIfAnotherWasQuicker(t *testing.T) {
	s := settled(t, true)
	s.split(0)
	startsLater(nil)(s.nodes[1])
	s.run(12 * sec)
	s.lasts("lb1+lb2")
}

// VRRP's settings decide whether and when the lower-priority holder is preempted.
func TestLesserHolderIsPreemptedAsConfigured(t *testing.T) {
	s := quicker(t, 0, startsLater(func(c *vrrp.InstanceConfig) { c.NoPreempt = true }))
	s.run(12 * sec)
	s.lasts("lb1+lb3")

	s = quicker(t, 0, startsLater(func(c *vrrp.InstanceConfig) { c.PreemptDelay = 40 * sec }))
	s.run(40 * sec)
	s.wantHolder("lb1+lb3")
	s.run(20 * sec)
	s.lasts("lb1+lb2")
}

// The holder's adverts are filtered, but its address replies. lb3 does not hear it on the peer link
// either, and takes over. A third holder would not help, and once lb3's peer link is back, all is
// as before.
func TestHolderWhoseLANWorksStillVetoesBesideALesserHolder(t *testing.T) {
	s := settled(t, true)
	s.vrrpOK = func(from, _ int) bool { return from != 0 }
	s.meshOK = func(from, to int) bool { return from != 2 && to != 2 }
	s.run(60 * sec)
	s.wantHolder("lb1+lb3")
	lb2 := s.nodes[1]
	if v, d := lb2.machine.Verdict(); v != TwoHolders || d.Holder != lb1 || d.Other != lb3 || !d.OtherOnLAN {
		t.Errorf("lb2: verdict %q, %+v", v, d)
	}
	if !slices.Contains(lb2.alarms, "two holders: lb1 and lb3") {
		t.Errorf("lb2's alarms %q", lb2.alarms)
	}
	s.meshOK = yes
	s.run(3 * sec)
	s.lasts("lb1")
	if s.nodes[0].tookAt.Sub(start) > 5*sec || lb2.tookAt != 0 {
		t.Errorf("the address has moved\n%s", strings.Join(s.trace, "\n"))
	}
	if d := cmp.Diff([]Verdict{Vetoed, TwoHolders, Vetoed}, lb2.verdicts); d != "" {
		t.Errorf("lb2's verdicts (-want +got):\n%s", d)
	}
}

// A node complains only if it would preempt the holder that it hears on the LAN. That excludes a
// router outside the mesh, which may not know of the holder on the mesh, and a node that an
// operator has raised above it.
func TestOtherHoldersOnTheLANAreLeftAlone(t *testing.T) {
	for name, c := range map[string]struct {
		source    netip.Addr
		priority  uint8
		complains bool
	}{
		"a lesser member":                     {addr2, 50, true},
		"a lesser foreign router":             {netip.MustParseAddr("10.0.0.77"), 50, false},
		"a member that was given the address": {addr2, 254, false},
	} {
		r := newRig(t)
		r.backs(lb2, Never)
		r.declines = true
		r.meshFrom = []NodeID{lb1}
		r.probe = &ProbeResult{Usable: true, VIP: true, Neighbour: true}
		r.advert(vrrp.Mesh, lb2, c.priority)
		for range 20 {
			r.run(r.now.Add(interv))
			r.step(&Advert{Wire: vrrp.LAN, Source: c.source, Priority: c.priority})
		}
		if r.taken != 0 {
			t.Errorf("%s: taken over", name)
		}
		if n := len(all[*SendUnheard](r)); n > 0 != c.complains {
			t.Errorf("%s: lb1 got %d complaints", name, n)
		}
	}
}
