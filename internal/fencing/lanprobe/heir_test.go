package lanprobe

import (
	"testing"
	"time"
)

func TestHeirWithoutABudgetTrustsTheEndOfAnOutage(t *testing.T) {
	for name, c := range map[string]struct {
		silentSince time.Duration // relative to the first unanswered probe
		resumes     bool
		works       bool
	}{
		"the outage continues":               {},
		"the outage has ended":               {silentSince: -time.Second, resumes: true, works: true},
		"probes failed while frames arrived": {silentSince: time.Millisecond, resumes: true},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig()
			began := r.now
			for range reserve {
				r.probeNeighbour(r.now, "eth0", fromOwn, gateway)
			}
			r.run(200 * time.Millisecond)
			if c.resumes {
				r.PortResumed(r.now, "eth0", began.Add(c.silentSince))
			}
			silence := Silence{Holder: r.member, Since: r.now}
			if works, predicted := r.LANWorks(r.now, r.in, silence), !r.CannotConfirmLAN(r.now, r.in); works != c.works || predicted != c.works {
				t.Errorf("the LAN works: %t, as predicted: %t; want %t", works, predicted, c.works)
			}
			r.run(budgetWindow)
			if r.LANWorks(r.now, r.in, silence) {
				t.Error("no reply is needed although the budget allows a probe")
			}
		})
	}
}
