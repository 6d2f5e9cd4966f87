package sim

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"
)

// Under failover_speed quick the lease is the heartbeat: a holder that has died is replaced when
// its lease ends, whatever the interval of adverts is.
func TestQuickTakeovers(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct {
		fault   string
		holders []string
		maxTime time.Duration // the longest time without a holder
	}{
		{"lb1 dies", []string{"lb2"}, 400 * ms},
		{"lb1 crashes", []string{"lb2"}, 400 * ms},
		{"lb1 freezes", []string{"lb2"}, 400 * ms},
		{"lb1 cut off", []string{"lb2"}, 400 * ms},
		{"lb1 stops", []string{"lb2"}, 30 * ms},
		{"lb1 loses its vrrp process", []string{"lb2"}, 50 * ms},
		{"lb1 freezes for 250ms", []string{"lb1"}, 50 * ms},
		{"lb2,lb3 stops", []string{"lb1"}, 0},
		{"lb2 dies", []string{"lb1"}, 0},
		{"lb1 cut from the lan", []string{"lb2"}, 30 * ms},
		{"all cut from the mesh for 1s", []string{"lb1"}, 0}, // the LAN carries leases too
		{"all cut off for 1s", []string{"lb1"}, time.Second},
	} {
		for seed := range uint64(5) {
			s, err := New(nodes(t, 3, "quick", one), Options{Seed: seed})
			if err != nil {
				t.Fatal(err)
			}
			pass(t, s, 20*time.Second+time.Duration(seed)*77*ms)
			since := s.Now()
			suffer(t, s, c.fault)
			pass(t, s, 2*time.Second)
			if got := s.Holders(s.Addresses()[0]); !slices.Equal(got, c.holders) {
				t.Errorf("%s, seed %d: held by %v", c.fault, seed, got)
			}
			for _, x := range s.Shifts(since) {
				t.Logf("%s: %v %v", c.fault, x, x.To-x.From)
				if x.To-x.From > c.maxTime || len(x.Nodes) > 0 {
					t.Errorf("%s, seed %d: %v", c.fault, seed, x)
				}
			}
			if len(s.Forbidden()) > 0 {
				t.Errorf("%s, seed %d: %v", c.fault, seed, s.Forbidden()[0])
			}
			s.Close()
		}
	}
}

// A holder that stalls for longer than its lease is replaced. When it resumes it is silent, and not
// a second holder. It takes the address back after running without stalls for some seconds.
func TestReplacedHolderIsNotASecondHolder(t *testing.T) {
	for _, pause := range []time.Duration{700 * time.Millisecond, 5 * time.Second} {
		var said []string
		s, err := New(nodes(t, 3, "quick", one), Options{Seed: 1, Log: func(_ time.Duration, text string) {
			if strings.Contains(text, "two holders") {
				said = append(said, text)
			}
		}})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		suffer(t, s, "lb1 freezes for "+pause.String())
		pass(t, s, pause+4500*time.Millisecond)
		if got := s.Holders(s.Addresses()[0]); len(said) > 0 || !slices.Equal(got, []string{"lb2"}) {
			t.Errorf("after %v: held by %v; %q", pause, got, said)
		}
	}
}

// Short leases are also renewed over the LANs, at no extra cost for a holder with hundreds of VLANs.
func TestShortLeasesUseFewLANs(t *testing.T) {
	var many strings.Builder
	for n := range 20 {
		many.WriteString(strings.NewReplacer("VI_1", fmt.Sprintf("VI_%d", n), "eth0", fmt.Sprintf("eth%d", n), "10.0.0", fmt.Sprintf("10.0.%d", n)).Replace(one))
	}
	var used [2][]string
	for n, conf := range []string{one, many.String()} {
		s, err := New(nodes(t, 2, "quick", conf), Options{Seed: 5})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		for _, x := range s.nodes {
			for _, k := range x.process.sockets {
				if k.local.IsValid() && k.local.Addr() != meshAddress(x.id) {
					used[n] = append(used[n], netip.PrefixFrom(k.local.Addr(), 24).Masked().String())
				}
			}
		}
	}
	a, b := used[1][:len(used[1])/2], used[1][len(used[1])/2:]
	if len(used[0]) != 2 || len(a) != 4 || !slices.Equal(a, b) {
		t.Errorf("with one LAN they use %v, with twenty %v", used[0], used[1])
	}
}

// With failover_speed auto, a node is replaced as soon as its stall history allows. A MASTER script
// on any node means VRRP's timing.
func TestStallHistorySetsFailoverTime(t *testing.T) {
	for _, c := range []struct {
		pace, minTime, maxTime time.Duration
		script                 string // only on the successor
	}{
		{0, 2 * time.Second, 3700 * time.Millisecond, ""},
		{100 * time.Millisecond, 280 * time.Millisecond, 400 * time.Millisecond, ""},
		{100 * time.Millisecond, 280 * time.Millisecond, 400 * time.Millisecond, "notify_backup"},
		{100 * time.Millisecond, 2 * time.Second, 3700 * time.Millisecond, "notify_master"},
		{100 * time.Millisecond, 2 * time.Second, 3700 * time.Millisecond, "notify"},
		{700 * time.Millisecond, 650 * time.Millisecond, 900 * time.Millisecond, ""},
		{time.Minute, 2 * time.Second, 3700 * time.Millisecond, ""},
	} {
		conf := one
		if c.script != "" {
			conf = strings.Replace(one, "    advert_int", "@lb2 "+c.script+" /bin/true\n    advert_int", 1)
		}
		list := nodes(t, 3, "quorum", conf)
		for n := range list {
			list[n].LeaseDuration = c.pace
		}
		s, err := New(list, Options{Seed: 5})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(s.Close)
		pass(t, s, 20*time.Second)
		since := s.Now()
		suffer(t, s, "lb1 dies")
		for len(s.Holders(s.Addresses()[0])) == 0 && s.Now() < since+10*time.Second {
			pass(t, s, time.Millisecond)
		}
		if took := s.Now() - since; took < c.minTime || took > c.maxTime {
			t.Errorf("lease %v, script %q: replaced after %v", c.pace, c.script, took)
		}
	}
}

// A node that was replaced does not preempt for a while, but follows a resignation without delay.
func TestReplacedHolderFollowsAResignation(t *testing.T) {
	c := started(t, "quick", Options{Seed: 1})
	suffer(t, c, "lb1 freezes for 700ms")
	pass(t, c, 3*time.Second)
	suffer(t, c, "lb2 loses link:eth0")
	pass(t, c, 30*time.Millisecond)
	if got := c.Holders(c.Addresses()[0]); !slices.Equal(got, []string{"lb1"}) {
		t.Errorf("got the holders %v, want lb1", got)
	}
}
