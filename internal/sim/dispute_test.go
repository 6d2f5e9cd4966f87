package sim

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/vrrp"
)

// tracked is the instance one with a check, whose tracker is checkID.
var tracked = "vrrp_script chk {\nscript /bin/true\n}\n" + withLines(one, "track_script {\nchk\n}")

// onLink is the instance one in the subnet of the gateway and the backends, which a split LAN can separate.
var onLink = strings.Replace(one, "10.0.0.100/24", "169.254.5.100/16", 1)

const checkID = "script:chk"

// clientView is what the gateway and the notify scripts have seen of the first address and instance.
type clientView struct {
	announcements int
	announcers    []string // without repeats
	promoted      []string // the nodes that have run their MASTER scripts, in order
}

func watchClients(c *Cluster) *clientView {
	v, vip := &clientView{}, c.Addresses()[0]
	c.announced = func(from *node, a netip.Addr) {
		v.announcements++
		if a == vip && lastOf(v.announcers) != from.Name {
			v.announcers = append(v.announcers, from.Name)
		}
	}
	c.promoted = func(on *node, instance string) {
		if instance == on.VRRP.Router.Instances[0].Name {
			v.promoted = append(v.promoted, on.Name)
		}
	}
	return v
}

func lastOf(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return names[len(names)-1]
}

