package host

import (
	"testing"
	"time"
)

func TestSlowReplyIsNoClockOffset(t *testing.T) {
	sent := time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)
	for name, c := range map[string]struct{ theirs, latency, want time.Duration }{
		"a slow reply":     {theirs: 10 * time.Millisecond, latency: 900 * time.Millisecond},
		"a slow request":   {theirs: 890 * time.Millisecond, latency: 900 * time.Millisecond},
		"a clock behind":   {theirs: -time.Second, latency: time.Millisecond, want: 1001 * time.Millisecond},
		"a clock ahead":    {theirs: time.Second, latency: time.Millisecond, want: -999 * time.Millisecond},
		"a small mismatch": {theirs: 100 * time.Millisecond, latency: time.Millisecond},
	} {
		header := sent.Add(c.theirs).Format(time.RFC3339Nano)
		if got := ClockOffset(header, sent, sent.Add(c.latency)); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
	if got := ClockOffset("", sent, sent); got != 0 {
		t.Errorf("without the header: got %v, want 0", got)
	}
}
