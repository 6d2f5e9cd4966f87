package stallhistory

import (
	"errors"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
)

var (
	sunday = time.Date(2026, 3, 1, 2, 13, 0, 0, time.UTC)
	own    = Owner{Node: "aa", Machine: clonecheck.Machine{Boot: "one", Cards: []string{"02:00:00:00:00:01"}}}
)

func longestOf(r *History) time.Duration {
	if s := r.Longest(); s != nil {
		return s.For
	}
	return 0
}

// restart saves and loads a history, as a restart of the process does.
func restart(t *testing.T, r *History) History {
	t.Helper()
	text, err := r.Encode(own)
	if err != nil {
		t.Fatal(err)
	}
	if len(text) > 16<<10 {
		t.Errorf("the file has %d bytes", len(text))
	}
	out, err := Decode(text, own)
	if err != nil {
		t.Fatalf("%v: %s", err, text)
	}
	return out
}

// For any sequence of events, the history has the longest stall of the last 100 days, and none that
// is more than a day older.
func TestLongestStallOfAHundredDaysIsKept(t *testing.T) {
	type seen struct{ at, lasted time.Duration }
	for seed := range uint64(100) {
		rnd := rand.New(rand.NewPCG(seed, 1))
		var r History
		var all []seen
		var now time.Duration
		for range 400 {
			switch rnd.IntN(10) {
			case 0:
				r = restart(t, &r)
			case 1: // some stalls happen before the file is read
				var young History
				lasted := time.Duration(1+rnd.IntN(5000)) * time.Millisecond
				young.Elapse(time.Second)
				young.Add(Stall{At: sunday, For: lasted})
				young.Elapse(time.Minute)
				r = restart(t, &r)
				r.Continue(&young)
				all = append(all, seen{now + time.Second, lasted})
				now += time.Minute + time.Second
			case 2, 3, 4:
				wait := time.Duration(rnd.Int64N(int64(5*day/time.Second))) * time.Second
				r.Elapse(wait)
				now += wait
			default:
				lasted := time.Duration(1+rnd.IntN(3000)) * time.Millisecond
				r.Add(Stall{At: sunday.Add(now), For: lasted, Over: rnd.IntN(3) == 0})
				all = append(all, seen{now, lasted})
			}
			var lower, upper time.Duration
			for _, s := range all {
				if now-s.at <= Days*day {
					lower = max(lower, s.lasted)
				}
				if now-s.at <= (Days+1)*day {
					upper = max(upper, s.lasted)
				}
			}
			if got := longestOf(&r); got < lower || got > upper {
				t.Fatalf("seed %d: %s after %s, want %s to %s", seed, got, now, lower, upper)
			}
		}
	}
}

func TestStallKeepsItsTimestamp(t *testing.T) {
	var r History
	r.Add(Stall{At: sunday, For: 1200 * time.Millisecond})
	r.Elapse(3 * day)
	if r.Add(Stall{At: sunday.Add(3 * day), For: 300 * time.Millisecond}); r.Add(Stall{At: sunday.Add(3 * day), For: 200 * time.Millisecond}) {
		t.Error("a shorter stall on the same day counts as a change")
	}
	r = restart(t, &r)
	if s := r.Longest(); s == nil || !s.At.Equal(sunday) || s.For != 1200*time.Millisecond {
		t.Errorf("%+v", s)
	}
}

func TestAForeignOrDamagedFileIsRefused(t *testing.T) {
	var r History
	r.Add(Stall{At: sunday, For: time.Second})
	good, err := r.Encode(own)
	if err != nil {
		t.Fatal(err)
	}
	moved, rebooted := own, own
	moved.Machine = clonecheck.Machine{Boot: "two", Cards: []string{"02:00:00:00:00:02"}}
	rebooted.Machine.Boot = "two"
	for _, c := range []struct {
		name, text string
		owner      Owner
		foreign    bool
		damaged    bool
	}{
		{name: "its own", text: string(good), owner: own},
		{name: "its own after a reboot", text: string(good), owner: rebooted},
		{name: "of another machine", text: string(good), owner: moved, foreign: true},
		{name: "of a previous identity", text: string(good), owner: Owner{Node: "bb", Machine: own.Machine}, foreign: true},
		{name: "empty", owner: own, damaged: true},
		{name: "cut off", text: string(good[:len(good)-5]), owner: own, damaged: true},
		{name: "a stall of zero length", text: strings.Replace(string(good), `"ms":1000`, `"ms":0`, 1), owner: own, damaged: true},
		{name: "a stall after the end of the history", text: strings.Replace(string(good), `"after_s":0`, `"after_s":9`, 1), owner: own, damaged: true},
		{name: "a stall before the start of the history", text: strings.Replace(string(good), `"after_s":0`, `"after_s":-9`, 1), owner: own, damaged: true},
		{name: "an implausibly long history", text: strings.Replace(string(good), `"kept_s":0`, `"kept_s":9223372036854775807`, 1), owner: own, damaged: true},
	} {
		got, err := Decode([]byte(c.text), c.owner)
		switch {
		case errors.Is(err, ErrForeign) != c.foreign, (err != nil) != (c.foreign || c.damaged):
			t.Errorf("%s: %v", c.name, err)
		case err == nil && longestOf(&got) != time.Second, err != nil && got.Longest() != nil:
			t.Errorf("%s: %+v", c.name, got)
		}
	}
}