// startedWith returns a settled cluster with gateways, in which the named node holds. Another one than
// lb1 needs nopreempt.
func startedWith(t testing.TB, list []Node, opt Options, holder string) *Cluster {
	t.Helper()
	opt.Gateways = true
	for n := range list {
		list[n].Off = list[n].Name != holder
	}
	c, err := New(list, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	pass(t, c, 10*time.Second)
	suffer(t, c, "all start")
	pass(t, c, 8*time.Second+c.upTo(2*time.Second))
	wantHolder(t, c, holder)
	return c
}

func wantHolder(t testing.TB, c *Cluster, want string) {
	t.Helper()
	for _, a := range c.Addresses() {
		if got := c.Holders(a); !slices.Equal(got, []string{want}) {
			t.Errorf("seed %d: %s is held by %v, want %s", c.opt.Seed, a, got, want)
		}
	}
}

// takeovers returns the nodes that have begun to answer for the first address since a time, in order.
func takeovers(c *Cluster, since time.Duration) (out []string) {
	for _, x := range c.Tenures() {
		if x.From > since && x.Address == c.Addresses()[0] {
			out = append(out, x.Node)
		}
	}
	return out
}

// pauseHost stops a node's daemon, and drops its frames meanwhile.
func pauseHost(t testing.TB, c *Cluster, node, length string) {
	t.Helper()
	suffer(t, c, node+" cut off for "+length)
	suffer(t, c, node+" freezes for "+length)
}

func TestSuccessorStaysWhenTheHolderReturns(t *testing.T) {
	for _, x := range []struct {
		name, policy, conf string
		count              int
		opt                Options
		length             time.Duration
	}{
		{"pair", "pair", one, 2, Options{}, 600 * time.Millisecond},
		{"pair, long", "pair", one, 2, Options{}, 12 * time.Second},
		{"no gateway", "pair", one, 2, Options{Unrouted: true}, time.Second},
		{"with a neighbour", "pair", onLink, 2, Options{Backends: true}, 400 * time.Millisecond},
		{"with a neighbour, VRRP's timer", "availability", onLink, 2, Options{Backends: true}, 6 * time.Second},
		{"sync group and others", "pair", manyInstances(5), 2, Options{}, time.Second},
		{"VRRP's timer", "availability", one, 2, Options{}, 6 * time.Second},
		{"VRRP's timer, long", "availability", one, 2, Options{}, 30 * time.Second},
		{"three nodes", "availability", one, 3, Options{Backends: true}, 6 * time.Second},
	} {
		for _, paused := range []bool{false, true} {
			t.Run(fmt.Sprint(x.name, ", paused ", paused), func(t *testing.T) {
				for seed := range uint64(4) {
					x.opt.Seed = seed
					c := startedWith(t, nodes(t, x.count, x.policy, withLines(x.conf, "nopreempt")), x.opt, "lb1")
					view := watchClients(c)
					if paused {
						pauseHost(t, c, "lb1", x.length.String())
					} else {
						suffer(t, c, "lb1 cut off for "+x.length.String())
					}
					pass(t, c, x.length)
					announced := view.announcements
					pass(t, c, 1100*time.Millisecond)
					wantHolder(t, c, "lb2")
					if view.announcements == announced {
						t.Errorf("seed %d: the winner has not announced the address", seed)
					}
					pass(t, c, 10*time.Second)
					wantHolder(t, c, "lb2")
					if want := []string{"lb2"}; !slices.Equal(view.announcers, want) || !slices.Equal(view.promoted, want) {
						t.Errorf("seed %d: got %+v, want only lb2 to announce and to run its scripts", seed, view)
					}
				}
			})
		}
	}
}

// The returning holder may send an advert before it concedes, and it does not resign. Status must not take
// that advert for a second holder.
func TestSuccessorRecordsThatTheHolderHasConceded(t *testing.T) {
	for _, count := range []int{2, 3} {
		for seed := range uint64(8) {
			c := startedWith(t, nodes(t, count, "availability", withLines(one, "nopreempt")), Options{Seed: seed}, "lb1")
			successor := c.nodes[1].process.speaker
			if last, _ := successor.Senders(0).Latest(); last.Released {
				t.Errorf("%d nodes, seed %d: the holder counts as released", count, seed)
			}
			suffer(t, c, "lb1 cut off for 6s")
			pass(t, c, 7100*time.Millisecond)
			wantHolder(t, c, "lb2")
			if last, _ := successor.Senders(0).Latest(); !last.Released {
				t.Errorf("%d nodes, seed %d: got the last advert %+v, want it released", count, seed, last)
			}
		}
	}
}

// A holder reads its sockets before it serves the overdue timers. Here the successor's notice is already
// waiting, as the reply to a datagram that was delayed.
func TestHolderConcedesToANoticeThatArrivedDuringItsStall(t *testing.T) {
	for seed := range uint64(4) {
		c := startedWith(t, nodes(t, 2, "pair", withLines(one, "nopreempt")), Options{Seed: seed}, "lb1")
		view := watchClients(c)
		holder := c.nodes[0]
		holder.lag = 600 * time.Millisecond
		pass(t, c, 100*time.Millisecond)
		holder.lag = 0
		suffer(t, c, "lb1 cut off for 450ms")
		suffer(t, c, "lb1 freezes for 610ms")
		pass(t, c, 5*time.Second)
		wantHolder(t, c, "lb2")
		if !slices.Equal(view.announcers, []string{"lb2"}) {
			t.Errorf("seed %d: %v have announced the address, want only lb2", seed, view.announcers)
		}
	}
}

// Each site has a router with the gateway's address, so neither node misses it.
func TestHolderStaysWhenBothSidesHaveAGateway(t *testing.T) {
	for _, policy := range []string{"pair", "availability"} {
		for _, lines := range []string{"", "nopreempt"} {
			c := startedWith(t, nodes(t, 2, policy, withLines(onLink, lines)), Options{}, "lb1")
			view, since := watchClients(c), c.now
			suffer(t, c, "lb1 cut from lb2 for 10s")
			pass(t, c, 20*time.Second)
			wantHolder(t, c, "lb1")
			if moved := takeovers(c, since); !slices.Equal(moved, []string{"lb2"}) {
				t.Errorf("%s %s: got the takeovers %v, want one by lb2 while lb1 keeps the address", policy, lines, moved)
			}
			if lastOf(view.announcers) != "lb1" || lastOf(view.promoted) != "lb1" {
				t.Errorf("%s %s: got %+v, want lb1 to announce and to run its scripts last", policy, lines, view)
			}
		}
	}
}

// The holder misses such a gateway too, which must not count as a fault of its own port.
func TestHolderStaysWhenTheGatewayNeverReplies(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", withLines(onLink, "nopreempt")), Options{Backends: true, DeadGateway: true}, "lb1")
	pass(t, c, time.Minute)
	since := c.now
	suffer(t, c, "lb2 cut off for 2s")
	pass(t, c, 10*time.Second)
	wantHolder(t, c, "lb1")
	if moved := takeovers(c, since); !slices.Equal(moved, []string{"lb2"}) {
		t.Errorf("got the takeovers %v, want one by lb2 while lb1 keeps the address", moved)
	}
}

func TestPausedHolderConcedesWithoutProbes(t *testing.T) {
	for _, line := range []string{"lan_probe off", "advert_transport udp 7950"} {
		c := startedWith(t, nodes(t, 2, "availability", withLines(one, "nopreempt\n"+line)), Options{}, "lb1")
		pauseHost(t, c, "lb1", "6s")
		pass(t, c, 15*time.Second)
		wantHolder(t, c, "lb2")
	}
}

func TestReplacedHolderPreemptsAsABackup(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", one), Options{}, "lb1")
	view := watchClients(c)
	pauseHost(t, c, "lb1", "1s")
	pass(t, c, 2*time.Second)
	wantHolder(t, c, "lb2")
	pass(t, c, 500*time.Millisecond)
	view.announcements = 0
	pass(t, c, 2500*time.Millisecond)
	wantHolder(t, c, "lb1")
	if want := []string{"lb2", "lb1"}; !slices.Equal(view.promoted, want) || !slices.Equal(view.announcers, want) {
		t.Errorf("got %+v, want one run of the scripts for each of the two moves", view)
	}
	if view.announcements != 1 {
		t.Errorf("the preemption was announced %d times, want once", view.announcements)
	}
}

func TestHolderStaysWhenItsBackupWasCutOff(t *testing.T) {
	for _, x := range []struct {
		name, policy, fault, holder string
		count                       int
		opt                         Options
	}{
		{"alone", "pair", "lb1 cut off", "lb2", 2, Options{}},
		{"with a neighbour", "pair", "lb1 cut off", "lb2", 2, Options{Backends: true}},
		{"VRRP's timer", "availability", "lb1 cut off", "lb2", 2, Options{Backends: true}},
		{"with another backup", "availability", "lb1,lb3 cut off", "lb2", 3, Options{}},
		{"the mesh works", "pair", "lb1 cut from the lan", "lb2", 2, Options{Backends: true}},
		{"lower priority", "pair", "lb2 cut off", "lb1", 2, Options{Backends: true}},
		{"no gateway", "pair", "lb2 cut off", "lb1", 2, Options{Backends: true, Unrouted: true}},
	} {
		t.Run(x.name, func(t *testing.T) {
			for seed := range uint64(6) {
				x.opt.Seed = seed
				c := startedWith(t, nodes(t, x.count, x.policy, withLines(onLink, "nopreempt")), x.opt, x.holder)
				view, since := watchClients(c), c.now
				length := 5*time.Second + c.upTo(10*time.Second)
				suffer(t, c, x.fault+" for "+length.String())
				pass(t, c, length+5*time.Second)
				wantHolder(t, c, x.holder)
				switch moved := takeovers(c, since); {
				case slices.Contains(moved, x.holder):
					t.Errorf("seed %d: got the takeovers %v, want the holder to keep the address", seed, moved)
				case len(moved) > 0 && (lastOf(view.announcers) != x.holder || !slices.Equal(view.promoted[len(moved):], []string{x.holder})):
					t.Errorf("seed %d: got %+v, want %s to announce and to run its scripts once more", seed, view, x.holder)
				}
			}
		})
	}
}

func TestPrioritiesDecideWithoutEvidence(t *testing.T) {
	weighted := strings.Replace(tracked, "chk\n}", "chk weight -10\n}", 1)
	for name, x := range map[string]struct {
		conf   string
		before []string
	}{
		"no probes":               {withLines(one, "lan_probe off"), nil},
		"no peer link":            {one, []string{"lb1 cut from the mesh"}},
		"the successor is sick":   {weighted, []string{"lb2 loses " + checkID}},
		"the holder is the owner": {strings.Replace(one, "priority PRIORITY", "@lb1 priority 255\n@lb2 priority 100", 1), nil},
	} {
		t.Run(name, func(t *testing.T) {
			c := startedWith(t, nodes(t, 2, "availability", x.conf), Options{}, "lb1")
			for _, fault := range x.before {
				suffer(t, c, fault)
			}
			view := watchClients(c)
			suffer(t, c, "lb1 cut off for 6s")
			pass(t, c, 7500*time.Millisecond)
			wantHolder(t, c, "lb1")
			if lastOf(view.announcers) != "lb1" {
				t.Errorf("got the announcements of %v, want lb1's last", view.announcers)
			}
		})
	}
}

// It may lack addresses that the holder has.
func TestOutdatedSuccessorYieldsToTheHolder(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", withLines(one, "nopreempt")), Options{}, "lb1")
	c.nodes[1].do(func(p *process) { p.speaker.SetStanding(outdated.Standing{Behind: true, Outdated: true}) })
	suffer(t, c, "lb1 cut off for 1s")
	pass(t, c, 900*time.Millisecond)
	since := c.now
	pass(t, c, 5*time.Second)
	wantHolder(t, c, "lb1")
	if got := takeovers(c, since); len(got) > 0 {
		t.Errorf("got the takeovers %v, want lb1 to stay", got)
	}
}

// Its port may return before it has a probe to spare.
func TestSuccessorThatMissesItsGatewayHasTheLowestPriorityAtOnce(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", withLines(one, "nopreempt")), Options{Backends: true}, "lb2")
	suffer(t, c, "lb1 cut off")
	for len(c.Holders(c.Addresses()[0])) < 2 && c.now < time.Minute {
		pass(t, c, time.Millisecond)
	}
	if v, _ := c.nodes[0].process.speaker.Instance(0); v.Effective != 1 {
		t.Errorf("got the priority %d, want 1", v.Effective)
	}
}

// Until then it answers beside the holder.
func TestCutOffSuccessorOfAPairYieldsSoonAfterTheLANHeals(t *testing.T) {
	for seed := range uint64(5) {
		c := startedWith(t, nodes(t, 2, "pair", withLines(one, "nopreempt")), Options{Seed: seed, Backends: true}, "lb1")
		c.closed = true
		suffer(t, c, "lb2 cut from the mesh") // the kernels need up to a second to find each other
		length := 5*time.Second + c.upTo(time.Second)
		suffer(t, c, "lb2 cut off for "+length.String())
		pass(t, c, length+30*time.Millisecond)
		wantHolder(t, c, "lb1")
	}
}

func TestSuccessorWithoutAGatewayInvitesNoPreemption(t *testing.T) {
	c := startedWith(t, nodes(t, 3, "availability", strings.Replace(one, "PRIORITY", "100", 1)), Options{}, "lb1")
	c.nodes[1].unplugged, c.nodes[2].unplugged = 1, 1 // only from the gateway
	suffer(t, c, "lb1 dies")
	pass(t, c, 4*time.Second)
	since := c.now
	pass(t, c, 15*time.Second)
	if got := takeovers(c, since); len(got) > 0 {
		t.Errorf("got the further takeovers %v", got)
	}
}

func TestHolderOfAnotherPartOfTheLANIsLeftAlone(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "availability", withLines(onLink, "nopreempt")), Options{Backends: true}, "lb1")
	since := c.now
	suffer(t, c, "lb1 cut from the lan for 20s")
	pass(t, c, 19*time.Second)
	if got := c.Holders(c.Addresses()[0]); len(got) != 2 || hasHeldSince(c, "lb1", since) {
		t.Errorf("got the holders %v after the takeovers %v, want lb1 to keep serving its part", got, takeovers(c, since))
	}
	pass(t, c, 5*time.Second)
	wantHolder(t, c, "lb2")
}

