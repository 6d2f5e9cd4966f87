package sim

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

// The scenario "sites" draws a configuration (this file) and a story of faults (story_test.go). It checks that
// the cluster serves no worse than plain VRRP (baseline_test.go), and that it comes to rest (rest_test.go).

const (
	clientLAN = "eth0" // has the virtual addresses, the gateway and the clients
	syncLAN   = "eth1" // carries only adverts
)

// site is a configuration and its network.
type site struct {
	policy    string          // as for nodes
	intervals []time.Duration // the advert_int of each router
	instances int
	keywords  []string // of all instances

	subnet     string // the first three bytes of the addresses
	advertLAN  string // clientLAN or syncLAN
	oneNetwork bool   // the cluster has no network of its own, and uses clientLAN
	unrouted   bool   // see Options.Unrouted
	witness    bool

	grouped bool // all instances are one sync group
	// In a group, the last instance may have another name on one router, or be missing there. -1: on none.
	renamedOn, missingOn int
}

func pick[T any](dice *rand.Rand, choices ...T) T { return choices[dice.IntN(len(choices))] }

func oneIn(dice *rand.Rand, n int) bool { return dice.IntN(n) == 0 }

func drawSite(dice *rand.Rand) *site {
	s := &site{
		policy: pick(dice, "availability", "pair", "quorum", "quick"), instances: pick(dice, 1, 1, 2, 3),
		advertLAN: pick(dice, clientLAN, clientLAN, clientLAN, syncLAN), oneNetwork: oneIn(dice, 4), unrouted: oneIn(dice, 4),
	}
	s.grouped = s.instances > 1 && oneIn(dice, 2)
	s.subnet = pick(dice, "169.254.5", "169.254.5", "10.0.0") // with the gateway inside, or outside
	if s.oneNetwork {
		s.subnet = "100.64.0" // see meshAddress
	}
	routers := pick(dice, 2, 3)
	if s.policy == "pair" {
		routers = 2
	}
	s.renamedOn, s.missingOn = -1, -1
	if s.grouped && oneIn(dice, 2) {
		*pick(dice, &s.renamedOn, &s.missingOn) = dice.IntN(routers)
	}
	s.witness = routers == 2 && s.hasLeases()
	intervals := []time.Duration{300 * time.Millisecond, time.Second, time.Second, 3 * time.Second}
	s.intervals = slices.Repeat([]time.Duration{pick(dice, intervals...)}, routers)
	if oneIn(dice, 3) {
		for k := range s.intervals {
			s.intervals[k] = pick(dice, intervals...)
		}
	}
	s.keywords = pick(dice, nil, nil, []string{"nopreempt"}, []string{"nopreempt"}, []string{"preempt_delay 5"})
	if oneIn(dice, 2) {
		s.keywords = append(s.keywords, "dont_track_primary")
	}
	if oneIn(dice, 8) {
		s.keywords = append(s.keywords, "lan_probe off")
	}
	return s
}

func (s *site) hasLeases() bool { return s.policy == "quorum" || s.policy == "quick" }

// interval returns the longest advert interval.
func (s *site) interval() time.Duration { return slices.Max(s.intervals) }

// timeout returns the longest time for which a VRRP backup waits for an advert.
func (s *site) timeout() time.Duration { return 3*s.interval() + s.interval()/2 }

// file returns the configuration of a router. An edit removes the last instance.
func (s *site) file(router int, isEdited bool) string {
	count := s.instances
	if isEdited || router == s.missingOn {
		count--
	}
	var b, members strings.Builder
	b.WriteString("global_defs {\nvrrp_version 3\n}\nvrrp_script chk {\nscript /bin/true\n}\n")
	for k := range count {
		name := fmt.Sprintf("VI_%d", k+1)
		if router == s.renamedOn && k == s.instances-1 {
			name = "VI_last"
		}
		fmt.Fprintln(&members, name)
		fmt.Fprintf(&b, "vrrp_instance %s {\nstate BACKUP\ninterface %s\nvirtual_router_id %d\npriority PRIORITY\nadvert_int %g\n%s\n",
			name, s.advertLAN, 51+k, s.intervals[router].Seconds(), strings.Join(s.keywords, "\n"))
		fmt.Fprintf(&b, "track_script {\nchk\n}\nvirtual_ipaddress {\n%s.%d/16 dev %s\n}\n}\n", s.subnet, 100+k, clientLAN)
	}
	if s.grouped {
		fmt.Fprintf(&b, "vrrp_sync_group G {\ngroup {\n%s}\n}\n", members.String())
	}
	return b.String()
}

// start starts the site under a policy, or without a cluster if that is empty.
func (s *site) start(t testing.TB, policy string, opt Options) *Cluster {
	t.Helper()
	var list []Node
	for router := range s.intervals {
		list = append(list, nodes(t, router+1, policy, s.file(router, false))[router])
	}
	if s.witness && policy != "" {
		list = append(list, Node{Name: "w", Mesh: true, Witness: true})
	}
	opt.Gateways, opt.Unrouted = true, s.unrouted
	c, err := New(list, opt)
	if err != nil {
		t.Fatal(err)
	}
	c.opt.InOrder = true
	return c
}

func searchSites(t testing.TB, _ *scenario, seed uint64, watch observers) string {
	dice := rand.New(rand.NewPCG(seed, 17))
	s := drawSite(dice)
	c := s.start(t, s.policy, Options{Seed: seed, Log: watch.log, Wire: watch.wire})
	defer c.Close()
	c.log("-- %+v", *s)
	x := tellStory(t, s, c, dice)
	if overlaps := c.Forbidden(); len(overlaps) > 0 {
		return "two holders: " + overlaps[0].String()
	}
	if watch.wire != nil {
		return ""
	}
	plain := s.start(t, "", Options{Seed: seed})
	defer plain.Close()
	x.replay(plain)
	return strings.Join(slices.Concat(x.worseThanPlain(plain), x.restless(plain), x.wrongYields), "; ")
}
