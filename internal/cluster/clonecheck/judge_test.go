package clonecheck

import (
	"testing"
	"time"
)

func TestPowerCutAdmitsAllNodesAtOnce(t *testing.T) {
	for _, voters := range []int{3, 5} {
		w := newWorld(1, voters, sound())
		for _, h := range w.hosts {
			h.machine.Boot = "after the power cut"
			w.boot(h)
		}
		w.step()
		for _, h := range w.hosts {
			if !h.runs {
				t.Errorf("%s of %d voters waits for admission", h.name, voters)
			}
		}
	}
}

func TestWhichRepliesKeepANodeWaiting(t *testing.T) {
	previous := Machine{Boot: "first", Cards: []string{"card"}}
	rebooted := Machine{Boot: "second", Cards: previous.Cards}
	moved := Machine{Boot: "second", Cards: []string{"another card"}}
	reply := func(life Life) Word { return new(Register).Answer(0, "A", Claim{Term: 1}, life) }
	justStarted := reply(Life{Ago: time.Second, Answered: -1})
	for name, c := range map[string]struct {
		machine Machine
		former  *Machine
		word    Word
		want    Next
	}{
		"a reboot beside a member that has just started":    {rebooted, &previous, justStarted, Begin},
		"a move beside such a member":                       {moved, &previous, justStarted, Wait},
		"no record of the previous machine":                 {rebooted, nil, justStarted, Wait},
		"a copy with the MAC address of a running original": {rebooted, &previous, reply(Life{Addr: "original"}), Wait},
		"another start was just confirmed":                  {rebooted, &previous, Word{Heard: true, Known: 2}, Wait},
	} {
		c.word.Node = "B"
		a := Application{
			Self: "A", Claim: Claim{Term: 1}, Machine: c.machine, Former: c.former, Addrs: []string{"own"},
			Voters: []string{"A", "B"}, Words: []Word{c.word}, Complete: true,
		}
		if got := a.Judge().Next; got != c.want {
			t.Errorf("%s: the next step is %d, want %d", name, got, c.want)
		}
	}
}

// A voter on its own machine rarely waits, so the search does not reach this case.
func TestCopiesDoNotConfirmEachOtherBesideAWaitingOriginal(t *testing.T) {
	for hasStayed, want := range map[bool]Next{true: Wait, false: Bind} {
		a := Application{
			Self: "A", Claim: Claim{Term: 1}, Machine: Machine{Boot: "second"}, Former: &Machine{Boot: "first"},
			Voters: []string{"A", "B", "C"}, Complete: true,
			Words: []Word{{Node: "B", Waits: true}, {Node: "C", Waits: true, Stayed: hasStayed, Met: []string{"A", "B"}}},
		}
		if got := a.Judge().Next; got != want {
			t.Errorf("if the third voter has stayed (%t), the next step is %d, want %d", hasStayed, got, want)
		}
	}
}