// The returning holder may hear first from the node in between, and run its scripts before it concedes.
func TestSuccessorOfASuccessorStays(t *testing.T) {
	for seed := range uint64(12) {
		c := startedWith(t, nodes(t, 3, "availability", withLines(tracked, "nopreempt")), Options{Seed: seed}, "lb1")
		view := watchClients(c)
		suffer(t, c, []string{"lb1 cut off for 5500ms", "lb1 cut off for 8s"}[seed%2])
		pass(t, c, 3500*time.Millisecond)
		suffer(t, c, "lb2 loses "+checkID)
		pass(t, c, 10*time.Second)
		wantHolder(t, c, "lb3")
		if lastOf(view.promoted) != "lb3" {
			t.Errorf("seed %d: got the scripts of %v, want lb3's last", seed, view.promoted)
		}
	}
}

// besideKeepalived returns a pair in which lb1 holds, and a router outside the cluster has held before.
func besideKeepalived(t *testing.T) *Cluster {
	t.Helper()
	conf := withLines(tracked, "nopreempt")
	list := append(nodes(t, 2, "pair", conf), nodes(t, 3, "", conf)[2])
	c := startedWith(t, list, Options{}, "lb3")
	suffer(t, c, "lb3 stops")
	pass(t, c, 8*time.Second)
	wantHolder(t, c, "lb1")
	return c
}

