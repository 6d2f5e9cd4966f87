package incident

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func randomLedger(r *rand.Rand) (l Ledger) {
	for range 80 {
		version := r.Uint64N(120)
		l.Merge(&Ledger{
			Entries:  map[Key]Entry{Key(fmt.Sprint(r.IntN(40))): {Version: version, IsOpen: version%2 == 0, Text: fmt.Sprint(r.IntN(2))}},
			Messages: []Message{{Version: version, Reporter: fmt.Sprint("lb", r.IntN(2)), Pending: Channels(r.IntN(4))}},
		})
	}
	return l
}

func TestOrderOfMergesDoesNotMatter(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for range 50 {
		a, b := randomLedger(r), randomLedger(r)
		c := randomLedger(r)
		var left, right Ledger
		for _, l := range []*Ledger{&a, &b, &c} {
			left.Merge(l)
		}
		b.Merge(&a)
		for _, l := range []*Ledger{&c, &b, &c} {
			right.Merge(l)
		}
		if diff := cmp.Diff(left, right); diff != "" || len(left.Messages) > maxMessages {
			t.Fatalf("%d messages, difference:\n%s", len(left.Messages), diff)
		}
	}
}

func TestOutdatedLedgerReopensNothing(t *testing.T) {
	w := newWorld(t)
	w.show(awhile, down)
	var outdated Ledger
	outdated.Merge(&w.ledger)
	w.ledger.Delivered(w.messages[0].ID(), Program)
	w.status.AsOf = w.status.AsOf.Add(-time.Hour) // the next reporter's clock is behind
	w.tracker = Tracker{}
	w.show(awhile)
	if added := w.ledger.Merge(&outdated); len(added) > 0 || w.ledger.HasOpen() || w.ledger.Waiting(Program) != 1 {
		t.Errorf("the merge added %v, and left %+v", added, w.ledger)
	}
}

func TestFailingMessageHoldsUpOnlyItsReason(t *testing.T) {
	l := Ledger{Messages: []Message{{Version: 1, Reason: "a", Pending: Mail}, {Version: 2, Reason: "a", Pending: Mail}, {Version: 3, Reason: "b", Pending: Mail}}}
	var r Retries
	var got []string
	start := time.Unix(0, 0)
	for now := start; now.Sub(start) < 200*time.Second; now = now.Add(time.Second) {
		m, sender, ok := r.Next(&l, Mail, []string{"lb1", "lb2"}, now)
		if !ok {
			continue
		}
		got = append(got, fmt.Sprint(now.Unix(), " ", m.Version, " ", sender))
		if m.Version == 1 && now.Unix() < 100 {
			r.Failed(m.ID(), now)
		} else {
			l.Delivered(m.ID(), Mail)
		}
	}
	want := []string{"0 1 lb1", "1 3 lb1", "5 1 lb2", "15 1 lb1", "35 1 lb2", "75 1 lb1", "135 1 lb2", "136 2 lb1"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("time, message and sender (-want +got):\n%s", diff)
	}
}

func TestChoiceOfTheReporter(t *testing.T) {
	for want, members := range map[string][]Member{
		"":          {{Name: "starting"}},
		"first":     {{Name: "second", IsReady: true}, {Name: "first", IsReady: true}, {Name: "a", IsReporter: true}},
		"incumbent": {{Name: "a", IsReady: true}, {Name: "incumbent", IsReady: true, IsReporter: true}},
		"voter":     {{Name: "a", IsReady: true, IsReporter: true, IsWitness: true}, {Name: "voter", IsReady: true}},
		"witness":   {{Name: "witness", IsReady: true, IsWitness: true}},
	} {
		if got := Reporter(members); got != want {
			t.Errorf("the reporter of %+v is %q, want %q", members, got, want)
		}
	}
}

func TestPollsBackOffWithTheSize(t *testing.T) {
	for _, c := range []struct {
		poll       Poll
		busy, idle time.Duration
	}{
		{Poll{Nodes: 2, Instances: 1}, FastPoll, 40 * time.Second},
		{Poll{Nodes: 2, Instances: 1, IsWatching: true}, FastPoll, FastPoll},
		{Poll{Nodes: 50, Instances: 1}, 5 * time.Second, 500 * time.Second},
		{Poll{Nodes: 50, Instances: 1, HasOpen: true}, 5 * time.Second, maxOpenPoll},
		{Poll{Nodes: 50, Instances: 1000}, maxBusyPoll, maxIdlePoll},
	} {
		var p Pacer
		now := time.Unix(0, 0)
		for range 20 {
			p.Polled(now, c.poll)
		}
		isDueAfter := func(d time.Duration) bool { return p.IsDue(now.Add(d)) && !p.IsDue(now.Add(d-1)) }
		if !isDueAfter(c.idle) {
			t.Errorf("%+v is polled every %v, want %v", c.poll, p.interval, c.idle)
		}
		p.Stir()
		if !isDueAfter(c.busy) {
			t.Errorf("%+v is polled %v after activity, want %v", c.poll, p.interval, c.busy)
		}
	}
}
