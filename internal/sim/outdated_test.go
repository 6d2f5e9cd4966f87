package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/outdated"
	"github.com/keepmesh/keepmesh/vrrp"
)

// flapLink tells the speaker that its interface has gone down and come back.
func flapLink(p *process) {
	for _, up := range []bool{false, true} {
		links, _ := p.interfaces()
		links[0].Up = up
		p.speaker.SetLinks(links)
	}
}

// lb1 has the higher priority and returns from a fault, with a doubt about its configuration. It
// still replaces a holder that dies.
func TestDoubtHoldsBackPreemption(t *testing.T) {
	longer := strings.Replace(tracked, "10.0.0.100/24", "10.0.0.100/24\n10.0.0.200/24", 1)
	grouped := func(second string) string {
		other := strings.NewReplacer("VI_1", "VI_2", "id 51", "id 52", "10.0.0.100/24", second).Replace(one)
		return "vrrp_sync_group G {\ngroup {\nVI_1\nVI_2\n}\n}\n" + tracked + other
	}
	isOutdated := func(p *process) { p.speaker.SetStanding(outdated.Standing{Outdated: true}) }
	isUnconfirmed := func(p *process) { p.speaker.Guard.SetUnconfirmed(true) }
	isRejoining := func(p *process) {
		isUnconfirmed(p)
		flapLink(p)
	}
	holderFails := func(p *process) {
		isOutdated(p)
		p.speaker.Guard.SetFailingHolders([]string{"VI_1"})
	}
	for name, x := range map[string]struct {
		own, holders string // the configurations
		doubt        func(*process)
		want         string
	}{
		"it is outdated":                      {tracked, tracked, isOutdated, "lb2"},
		"the holder's weighted check fails":   {tracked, tracked, holderFails, "lb1"},
		"it is only unconfirmed":              {tracked, tracked, isUnconfirmed, "lb1"},
		"its link has just returned":          {tracked, tracked, isRejoining, "lb2"},
		"the holder has an unknown address":   {tracked, longer, isUnconfirmed, "lb2"},
		"a group member's holder has one":     {grouped("10.0.0.101/24"), grouped("10.0.0.101/24\n10.0.0.200/24"), isUnconfirmed, "lb2"},
		"it is current, and its link returns": {tracked, tracked, flapLink, "lb1"},
	} {
		t.Run(name, func(t *testing.T) {
			list := []Node{nodes(t, 2, "availability", x.own)[0], nodes(t, 2, "availability", x.holders)[1]}
			list[0].Down = map[vrrp.TrackerID]string{checkID: "the test has broken it"}
			c := startedWith(t, list, Options{}, "lb2")
			c.nodes[0].do(x.doubt)
			suffer(t, c, "lb1 regains "+checkID)
			since := c.now
			pass(t, c, 10*time.Second)
			wantHolder(t, c, x.want)
			if x.want == "lb2" && hasHeldSince(c, "lb1", since) {
				t.Error("lb1 has preempted for a while")
			}
			suffer(t, c, "lb2 dies")
			pass(t, c, 4*time.Second)
			if got := c.Holders(c.Addresses()[0]); !slices.Equal(got, []string{"lb1"}) {
				t.Errorf("got the holders %v after lb2 has died, want lb1", got)
			}
		})
	}
}

// lb2 is outside its cluster, and outranks the member lb3.
func TestOutsiderTakesOverOnlyAfterTheMembers(t *testing.T) {
	c := startedWith(t, nodes(t, 3, "availability", one), Options{}, "lb1")
	c.nodes[1].do(func(p *process) { p.speaker.SetStanding(outdated.Standing{Outside: true}) })
	since := c.now
	suffer(t, c, "lb1 dies")
	pass(t, c, 20*time.Second)
	wantHolder(t, c, "lb3")
	if hasHeldSince(c, "lb2", since) {
		t.Error("the outsider has raced the member")
	}
	suffer(t, c, "lb3 dies")
	pass(t, c, 9*time.Second)
	wantHolder(t, c, "lb2")
}

// The budget of probes must not make an outsider take vacant addresses one by one.
func TestOutsiderTakesManyVacantAddressesAtOnce(t *testing.T) {
	c := startedWith(t, nodes(t, 2, "availability", manyInstances(40)), Options{}, "lb1")
	c.nodes[1].do(func(p *process) { p.speaker.SetStanding(outdated.Standing{Outside: true}) })
	suffer(t, c, "lb1 dies")
	pass(t, c, 11*time.Second)
	wantHolder(t, c, "lb2")
}

// lb1 has the higher priority, is outside, and returns from a fault.
func TestDisputedPairWithoutProbesFailsBack(t *testing.T) {
	unprobed := strings.Replace(tracked, "state BACKUP", "state BACKUP\nlan_probe off", 1)
	for name, x := range map[string]struct {
		conf       string
		isDisputed bool
		want       string
	}{
		"disputed, without probes": {unprobed, true, "lb1"},
		"disputed, with probes":    {tracked, true, "lb2"},
		"removed, without probes":  {unprobed, false, "lb2"},
	} {
		t.Run(name, func(t *testing.T) {
			list := nodes(t, 2, "availability", x.conf)
			list[0].Down = map[vrrp.TrackerID]string{checkID: "the test has broken it"}
			c := startedWith(t, list, Options{}, "lb2")
			c.nodes[0].do(func(p *process) { p.speaker.SetStanding(outdated.Standing{Outside: true, Disputed: x.isDisputed}) })
			suffer(t, c, "lb1 regains "+checkID)
			pass(t, c, 10*time.Second)
			wantHolder(t, c, x.want)
		})
	}
}
