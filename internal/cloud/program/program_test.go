package program

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

var (
	one = netip.MustParseAddr("203.0.113.7")
	two = netip.MustParseAddr("2001:db8::7")
)

// says returns a Runner that always has the result e and records its arguments.
func says(e Ended, called *[]string) Runner {
	return func(_ context.Context, args ...string) Ended {
		*called = append(*called, strings.Join(args, " "))
		return e
	}
}

func TestRead(t *testing.T) {
	var called []string
	p := New(says(Ended{Text: "asking the API\n203.0.113.7 4711\n2001:db8::7 -\n"}, &called))
	got, err := p.Read(t.Context(), []netip.Addr{one, two})
	want := []provider.Place{{Address: one, At: "4711", Known: true}, {Address: two, Known: true}}
	if err != nil || !slices.Equal(got, want) || called[0] != "read 203.0.113.7 2001:db8::7" {
		t.Errorf("got %v, %v by %q", got, err, called)
	}
	if err := p.Move(t.Context(), []netip.Addr{one, two}, "4712"); err != nil || called[1] != "move 4712 203.0.113.7 2001:db8::7" {
		t.Errorf("%v by %q", err, called)
	}
}

// A move that prints an address's new location has waited for it. A later read may still be stale.
func TestCompletedMoveOverridesStaleRead(t *testing.T) {
	at := "4711"
	p := New(func(_ context.Context, args ...string) Ended {
		if args[0] == "move" {
			return Ended{Text: "203.0.113.7 4712\n2001:db8::7 4711\n"}
		}
		return Ended{Text: "203.0.113.7 " + at + "\n2001:db8::7 " + at + "\n"}
	})
	if err := p.Move(t.Context(), []netip.Addr{one, two}, "4712"); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ read, one, two provider.Target }{{"4711", "4712", "4711"}, {"4712", "4712", "4712"}, {"4713", "4713", "4713"}} {
		at = string(c.read)
		got, err := p.Read(t.Context(), []netip.Addr{one, two})
		if err != nil || len(got) != 2 || got[0].At != c.one || got[1].At != c.two {
			t.Errorf("when the read gives %s, the places are %+v, %v", at, got, err)
		}
	}
}

// An unknown outcome must never look like "not here" or "not moved".
func TestFailures(t *testing.T) {
	for _, c := range []struct {
		ended Ended
		kind  provider.Kind
		text  string
	}{
		{Ended{Code: 1, Text: "connecting\nconnection refused\n"}, provider.Unreached, `move: exit 1 with the output "connection refused"`},
		{Ended{Code: 2, Text: "no answer"}, provider.Uncertain, `move: exit 2 with the output "no answer"`},
		{Ended{Code: 75, Text: "FAILOVER_LOCKED"}, provider.Busy, `move: exit 75 with the output "FAILOVER_LOCKED"`},
		{Ended{Code: 77}, provider.Denied, "move: exit 77 without any output"},
		{Ended{Late: true}, provider.Uncertain, "move: it was killed at its deadline without any output"},
		{Ended{Err: errors.New("exec format error")}, provider.Unreached, "move: exec format error"},
	} {
		err := New(says(c.ended, new([]string))).Move(t.Context(), []netip.Addr{one}, "4712")
		if e := provider.As(err, true); err == nil || e.Kind != c.kind || e.Error() != c.text {
			t.Errorf("%+v: %v, %v", c.ended, err, e)
		}
	}
	p := New(says(Ended{Code: 1, Text: "203.0.113.7 4711"}, new([]string)))
	if got, err := p.Read(t.Context(), []netip.Addr{one}); got != nil || err == nil {
		t.Errorf("a failed read returned %v, %v", got, err)
	}
}

func TestSelf(t *testing.T) {
	for text, want := range map[string]provider.Target{"4711\n": "4711", "": "", "two words": "", "-": "", strings.Repeat("x", 201): ""} {
		got, err := New(says(Ended{Text: text}, new([]string))).Self(t.Context())
		if got != want || (err == nil) != (want != "") {
			t.Errorf("%q: %q, %v", text, got, err)
		}
	}
}

func TestStandardErrorIsOnlyQuoted(t *testing.T) {
	p := New(says(Ended{Text: "4711\n", Stderr: "203.0.113.7 4712\n"}, new([]string)))
	self, err := p.Self(t.Context())
	if places, _ := p.Read(t.Context(), []netip.Addr{one}); self != "4711" || err != nil || len(places) != 0 {
		t.Errorf("got %q, %v, %v", self, err, places)
	}
	err = New(says(Ended{Code: 76, Text: "retry-after 60\n", Stderr: "slow down\n"}, new([]string))).Ready(t.Context())
	if e := provider.As(err, false); e.Kind != provider.Throttled || e.Pause != time.Minute || e.Error() != `read: exit 76 with the output "slow down"` {
		t.Errorf("got %+v", e)
	}
}

func TestARejectedLoginIsNotRepeated(t *testing.T) {
	var called []string
	p := New(says(Ended{Code: 77, Text: "interval 300\nretry-after 660\n"}, &called))
	_, err := p.Read(t.Context(), []netip.Addr{one})
	if err == nil || p.Ready(t.Context()) == nil || p.Move(t.Context(), []netip.Addr{one}, "4711") == nil || len(called) != 1 {
		t.Errorf("it ran as %q", called)
	}
	p.(provider.Resetter).Reset()
	if p.Ready(t.Context()); len(called) != 2 || p.(provider.Timed).Timing().Interval != 5*time.Minute {
		t.Errorf("after a reset it ran as %q, with %+v", called, p.(provider.Timed).Timing())
	}
}
