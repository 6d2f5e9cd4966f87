package sim

import (
	"slices"
	"strings"
	"testing"
	"time"
)

// onPort starts three nodes, or two nodes with a witness and a host that only replies to probes. The
// mesh has its own network.
func onPort(t *testing.T, count int, seed uint64, opt Options) (s *Cluster, states *int) {
	t.Helper()
	list := nodes(t, count, "quick", one)
	if count == 2 {
		host := nodes(t, 1, "", strings.NewReplacer("id 51", "id 99", "0.100", "0.200").Replace(one))[0]
		host.Name = "host"
		list = append(list, Node{Name: "w", Mesh: true, Witness: true}, host)
	}
	states = new(int)
	opt.Seed, opt.Log = seed, func(_ time.Duration, text string) {
		if strings.Contains(text, "MASTER -> ") || strings.Contains(text, " -> MASTER") {
			*states++
		}
	}
	s, err := New(list, opt)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(s.Close)
	pass(t, s, 20*time.Second+time.Duration(seed)*97*time.Millisecond)
	return s, states
}

// The holder's switch port dies. Its link stays up, and the mesh uses another path.
func TestHolderWithADeadPortIsReplacedSoon(t *testing.T) {
	for _, count := range []int{2, 3} {
		for _, receives := range []bool{false, true} {
			for seed := range uint64(3) {
				s, _ := onPort(t, count, seed, Options{})
				vip, since := s.Addresses()[0], s.Now()
				for k := range s.nodes[1:] {
					s.routes.lan[0][k+1]++
					if !receives {
						s.routes.lan[k+1][0]++
					}
				}
				for !slices.Equal(s.Holders(vip), []string{"lb2"}) && s.Now() < since+5*time.Second {
					pass(t, s, time.Millisecond)
				}
				took := s.Now() - since
				t.Logf("%d nodes, receives %t: %v", count, receives, took)
				if maxTime := 700 * time.Millisecond; took > maxTime && !receives || took > maxTime+400*time.Millisecond {
					t.Errorf("%d nodes, receives %t, seed %d: replaced after %v", count, receives, seed, took)
				}
				pass(t, s, 5*time.Second)
				suffer(t, s, "all heals")
				pass(t, s, 10*time.Second)
				if got := s.Holders(vip); !slices.Equal(got, []string{"lb1"}) || len(s.Forbidden()) > 0 {
					t.Errorf("%d nodes, seed %d: when the port works again it is held by %v; %v", count, seed, got, s.Forbidden())
				}
			}
		}
	}
}

// If a firewall on the LAN blocks the datagrams, the holder has a longer failover time and reports
// why.
func TestHolderReportsBlockedLAN(t *testing.T) {
	s, _ := onPort(t, 3, 1, Options{})
	p := s.nodes[0].process
	for _, closed := range []bool{false, true, false} {
		s.closed = closed
		pass(t, s, 15*time.Second)
		if _, why := p.speaker.Quorum.LeaseDuration(p.ids[0]); strings.Contains(string(why), "is blocked on its LAN") != closed {
			t.Errorf("blocked: %t; the reason is %q", closed, why)
		}
	}
}

// Faults of the LAN that are no reason to replace the holder.
func TestHolderOnATroubledLANStays(t *testing.T) {
	for name, trouble := range map[string]func(*Cluster){
		"a backup has a dead port":  func(s *Cluster) { blockBoth(s.nodes[1:2], []*node{s.nodes[0], s.nodes[2]}, 1, s.routes.lan) },
		"a backup does not hear it": func(s *Cluster) { s.routes.lan[0][1]++ },
		"it does not hear a backup": func(s *Cluster) { s.routes.lan[1][0]++ },
		"the whole LAN is dead":     func(s *Cluster) { blockBoth(s.nodes, s.nodes, 1, s.routes.lan) },
		"the port is dead for 150 ms": func(s *Cluster) {
			blockBoth(s.nodes[:1], s.nodes[1:], 1, s.routes.lan)
			s.after(150*time.Millisecond, func() { blockBoth(s.nodes[:1], s.nodes[1:], -1, s.routes.lan) })
		},
	} {
		for seed := range uint64(2) {
			s, states := onPort(t, 3, seed, Options{})
			before := *states
			trouble(s)
			pass(t, s, 2*time.Second)
			if *states != before || !slices.Equal(s.Holders(s.Addresses()[0]), []string{"lb1"}) {
				t.Errorf("%s, seed %d: held by %v, %d changes of state", name, seed, s.Holders(s.Addresses()[0]), *states-before)
			}
		}
	}
}

// The LAN is briefly split, with a replying host in each part. Later the better node gets the
// address, although it can only notify the holder over the mesh.
func TestHolderYieldsAfterAShortSplit(t *testing.T) {
	text := "vrrp_script service {\n    script /bin/true\n    weight -60\n}\n" + strings.Replace(one, "    virtual_ipaddress", "    track_script {\n        service\n    }\n    virtual_ipaddress", 1)
	for _, lasts := range []time.Duration{time.Second, 5 * time.Second} {
		host := nodes(t, 1, "", strings.NewReplacer("id 51", "id 99", "0.100", "0.200").Replace(one))[0]
		host.Name = "host"
		s, err := New(append(nodes(t, 3, "quick", text), host), Options{Seed: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		pass(t, s, 20*time.Second)
		one, other := []*node{s.nodes[0], s.nodes[3]}, s.nodes[1:3]
		blockBoth(one, other, 1, s.routes.lan)
		pass(t, s, lasts)
		blockBoth(one, other, -1, s.routes.lan)
		pass(t, s, time.Minute)
		suffer(t, s, "lb1 loses script:service")
		pass(t, s, 20*time.Second)
		if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, []string{"lb2"}) {
			t.Errorf("split for %v: held by %v", lasts, got)
		}
	}
}
