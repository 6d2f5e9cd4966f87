package veto

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// These tests compare faults of one node's port or kernel with the same faults under plain VRRP.
// The mesh must not make any of them worse. In each test the mesh has a separate path.

// pair returns two nodes whose LAN may have a third host.
func pair(t *testing.T, veto, neighbour bool) *sim {
	s := newSim(t, veto, 150, 100)
	if !neighbour {
		s.lanOK = func(from, to int) bool { return from != gateway && to != gateway }
	}
	s.run(10 * sec)
	s.wantHolder("lb1")
	s.reset()
	return s
}

// dead makes a port carry nothing in either direction.
func (s *sim) dead(port int) (undo func()) {
	was := s.lanOK
	s.lanOK = func(from, to int) bool { return from != port && to != port && was(from, to) }
	return func() { s.lanOK = was }
}

// unserved runs for d and returns how long clients reached no holder. A holder with a dead port
// does not count.
func (s *sim) unserved(d time.Duration) (none time.Duration) {
	const step = 10 * time.Millisecond
	for ; d > 0; d -= step {
		s.run(step)
		served := false
		for _, n := range s.nodes {
			served = served || n.holds && n.alive && s.lanOK(n.n, client) && s.lanOK(client, n.n)
		}
		if !served {
			none += step
		}
	}
	return none
}

// client is a host that only uses the address.
const client = -2

// The backup knows no neighbour but the holder, so nothing on the LAN replies to it, and its own
// port could be the dead one. The holder finds out whose port it is.
func TestDeadPortOfTheHolderCostsNoMoreThanWithVRRP(t *testing.T) {
	for _, neighbour := range []bool{true, false} {
		for n := range 10 {
			outage := func(veto bool) time.Duration {
				s := pair(t, veto, neighbour)
				s.runToAdvert(time.Duration(n) * sec / 10)
				heal := s.dead(0)
				none := s.unserved(20 * sec)
				if veto {
					s.wantHolder("lb2")
				}
				heal()
				none += s.unserved(20 * sec)
				s.wantHolder("lb1")
				return none
			}
			if plain, with := outage(false), outage(true); with > plain+20*time.Millisecond {
				t.Errorf("neighbour %t, %d/10 after an advert: unserved for %v, with plain VRRP %v", neighbour, n, with, plain)
			}
		}
	}
}

// As above, but the mesh carries only the holder's messages, so no query reaches it. No other host
// is on the LAN, so the backup could be the isolated one.
func TestUnreachableHolderDoesNotBlockTheBackup(t *testing.T) {
	s := pair(t, true, false)
	heal := s.dead(0)
	s.meshOK = func(_, to int) bool { return to != 0 }
	s.run(20 * sec)
	if none := s.unserved(20 * sec); none > 0 {
		t.Errorf("nobody serves for %v\n%s", none, strings.Join(s.trace, "\n"))
	}
	s.meshOK = yes
	if none := s.unserved(20 * sec); none > 0 {
		t.Errorf("nobody serves for %v when the mesh is whole again\n%s", none, strings.Join(s.trace, "\n"))
	}
	heal()
	s.run(5 * sec)
	s.wantHolder("lb1")
}

// The holder receives nothing on the mesh, and the LAN loses adverts. As long as it hears anything
// on the LAN, it keeps sending on the mesh.
func TestHolderThatTheLANReachesStillVetoes(t *testing.T) {
	for name, lan := range map[string]func(from, to int) bool{
		"adverts are filtered":    yes,
		"the backup hears nobody": func(from, to int) bool { return to != 1 && from != gateway && to != gateway },
	} {
		s := pair(t, true, true)
		s.vrrpOK, s.lanOK = no, lan
		s.meshOK = func(_, to int) bool { return to != 0 }
		s.run(60 * sec)
		if s.wantHolder("lb1"); s.dual > 0 {
			t.Errorf("%s: two holders for %v\n%s", name, s.dual, strings.Join(s.trace, "\n"))
		}
	}
}

func TestDeadPortOfTheBackupMovesNothing(t *testing.T) {
	s := pair(t, true, true)
	heal := s.dead(1)
	s.run(60 * sec)
	s.wantHolder("lb1")
	heal()
	s.run(20 * sec)
	s.wantHolder("lb1")
	s.wantAtMost(0, 0)
}

