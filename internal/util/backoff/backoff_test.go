package backoff

import (
	"testing"
	"time"
)

func TestDelays(t *testing.T) {
	const s = time.Second
	for _, c := range []struct {
		name      string
		got, want time.Duration
	}{
		{"Delay starts at first", Delay(s, 30*s, 0), s},
		{"Delay ignores a negative count", Delay(s, 30*s, -3), s},
		{"Delay doubles", Delay(s, 30*s, 4), 16 * s},
		{"Delay stops at the limit", Delay(s, 30*s, 5), 30 * s},
		{"Delay just below an odd limit", Delay(3, 7, 1), 6},
		{"Delay just above an odd limit", Delay(4, 7, 1), 7},
		{"Delay with a limit below first", Delay(2*s, s, 0), s},
		{"Delay does not overflow", Delay(s, Unlimited, 34), Unlimited},
		{"Delay after more doublings than bits", Delay(s, 30*s, 1000), 30 * s},
		{"Delay of 0 stays 0", Delay(0, s, 1000), 0},
		{"Double doubles", Double(3*s, 30*s), 6 * s},
		{"Double stops at the limit", Double(16*s, 30*s), 30 * s},
		{"Double does not overflow", Double(Unlimited, Unlimited), Unlimited},
		{"Next starts at first", Next(0, s, 30*s), s},
		{"Next doubles", Next(s, s, 30*s), 2 * s},
		{"Next stops at the limit", Next(16*s, s, 30*s), 30 * s},
		{"Next with a limit below first", Next(0, 2*s, s), s},
	} {
		if c.got != c.want {
			t.Errorf("%s: got %v, want %v", c.name, c.got, c.want)
		}
	}
}
