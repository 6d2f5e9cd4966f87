package compare

import (
	"errors"
	"testing"
	"time"
)

func TestRingVerdict(t *testing.T) {
	series := func(times ...time.Duration) Series { return Series{Unserved: times} }
	for name, c := range map[string]struct {
		system     System
		ours       Series
		fencedWait time.Duration
		want       string
	}{
		"within the tolerance":        {Plain, series(0, 300*ms, 900*ms), 0, "ok"},
		"one lost race":               {Clustered, series(0, 0, 1000*ms), 0, "LOSES time"},
		"usually slower":              {Clustered, series(0, 600*ms, 600*ms), 0, "LOSES time"},
		"a fenced start":              {Fenced, series(6200*ms, 6200*ms, 6400*ms), coldStartTime, string(FencedStart)},
		"a slow fenced start":         {Fenced, series(6200*ms, 6200*ms, 9600*ms), coldStartTime, "LOSES time"},
		"a slow start without leases": {Clustered, series(6200*ms, 6200*ms, 6400*ms), coldStartTime, "LOSES time"},
	} {
		row := RingRow{Event: RingEvent{fencedWait: c.fencedWait}, Series: map[System]Series{Keepalived: series(0, 0, 600*ms), c.system: c.ours}}
		if v, ok := row.Verdict(c.system); !ok || v.String() != c.want {
			t.Errorf("%s: got %q, want %q", name, v, c.want)
		}
	}
	row := RingRow{Series: map[System]Series{Keepalived: series(0), Plain: {Unserved: []time.Duration{0}, Err: errors.New("stalled")}}}
	if _, ok := row.Verdict(Plain); ok {
		t.Error("an incomplete series has a verdict")
	}
}