// Two of three ports are dead. Complaints from isolated nodes never form a majority.
func TestIsolatedNodesDoNotOutvoteTheHolder(t *testing.T) {
	s := settled(t, true)
	s.dead(1)
	s.dead(2)
	s.run(60 * sec)
	s.wantHolder("lb1")
	s.wantAtMost(0, 0)
}

// The port was dead twice before, and recovers again after the other node has died.
func TestNodeWithAnOldFaultIsAsGoodAsAnyOther(t *testing.T) {
	s := pair(t, true, true)
	for range 2 {
		heal := s.dead(0)
		s.run(8 * sec)
		heal()
		s.run(sec)
		s.wantHolder("lb1")
		s.run(15 * sec)
	}
	heal := s.dead(0)
	s.run(8 * sec)
	s.wantHolder("lb2")
	s.nodes[1].kill()
	s.run(10 * sec)
	heal()
	if none := s.unserved(20 * sec); none > sec {
		t.Errorf("unserved for %v after the port recovered", none)
	}
}

// A node whose frames the LAN does not carry wants to preempt. The holder would hear it only on the
// mesh.
func TestNodeThatTheLANDoesNotCarryDoesNotPreempt(t *testing.T) {
	s := pair(t, true, true)
	s.nodes[0].kill()
	s.run(10 * sec)
	s.wantHolder("lb2")
	s.lanOK = func(from, _ int) bool { return from != 0 }
	s.reset()
	s.nodes[0].boot(nil)
	s.run(30 * sec)
	s.wantHolder("lb2")
	s.wantAtMost(0, 0)
	if v, d := s.nodes[0].machine.Verdict(); v != Isolated || d.Blocked != Unanswered {
		t.Errorf("lb1's verdict %q, %+v", v, d)
	}
	if n := len(s.nodes[0].alarms); n != 1 {
		t.Errorf("lb1's alarms %q", s.nodes[0].alarms)
	}
	s.lanOK = yes
	s.run(5 * sec)
	s.wantHolder("lb1")
	s.wantAtMost(meshDelay, 0)
}

// The better of two backups learns only through the mesh that the holder is gone.
func TestIsolatedNodeLetsOthersGoFirst(t *testing.T) {
	for name, end := range map[string]func(*simNode){
		"resigned": func(n *simNode) { n.toRouter(&vrrp.Stop{}); n.kill() },
		"died":     (*simNode).kill,
		"lost its port": func(n *simNode) {
			n.s.meshOK = func(from, to int) bool { return from != 2 || to != 0 } // only lb2 can complain to it
			n.s.dead(0)
		},
	} {
		for _, before := range []time.Duration{10 * sec, 2 * sec, sec / 2} {
			outage := func(veto bool) time.Duration {
				s := settled(t, veto)
				s.runToAdvert(sec / 2)
				s.dead(1)
				s.run(before)
				end(s.nodes[0])
				return s.unserved(15 * sec)
			}
			// A port that has just died is not detected until the address is silent.
			limit := outage(false) + 20*time.Millisecond
			if name == "died" && before < 3*sec {
				limit += 2 * sec
			}
			if with := outage(true); with > limit {
				t.Errorf("%s %v after the port: unserved for %v, want %v at most", name, before, with, limit)
			}
		}
	}
}

// The same firewall on all hosts drops their adverts, and nothing else.
func TestOneHolderWhereAllKernelsRefuseAdverts(t *testing.T) {
	for _, refusing := range [][]int{{0, 1, 2}, {0}, {0, 1}, {0, 2}, {1, 2}} {
		for _, how := range [][2]bool{{}, {true, false}, {false, true}, {true, true}} {
			boot, unsure := how[0], how[1]
			s := newSim(t, true, 150, 120, 100)
			for _, n := range s.nodes {
				n.unsure = unsure
			}
			filter := func(v bool) {
				for _, n := range refusing {
					s.nodes[n].mute = v
				}
			}
			late := time.Duration(0)
			if boot {
				filter(true)
				s.meshOK = no // the mesh forms only after they hold
				s.run(6 * sec)
				s.meshOK = yes
				late = 5 * sec
			} else {
				s.run(10 * sec)
				filter(true)
			}
			s.run(late)
			s.reset()
			s.run(60 * sec)
			s.account()
			// A node that can send takes over, and the previous holder releases as soon as it hears
			// that node.
			if h := s.holderNames(); len(h) != 1 || s.dual > 2*interv || s.none > interv {
				t.Errorf("%v refuse, boot %t, unsure %t: %q hold; several for %v, none for %v\n%s", refusing, boot, unsure, h, s.dual, s.none, strings.Join(s.trace, "\n"))
			}
			if refusing[0] == 0 && len(refusing) < 3 && !unsure && s.nodes[0].holds {
				t.Errorf("%v refuse, boot %t: lb1 holds although another node's adverts would leave", refusing, boot)
			}
			changes := len(s.trace)
			s.run(60 * sec)
			if len(s.trace) > changes+1 {
				t.Errorf("%v refuse, boot %t: the state keeps changing: %q", refusing, boot, s.trace[changes:])
			}
			filter(false)
			s.run(30 * sec)
			s.wantHolder("lb1")
		}
	}
}