func TestPairBesideKeepalivedKeepsToVRRP(t *testing.T) {
	c := besideKeepalived(t)
	suffer(t, c, "lb1 cut off for 6s")
	if got := timeToTakeOver(t, c); got < 2*time.Second {
		t.Errorf("got a takeover after %v, want VRRP's timer", got)
	}
	pass(t, c, 6*time.Second)
	wantHolder(t, c, "lb1")
	suffer(t, c, "all lose "+checkID+" for 600ms")
	pass(t, c, 600*time.Millisecond)
	if got := timeToServe(t, c); got < 3*time.Second {
		t.Errorf("served again after %v, want VRRP's timer", got)
	}
}

func TestHolderLearnsOfATermThatEndedUnseen(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "availability", tracked), Options{}, "lb1")
	view := watchClients(c)
	suffer(t, c, "lb2 cut off for 6s")
	pass(t, c, 5*time.Second)
	suffer(t, c, "lb2 loses "+checkID)
	pass(t, c, 5*time.Second)
	if want := []string{"lb2", "lb1"}; !slices.Equal(view.promoted, want) {
		t.Errorf("got the scripts of %v, want %v", view.promoted, want)
	}
}

func TestRestartedHolderKeepsTheAgeOfItsScripts(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "availability", withLines(one, "nopreempt\nlan_probe off")), Options{}, "lb1")
	view := watchClients(c)
	suffer(t, c, "lb2 cut off for 9s")
	pass(t, c, 6*time.Second)
	suffer(t, c, "all restart")
	pass(t, c, 8*time.Second)
	if want := []string{"lb2", "lb1"}; !slices.Equal(view.promoted, want) {
		t.Errorf("got the scripts of %v, want %v", view.promoted, want)
	}
}

