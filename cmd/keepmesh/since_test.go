package main

import (
	"testing"
	"time"
)

func TestSinceTakesDurationsDatesAndTimes(t *testing.T) {
	now := time.Date(2026, 3, 2, 15, 0, 0, 0, time.FixedZone("", 2*60*60))
	for text, want := range map[string]string{
		"90m": "2026-03-02 13:30:00", "1d2h": "2026-03-01 13:00:00", "2 hours ago": "2026-03-02 13:00:00", "5min ago": "2026-03-02 14:55:00",
		"14:30": "2026-03-02 14:30:00", "9:05:07": "2026-03-02 09:05:07", "14:30:01.250": "2026-03-02 14:30:01.25",
		"2026-02-01": "2026-02-01 00:00:00", "2026-02-01 14:30": "2026-02-01 14:30:00", "2026-02-01T14:30:05": "2026-02-01 14:30:05",
		"2026-02-01T14:30:05Z": "2026-02-01 16:30:05", "2026-02-01 14:30 UTC": "2026-02-01 16:30:00", "@86400": "1970-01-02 02:00:00",
		"today": "2026-03-02 00:00:00", "yesterday": "2026-03-01 00:00:00", "now": "2026-03-02 15:00:00", "0001-01-01": "1970-01-01 02:00:00",
		"": "", "12": "", "25:00": "", "2026-02-30": "", "-1h": "", "soon": "", "@x": "",
	} {
		at, err := parseSince(text, now)
		got := at.In(now.Location()).Format("2006-01-02 15:04:05.999")
		if (err != nil) != (want == "") || (err == nil && got != want) {
			t.Errorf("%q: got %s, %v; want %q", text, got, err, want)
		}
	}
	if at, err := parseSince("0", now); err != nil || !at.IsZero() {
		t.Errorf("0 is a limit: %v, %v", at, err)
	}
}