// A node with nopreempt starts, or loses sight of the holder, while neither its port nor the mesh
// carries anything. It takes over, but gives the address up when the port recovers.
func TestNoPreemptHoldsAgainstANodeWithADeadPort(t *testing.T) {
	stays := func(c *vrrp.InstanceConfig) { c.NoPreempt = true }
	for _, boots := range []bool{true, false} {
		for n := range 20 {
			s := newSim(t, true, 150, 120, 100)
			for _, node := range s.nodes {
				node.kill()
			}
			s.nodes[1].boot(stays)
			s.nodes[2].boot(stays)
			s.run(10 * sec)
			s.wantHolder("lb2")
			if !boots {
				s.nodes[0].boot(stays)
				s.run(10 * sec)
			}
			heal := s.dead(0)
			s.meshOK = func(from, to int) bool { return from != 0 && to != 0 }
			if boots {
				s.nodes[0].boot(stays)
			}
			s.run(7*sec + time.Duration(n)*sec/10)
			took := s.nodes[1].tookAt
			heal()
			// The mesh joins later than the LAN carries adverts.
			s.run(5 * sec)
			s.meshOK = yes
			s.run(20 * sec)
			s.wantHolder("lb2")
			if s.nodes[1].tookAt != took {
				t.Fatalf("boots %t, %d: lb2 had lost it", boots, n)
			}
			if p := s.nodes[0].view().Effective; p != 150 {
				t.Errorf("lb1 is left with priority %d", p)
			}
		}
	}
}

// If no other node holds, the node gets its own priority back once it hears the LAN.
func TestNoPreemptOnAnEmptyLANHoldsWithTheLowestPriority(t *testing.T) {
	s := newSim(t, true, 150, 120)
	s.lanOK, s.meshOK = no, no
	for _, n := range s.nodes {
		n.kill()
	}
	s.nodes[0].boot(func(c *vrrp.InstanceConfig) { c.NoPreempt = true })
	s.run(downOf(150) + sec)
	s.wantHolder("lb1")
	if p := s.nodes[0].view().Effective; p != 1 {
		t.Errorf("priority %d although nobody was heard", p)
	}
	s.lanOK = yes
	s.run(downOf(150) + 2*sec)
	if p := s.nodes[0].view().Effective; p != 150 {
		t.Errorf("priority %d although the LAN is heard", p)
	}
}

func (n *simNode) view() vrrp.InstanceView {
	v, _ := n.router.Instance(n.inst)
	return v
}

func TestLANTestThatFailedDuringAnOutageIsForgotten(t *testing.T) {
	for advertsResume, want := range map[bool]bool{true: true, false: false} {
		r := newRig(t)
		r.meshFrom = []NodeID{lb1}
		r.holds(lb1)
		r.backs(lb2, interv/2)
		r.run(start.Add(5 * sec))
		r.m.lan.failed = r.now
		r.run(r.now.Add(interv / 2))
		if advertsResume {
			r.advert(vrrp.LAN, lb1, 150)
		}
		r.advert(vrrp.Mesh, lb1, 0)
		r.advert(vrrp.LAN, lb1, 0)
		r.step(&WantHold{})
		if took := r.taken != 0; took != want {
			t.Errorf("adverts resume: %t, follows the resignation: %t", advertsResume, took)
		}
	}
}