func TestHolderDoesNotDefendItsAddressRightAfterAStall(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "pair", one), Options{}, "lb1")
	isRestrained := func() bool { return c.nodes[0].process.speaker.Availability.RestrainedUntil(0) > c.nodes[0].clock() }
	suffer(t, c, "lb1 freezes for 300ms")
	pass(t, c, 310*time.Millisecond)
	first := isRestrained()
	pass(t, c, 50*time.Millisecond)
	if later := isRestrained(); !first || later {
		t.Errorf("restrained after 10 ms: %t, after 60 ms: %t", first, later)
	}
}

// Its announcements were lost, and the holder's port returns even later.
func TestCutOffSuccessorAnnouncesOnceItReachesTheGateway(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "availability", withLines(one, "nopreempt\ngarp_master_delay 0")), Options{}, "lb2")
	view := watchClients(c)
	suffer(t, c, "lb1 cut off for 5s")
	suffer(t, c, "lb2 cut off for 12s")
	pass(t, c, 11*time.Second)
	if !slices.Equal(view.announcers, []string{"lb1"}) {
		t.Errorf("got the announcements of %v, want lb1's", view.announcers)
	}
	pass(t, c, 5*time.Second)
	wantHolder(t, c, "lb1")
}

func TestRebootedHolderPreemptsItsSuccessor(t *testing.T) {
	for _, mesh := range []string{"all heal", "lb1 cut from the mesh"} {
		c := startedWith(t, nodes(t, 2, "availability", one), Options{}, "lb1")
		suffer(t, c, mesh)
		suffer(t, c, "lb1 dies for 8s")
		since := c.now
		pass(t, c, 13*time.Second)
		wantHolder(t, c, "lb1")
		if got := takeovers(c, since); !slices.Equal(got, []string{"lb2", "lb1"}) {
			t.Errorf("%s: got the takeovers %v, want lb2 and lb1", mesh, got)
		}
	}
}

