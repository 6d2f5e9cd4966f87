package ranking

import (
	"slices"
	"testing"
	"time"
)

var (
	ahead  = Lead{1, 1}
	unsure = Lead{0, 1}
	behind = Lead{-1, -1}
)

func TestHolderMovesOnlyToABetterAndFitPeer(t *testing.T) {
	for name, c := range map[string]struct {
		unit Unit
		want []string
	}{
		"equal":             {Unit{Peers: []Peer{{Name: "b"}}}, nil},
		"unconfirmed":       {Unit{Peers: []Peer{{Name: "b", Lead: unsure}}}, nil},
		"in maintenance":    {Unit{Peers: []Peer{{Name: "b", Lead: ahead, IsLastResort: true}}}, nil},
		"impaired":          {Unit{Peers: []Peer{{Name: "b", Lead: ahead, IsImpaired: true}}}, nil},
		"a second holder":   {Unit{Peers: []Peer{{Name: "b", Lead: ahead, Holds: true}}}, nil},
		"both are impaired": {Unit{IsImpaired: true, Peers: []Peer{{Name: "b", Lead: ahead, IsImpaired: true}}}, []string{"b"}},
		"the best is first": {
			Unit{Peers: []Peer{{Name: "b", Lead: ahead, Priority: 50}, {Name: "c", Lead: ahead, Priority: 90}, {Name: "d", Lead: Lead{2, 2}}}},
			[]string{"d", "c", "b"},
		},
	} {
		var p Planner
		var got []string
		c.unit.Holds = true
		for _, m := range p.Step(0, []Unit{c.unit}) {
			got = m.To
		}
		if _, isDemoted := p.Demotion(""); isDemoted || !slices.Equal(got, c.want) {
			t.Errorf("%s: it moves to %v, want %v; demoted: %t", name, got, c.want, isDemoted)
		}
	}
}

func TestBackupLetsBetterPeersGoFirst(t *testing.T) {
	holder := func(lead Lead, priority int) Peer {
		return Peer{Name: "h", Holds: true, Priority: priority, Lead: lead}
	}
	for name, c := range map[string]struct {
		preempts bool
		peers    []Peer
		want     Demotion
	}{
		"equal":                         {true, []Peer{holder(Lead{}, 50)}, Demotion{}},
		"worse":                         {false, []Peer{holder(ahead, 150)}, Demotion{Priority: 2, Behind: "h"}},
		"second best":                   {false, []Peer{holder(ahead, 150), {Lead: behind}}, Demotion{Priority: 3, Behind: "h"}},
		"the holder has a low priority": {true, []Peer{holder(ahead, 2)}, Demotion{Priority: 1, Behind: "h"}},
		"unsure, and it would preempt":  {true, []Peer{holder(unsure, 50)}, Demotion{Priority: 2}},
		"unsure, with nopreempt":        {false, []Peer{holder(unsure, 50)}, Demotion{}},
		"unsure, with a lower priority": {true, []Peer{holder(unsure, 150)}, Demotion{}},
		"unsure in the first election":  {true, []Peer{{Priority: 50, Lead: unsure}}, Demotion{}},
		"the holder's check fails":      {true, []Peer{{Holds: true, Priority: 50, Lead: ahead, IsImpaired: true}}, Demotion{}},
	} {
		var p Planner
		p.Step(0, []Unit{{Priority: 100, Preempts: c.preempts, Peers: c.peers}})
		if got, _ := p.Demotion(""); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}

func TestDemotionOutlastsAGapInGossip(t *testing.T) {
	worse := Unit{Priority: 100, Peers: []Peer{{Holds: true, Priority: 50, Lead: ahead}}}
	for name, c := range map[string]struct {
		first, then Unit
		after       time.Duration
		want        bool
	}{
		"the holder restarts":  {worse, Unit{}, time.Second, true},
		"this node restarts":   {Unit{IsLowered: true}, Unit{}, time.Second, true},
		"the holder is gone":   {worse, Unit{IsLowered: true}, gossipGap, false},
		"the holder is equal":  {worse, Unit{Peers: []Peer{{Holds: true}}}, time.Second, false},
		"this node takes over": {worse, Unit{Holds: true}, time.Second, false},
		"an address owner":     {worse, Unit{Priority: ownerPriority}, time.Second, false},
	} {
		var p Planner
		p.Step(0, []Unit{c.first})
		p.Step(c.after, []Unit{c.then})
		if _, got := p.Demotion(""); got != c.want {
			t.Errorf("%s: demoted: %t, want %t", name, got, c.want)
		}
	}
}

func TestRepeatedHandoversAreDamped(t *testing.T) {
	var p Planner
	var seconds []int
	for second := range 1020 {
		now := time.Duration(second) * time.Second
		u := Unit{Holds: true}
		if second < 200 || second >= 1000 {
			u.Peers = []Peer{{Name: "b", Lead: ahead}}
		}
		if len(p.Step(now, []Unit{u})) == 0 {
			continue
		}
		seconds = append(seconds, second)
		p.Leave(now, "", "b")
		p.Step(now, []Unit{u}) // a snapshot from before the resignation
		if d, _ := p.Demotion(""); d.Priority != 1 {
			t.Fatalf("a holder that leaves has the demotion %+v", d)
		}
	}
	if want := []int{0, 10, 30, 70, 130, 190, 1000, 1010}; !slices.Equal(seconds, want) {
		t.Errorf("handovers at %v, want %v", seconds, want)
	}
}

func TestDirectorDoesNotPreemptWhileItCouldNotLeave(t *testing.T) {
	for name, c := range map[string]struct {
		priority int
		holder   Peer
		after    time.Duration
		want     Demotion
	}{
		"during the pause":          {150, Peer{Priority: 100}, minPause - 1, Demotion{Priority: lowPriority, IsPaused: true}},
		"the holder is raised":      {150, Peer{Priority: 200}, minPause - 1, Demotion{Priority: lowPriority, IsPaused: true}},
		"after the pause":           {150, Peer{Priority: 100}, minPause, Demotion{}},
		"the holder is worse":       {150, Peer{Priority: 100, Lead: behind}, leaveTime, Demotion{}},
		"the holder's check fails":  {150, Peer{Priority: 100, IsImpaired: true}, leaveTime, Demotion{}},
		"the holder is last resort": {150, Peer{Priority: 1, IsLastResort: true}, leaveTime, Demotion{}},
		"an address owner":          {ownerPriority, Peer{Priority: 100}, leaveTime, Demotion{}},
	} {
		var p Planner
		p.Step(0, []Unit{{Holds: true}})
		p.Leave(0, "", "b")
		c.holder.Holds = true
		p.Step(c.after, []Unit{{Priority: c.priority, Preempts: true, Peers: []Peer{c.holder}}})
		if got, _ := p.Demotion(""); got != c.want {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
