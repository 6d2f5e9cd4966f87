package phrase

import (
	"testing"
	"time"
)

func TestDuration(t *testing.T) {
	for d, want := range map[time.Duration]string{
		0:                            "0 s",
		1500 * time.Millisecond:      "1.5 s",
		90 * time.Second:             "1 min 30 s",
		2 * time.Hour:                "2 h",
		48*time.Hour + 5*time.Minute: "48 h 5 min",
	} {
		if got := Duration(d); got != want {
			t.Errorf("Duration(%s) = %q, want %q", d, got, want)
		}
	}
}

func TestTimesNameTheirZone(t *testing.T) {
	at := time.Date(2026, 1, 4, 2, 13, 0, 0, time.FixedZone("", 20700))
	for layout, text := range map[string]string{"2006-01-02 15:04:05 -0700": Time(at), "2006-01-02 15:04 -0700": Minute(at)} {
		if got, err := time.Parse(layout, text); err != nil || !got.Equal(at) {
			t.Errorf("%q is read as %s, want %s: %v", text, got, at, err)
		}
	}
}