// searchMeetings makes two holders meet many times, on a network that may lose, delay or block their
// messages. They must never both release the address, and never both keep it.
func searchMeetings(t testing.TB, s *scenario, seed uint64, watch observers) string {
	t.Helper()
	rnd := rand.New(rand.NewPCG(seed, 2))
	conf := withLines(one, "nopreempt")
	if rnd.IntN(3) == 0 {
		conf = strings.Replace(conf, "PRIORITY", "100", 1)
	}
	opt := Options{Seed: seed, Log: watch.log, Wire: watch.wire, Gateways: true, Backends: rnd.IntN(2) == 0, Unrouted: rnd.IntN(3) == 0}
	c, err := New(nodes(t, s.nodes, s.policy, conf), opt)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	view, vip := watchClients(c), c.Addresses()[0]
	pass(t, c, beginning)
	for range 8 {
		victim := c.nodes[rnd.IntN(s.nodes)]
		length := time.Millisecond + c.upTo([]time.Duration{time.Second, 12 * time.Second}[rnd.IntN(2)])
		suffer(t, c, victim.Name+" cut off for "+length.String())
		if rnd.IntN(2) == 0 {
			suffer(t, c, victim.Name+" freezes for "+length.String())
		}
		pass(t, c, length-time.Millisecond)
		before, since := c.Holders(vip), c.now
		if len(before) < 2 {
			pass(t, c, 10*time.Second)
			continue
		}
		reliable := disturbMeeting(t, c, rnd)
		lostItsLAN := entersFault(t, c, 10*time.Second) // lost probes can fail a holder's test of its LAN
		holders := c.Holders(vip)
		isGap := func(x Shift) bool { return len(x.Nodes) == 0 }
		switch shifts := c.Shifts(since); {
		case !lostItsLAN && slices.ContainsFunc(shifts, isGap):
			return "both yielded: " + shifts[slices.IndexFunc(shifts, isGap)].String()
		case len(holders) != 1:
			return fmt.Sprintf("not settled: held by %v at %v", holders, c.now)
		case lastOf(view.announcers) != holders[0]:
			return fmt.Sprintf("stale ARP cache: %s holds at %v, after the announcements of %v", holders[0], c.now, view.announcers)
		case reliable && lastOf(view.promoted) != holders[0]:
			return fmt.Sprintf("wrong primary: %s holds at %v, after the scripts of %v", holders[0], c.now, view.promoted)
		}
		view.promoted = holders
	}
	return searchRecovery(t, c, "")
}

// entersFault lets time pass, and reports whether a node was seen in FAULT.
func entersFault(t testing.TB, c *Cluster, d time.Duration) (seen bool) {
	t.Helper()
	for end := c.now + d; c.now < end; pass(t, c, 50*time.Millisecond) {
		for _, n := range c.nodes {
			v, _ := n.process.speaker.Instance(0)
			seen = seen || v.State == vrrp.Fault
		}
	}
	return seen
}

// disturbMeeting may disturb the next two seconds, and reports whether the peer link loses nothing.
func disturbMeeting(t testing.TB, c *Cluster, rnd *rand.Rand) (reliable bool) {
	t.Helper()
	n := c.nodes[rnd.IntN(len(c.nodes))]
	length := (time.Millisecond + c.upTo(2*time.Second)).String()
	switch rnd.IntN(6) {
	case 0:
		c.drops = 30
		c.after(1500*time.Millisecond, func() { c.drops = 0 })
	case 1:
		c.closed = true
		suffer(t, c, n.Name+" deaf on the mesh for "+length)
		c.after(2*time.Second, func() { c.closed = false })
	case 2:
		suffer(t, c, n.Name+" adverts filtered for "+length)
		return true
	case 3:
		n.Away = c.upTo(800 * time.Millisecond) // only datagrams are late
		c.closed = true
		c.after(2*time.Second, func() { n.Away, c.closed = 0, false })
	default:
		return true
	}
	return false
}
