package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/settings/translate"
)

// nodes returns count nodes with one configuration. PRIORITY is replaced by a priority that falls
// from node to node, and PRIORITYR by one that rises. policy may also be a timed speed under quorum,
// or "pair" for quick under availability.
func nodes(t testing.TB, count int, policy, conf string) (out []Node) {
	t.Helper()
	for n := range count {
		name := fmt.Sprintf("lb%d", n+1)
		text := strings.NewReplacer("PRIORITYR", fmt.Sprint(80+30*n), "PRIORITY", fmt.Sprint(200-30*n)).Replace(conf)
		c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{NodeID: name})
		if c == nil {
			t.Fatal(problems)
		}
		var mesh *config.Mesh
		if policy != "" {
			mesh = &config.Mesh{}
			switch {
			case policy == "pair":
				mesh.Fencing.Policy, mesh.FailoverSpeed = config.PolicyAvailability, config.SpeedQuick
			case timing.Speed(policy).IsTimed():
				mesh.Fencing.Policy, mesh.FailoverSpeed = config.PolicyQuorum, policy
			default:
				mesh.Fencing.Policy = policy
			}
		}
		v, notes := translate.VRRP(c, mesh)
		if len(notes) > 0 {
			t.Fatal(notes)
		}
		out = append(out, Node{Name: name, VRRP: v, Mesh: mesh != nil})
	}
	return out
}

const one = `vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority PRIORITY
    advert_int 1
    virtual_ipaddress {
        10.0.0.100/24
    }
}
`

// started returns a cluster that has a holder.
func started(t testing.TB, policy string, opt Options) *Cluster {
	t.Helper()
	c, err := New(nodes(t, 3, policy, one), opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	pass(t, c, 15*time.Second)
	return c
}

func pass(t testing.TB, c *Cluster, d time.Duration) {
	t.Helper()
	if err := c.Run(c.Now() + d); err != nil {
		t.Fatal(err)
	}
}

func suffer(t testing.TB, c *Cluster, text string) {
	t.Helper()
	f, err := ParseFault(text)
	if err == nil {
		err = c.Apply(f)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The simulator matches the daemon's observable behaviour: which node takes over, and when.
func TestTakeovers(t *testing.T) {
	const a, skew2 = time.Second, 336 * time.Millisecond // of priority 170
	for _, c := range []struct {
		policy, fault    string
		holders          []string
		minTime, maxTime time.Duration // bounds for the time without a holder
	}{
		{"", "lb1 dies", []string{"lb2"}, 2*a + skew2, 3*a + skew2},
		{"availability", "lb1 dies", []string{"lb2"}, 2*a + skew2, 3*a + skew2},
		{"quorum", "lb1 dies", []string{"lb2"}, 2 * a, 3*a + 2*skew2},
		{"", "lb1 stops", []string{"lb2"}, 0, skew2 + 10*time.Millisecond},
		{"availability", "lb1 stops", []string{"lb2"}, 0, 10 * time.Millisecond},
		{"quorum", "lb1 stops", []string{"lb2"}, 0, 30 * time.Millisecond},
		{"quorum", "lb1 loses link:eth0", []string{"lb2"}, 0, 30 * time.Millisecond},
		{"", "lb1 loses its vrrp process", []string{"lb1"}, 0, respawnTime + skew2 + 10*time.Millisecond},
		{"availability", "lb1 loses its vrrp process", []string{"lb1"}, 0, 10 * time.Millisecond},
		{"quorum", "lb1 loses its vrrp process", []string{"lb1"}, 0, 30 * time.Millisecond},
		{"", "lb1 freezes", []string{"lb2"}, 300 * time.Millisecond, a},
		{"", "lb1 loses link:eth0", []string{"lb2"}, 0, skew2 + 10*time.Millisecond},
		{"", "lb2 dies", []string{"lb1"}, 0, 0},
		// Without a mesh each side of a filter has its holder; with it nothing moves.
		{"", "all adverts filtered", []string{"lb1", "lb2", "lb3"}, 0, 0},
		{"availability", "all adverts filtered", []string{"lb1"}, 0, 0},
		{"", "lb1 adverts filtered", []string{"lb1", "lb2"}, 0, 0},
		{"availability", "lb1 adverts filtered", []string{"lb1"}, 0, 0},
		{"quorum", "lb1 adverts filtered", []string{"lb1"}, 0, 0},
		{"availability", "lb1 cut off", []string{"lb1", "lb2"}, 0, 0},
		{"quorum", "lb1 cut off", []string{"lb2"}, 300 * time.Millisecond, 2 * a},
		{"quorum", "lb2,lb3 cut from lb1", []string{"lb2"}, 300 * time.Millisecond, 2 * a},
	} {
		t.Run(c.policy+" "+c.fault, func(t *testing.T) {
			s := started(t, c.policy, Options{Seed: 3})
			vip := s.Addresses()[0]
			if got := s.Holders(vip); !slices.Equal(got, []string{"lb1"}) {
				t.Fatalf("at first it is held by %v", got)
			}
			since := s.Now()
			suffer(t, s, c.fault)
			pass(t, s, 15*time.Second)
			if got := s.Holders(vip); !slices.Equal(got, c.holders) {
				t.Errorf("held by %v, want %v", got, c.holders)
			}
			gone := time.Duration(0)
			for _, x := range s.Shifts(since) {
				if len(x.Nodes) == 0 {
					gone += x.To - x.From
				}
			}
			if gone < c.minTime || gone > c.maxTime {
				t.Errorf("nobody held it for %v, want %v to %v", gone, c.minTime, c.maxTime)
			}
		})
	}
}

// A lease ends between the timers of the two backups, or after both. The address moves once, to the
// better backup, except in the few cases in which the other one claims at that very instant.
func TestTheBetterBackupGetsTheNextLease(t *testing.T) {
	const runs = 60
	other := 0
	for n := range runs {
		s := started(t, "quorum", Options{Seed: uint64(n)})
		pass(t, s, time.Duration(n)*time.Second/runs)
		since := s.Now()
		suffer(t, s, "lb1 dies")
		pass(t, s, 10*time.Second)
		for _, x := range s.Tenures() {
			if x.From > since && x.Node != "lb2" {
				other++
			}
		}
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb2"}) {
			t.Errorf("run %d: held by %v", n, got)
		}
	}
	if other > runs/10 {
		t.Errorf("lb3 was first in %d of %d cases", other, runs)
	}
}

// The LAN port of one of two nodes dies. On the mesh it can still send, but it receives no queries.
func TestHolderThatNothingReachesIsReplaced(t *testing.T) {
	for _, policy := range []string{"availability", "quorum"} {
		list := nodes(t, 2, policy, one)
		list = append(list, Node{Name: "w", Mesh: true, Witness: true})
		s, err := New(list, Options{Seed: 3})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 15*time.Second)
		suffer(t, s, "lb1 cut from the lan")
		suffer(t, s, "lb1 deaf on the mesh")
		pass(t, s, 20*time.Second)
		if got := s.Holders(s.Addresses()[0]); !slices.Contains(got, "lb2") {
			t.Errorf("policy %s: nobody serves; held by %v", policy, got)
		}
		suffer(t, s, "lb1 heals")
		pass(t, s, 10*time.Second)
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb1"}) {
			t.Errorf("policy %s: after recovery it is held by %v", policy, got)
		}
	}
}

