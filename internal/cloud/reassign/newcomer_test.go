package reassign

import (
	"testing"
	"time"
)

func TestNewcomer(t *testing.T) {
	alone := Arrival{Alone: true}
	refused := Arrival{KeyRefused: true}
	const silence = "--------------------------------"
	for name, c := range map[string]struct {
		arrival Arrival
		foreign bool
		probes  string // one each second: + has a reply
		want    Verdict
	}{
		"it has met a peer":                    {Arrival{}, true, "+++", Proceed},
		"it hears a holder":                    {Arrival{Alone: true, KnowsHolder: true}, true, "+++", Proceed},
		"the address is unassigned":            {alone, false, "", Proceed},
		"it may still find its cluster":        {alone, true, "+", Inquire},
		"a holder answers":                     {alone, true, "+++", Wait},
		"some probes are lost":                 {alone, true, "+--+--", Wait},
		"the holder dies":                      {alone, true, "+++---", Proceed},
		"the holder may be dead":               {alone, true, "--", Inquire},
		"the holder is dead":                   {alone, true, "---", Proceed},
		"it answers itself":                    {Arrival{Alone: true, Holds: true}, true, "+++", Proceed},
		"it is refused behind a firewall":      {refused, true, "-----", Wait},
		"it is refused, and the holder dies":   {refused, true, "+++---", Proceed},
		"it is refused by a node that waits":   {refused, true, silence, Proceed},
		"it is refused, and nobody is serving": {refused, false, "-", Proceed},
	} {
		var n Newcomer
		now := time.Second
		n.Judge(now, c.arrival)
		n.Located(c.foreign)
		got := n.Judge(now, c.arrival)
		for _, probe := range c.probes {
			now += time.Second
			n.Probed(probe == '+')
			got = n.Judge(now, c.arrival)
		}
		if got != c.want {
			t.Errorf("%s: the verdict is %d, want %d", name, got, c.want)
		}
	}
}

func TestNewcomerAsksTheProviderFirst(t *testing.T) {
	var n Newcomer
	if got := n.Judge(time.Second, Arrival{Alone: true, Holds: true}); got != Inquire {
		t.Errorf("before any reply the verdict is %d", got)
	}
}

func TestHolderIsNoNewcomer(t *testing.T) {
	var n Newcomer
	n.Judge(time.Second, Arrival{Holds: true})
	n.Located(true)
	if got := n.Judge(time.Minute, Arrival{Holds: true, KeyRefused: true}); got != Proceed {
		t.Errorf("a later refusal gives the verdict %d", got)
	}
}
