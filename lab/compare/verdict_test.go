package compare

import (
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

// undisturbed returns the outcome of an event that the client did not notice, after some changes.
func undisturbed(changes ...func(*Outcome)) Outcome {
	o := Outcome{Settled: true, ScriptsAgree: true, FailoverTime: 250 * ms, Connections: Connections{Opened: 3}}
	for _, change := range changes {
		change(&o)
	}
	return o
}

func movedOnce(o *Outcome) {
	o.Moves = 1
	o.Takeovers = 1
	o.Connections = Connections{Opened: 6, Lost: 3, LostFromBefore: 3}
}

func unservedFor(d time.Duration) func(*Outcome) { return func(o *Outcome) { o.Unserved = d } }

func TestVerdict(t *testing.T) {
	silent, noMajority := Event{silent: time.Second}, Event{losesMajority: true}
	move := []Loss{LossConnections, LossMoves}
	for name, c := range map[string]struct {
		event  Event
		system System
		ours   Outcome
		want   Verdict
	}{
		"equal":                    {Event{}, Pair, undisturbed(), Verdict{}},
		"at the tolerance":         {Event{}, Pair, undisturbed(unservedFor(300 * ms)), Verdict{}},
		"above the tolerance":      {Event{}, Pair, undisturbed(unservedFor(301 * ms)), Verdict{Losses: []Loss{LossTime}}},
		"needless move":            {Event{}, Pair, undisturbed(movedOnce), Verdict{Losses: move}},
		"move after a short pause": {Event{silent: 100 * ms}, Pair, undisturbed(movedOnce), Verdict{Losses: move}},
		"move after a reload":      {Event{unhealthy: 100 * ms}, Pair, undisturbed(movedOnce), Verdict{Losses: move}},
		"move after silence":       {silent, Pair, undisturbed(movedOnce), Verdict{Excused: move, Excuse: OneMove}},
		"move after a restart":     {Event{unhealthy: 600 * ms}, Pair, undisturbed(movedOnce), Verdict{Excused: move, Excuse: OneMove}},
		"slow move": {
			silent, Pair, undisturbed(movedOnce, unservedFor(time.Second)),
			Verdict{Losses: []Loss{LossTime}, Excused: move, Excuse: OneMove},
		},
		"two moves":     {silent, Pair, undisturbed(movedOnce, func(o *Outcome) { o.Moves = 2 }), Verdict{Losses: move}},
		"two takeovers": {silent, Pair, undisturbed(movedOnce, func(o *Outcome) { o.Takeovers = 2 }), Verdict{Losses: move}},
		"move that costs the successor's connections": {
			silent, Pair, undisturbed(movedOnce, func(o *Outcome) { o.Connections.LostOnHolder = 1 }), Verdict{Losses: move},
		},
		"move with an orphan": {
			silent, Pair, undisturbed(movedOnce, func(o *Outcome) { o.Connections.Orphaned = 1 }),
			Verdict{Losses: []Loss{LossConnections, LossHalfOpen, LossMoves}},
		},
		"wrong script": {Event{}, Pair, undisturbed(func(o *Outcome) { o.ScriptsAgree = false }), Verdict{Losses: []Loss{LossScripts}}},
		"pair needs no majority": {
			noMajority, Pair, undisturbed(unservedFor(time.Second)), Verdict{Losses: []Loss{LossTime}},
		},
		"lost majority": {
			noMajority, Witnessed, undisturbed(unservedFor(time.Second)), Verdict{Excused: []Loss{LossTime}, Excuse: LostMajority},
		},
		"no recovery after a lost majority": {
			noMajority, Witnessed, undisturbed(func(o *Outcome) { o.Settled = false }), Verdict{Losses: []Loss{LossUnsettled}},
		},
	} {
		if got := judge(c.event, c.system, c.ours, undisturbed()); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %#v, want %#v", name, got, c.want)
		}
	}
}

func TestEqualTotalsDoNotHideAConnectionThatKeepalivedKeeps(t *testing.T) {
	theirs := undisturbed(movedOnce, func(o *Outcome) { o.Connections.LostFromBefore = 0 })
	if got := judge(Event{}, Pair, undisturbed(movedOnce), theirs); !reflect.DeepEqual(got.Losses, []Loss{LossConnections}) {
		t.Errorf("got %#v", got)
	}
}

func TestTwoMastersMayBreakConnectionsOnlyAtFirst(t *testing.T) {
	for at, want := range map[time.Duration][]Loss{5 * time.Second: nil, 40 * time.Second: {LossBroken}} {
		ours := undisturbed(movedOnce, func(o *Outcome) { o.Connections = o.Connections.withBreaks([]time.Duration{at}) })
		if got := judge(Event{twoMasters: true}, Pair, ours, undisturbed()); !reflect.DeepEqual(got.Losses, want) {
			t.Errorf("a break after %s: got %#v", at, got)
		}
	}
}

func TestTableMarksLossesStallsAndFailures(t *testing.T) {
	rows := []Row{{Event: Events()[0], Holder: LB1, Topology: Flat, Results: map[System]Result{
		Keepalived: {Outcome: undisturbed(func(o *Outcome) { o.Stall = time.Second }), Discarded: 2},
		Pair:       {Outcome: undisturbed(unservedFor(4 * time.Second))},
		Witnessed:  {Err: errors.New("no cluster")},
	}}}
	var out strings.Builder
	if err := errors.Join(WriteTable(&out, rows, Systems()), WriteJSON(&out, rows, Systems())); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		"STALLED 1000 ms", "keepalived: 2 samples were discarded", "LOSES time?", "pair: loses 1 of 1 ",
		"witness: loses 0 of 0 ", `"median":4000`, `"losses":["time"]`, `"error":"no cluster"`,
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("the output lacks %q:\n%s", want, &out)
		}
	}
}