// The holder's port dies. Then it recovers, and the successor's port dies instead. The only other
// host on the LAN just replies to probes, and has expired from the kernels' neighbour tables.
func TestSuccessorsPortDiesAsTheFirstRecovers(t *testing.T) {
	list := nodes(t, 2, "availability", one)
	host := nodes(t, 1, "", strings.NewReplacer("id 51", "id 99", "0.100", "0.200").Replace(one))[0]
	host.Name = "host"
	s, err := New(append(list, host), Options{Seed: 3})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s, 15*time.Second)
	vip := netip.MustParseAddr("10.0.0.100")
	holds := func(want string) {
		t.Helper()
		if got := s.Holders(vip); !slices.Equal(got, []string{want}) {
			t.Fatalf("held by %v, want %s", got, want)
		}
	}
	holds("lb1")
	suffer(t, s, "lb1 cut from the lan")
	pass(t, s, 20*time.Second)
	holds("lb2")
	suffer(t, s, "lb1 heals")
	suffer(t, s, "lb2 cut from the lan")
	pass(t, s, 2*time.Second)
	holds("lb1")
}

// Without the gate, a frozen daemon's kernel answers alongside its successor. The check must detect
// that.
func TestTwoHoldersAreSeen(t *testing.T) {
	for _, off := range []bool{false, true} {
		s := started(t, "quorum", Options{NoGate: off})
		suffer(t, s, "lb1 freezes for 8s")
		pass(t, s, 15*time.Second)
		if seen := len(s.Forbidden()) > 0; seen != off {
			t.Errorf("without the gate %t: two holders %v", off, s.Forbidden())
		}
	}
}

// A holder that resumes after a stall finds its successor's adverts queued. Its kernel has been
// silent meanwhile, so two holders must not be reported.
func TestStalledHolderDoesNotReportTwoHolders(t *testing.T) {
	for _, policy := range []string{"availability", "quorum"} {
		var logged []string
		s := started(t, policy, Options{Log: func(_ time.Duration, text string) { logged = append(logged, text) }})
		suffer(t, s, "lb1 freezes for 20s")
		pass(t, s, 40*time.Second)
		log := strings.Join(logged, "\n")
		if !strings.Contains(log, "lb2: VI_1 BACKUP -> MASTER") || strings.Contains(log, "two holders") || len(s.Forbidden()) > 0 {
			t.Errorf("policy %s:\n%s", policy, log)
		}
	}
}

func TestParseFault(t *testing.T) {
	for text, want := range map[string]string{
		"lb1 dies": "", "lb1,lb2 die for 5s": "", "all freeze": "", "lb1 cut from lb2,lb3 for 1m": "", "lb1 cut from the mesh": "", "lb1 deaf on the mesh for 3s": "",
		"lb1 loses link:eth0": "", "lb1 cut from": "unknown event", "lb1": "expected a node", "lb1 melts": "unknown event", "lb1 dies for ever": "not a duration",
	} {
		_, err := ParseFault(text)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
	s := started(t, "", Options{})
	for text, want := range map[string]string{"lb9 dies": "lb1, lb2, lb3", "lb1 cut from lb9": "unknown node", "lb1 loses script:x": "link:eth0"} {
		f, err := ParseFault(text)
		if err != nil {
			t.Fatal(err)
		}
		if err := s.Apply(f); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func (s Shift) String() string {
	who := "nobody"
	if len(s.Nodes) > 0 {
		who = fmt.Sprint(s.Nodes)
	}
	return fmt.Sprintf("%s from %.3f s to %.3f s: %s", s.Address, s.From.Seconds(), s.To.Seconds(), who)
}
