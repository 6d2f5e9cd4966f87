package mail

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"time"
)

func TestNameOfTheHost(t *testing.T) {
	for full, want := range map[string]string{
		"lb1.example.org.": "lb1.example.org", "lb1.": "lb1", "localhost.": "lb1", "localhost.localdomain.": "lb1", "": "lb1",
	} {
		if got := chosenName("lb1", full); got != want {
			t.Errorf("%q gives %q, want %q", full, got, want)
		}
	}
}

func TestHostNameIsTheDefault(t *testing.T) {
	c, m := (&Config{From: "root@"}).named(&Message{Subject: "[] x"}, "lb1.example.org")
	if c.Helo != "lb1.example.org" || c.From != "root@lb1.example.org" || m.Subject != "[lb1.example.org] x" {
		t.Errorf("%+v, %+v", c, m)
	}
	c, m = (&Config{Helo: "h", From: "a@b"}).named(&Message{Subject: "[r] [] x"}, "lb1.example.org")
	if c.Helo != "h" || c.From != "a@b" || m.Subject != "[r] [] x" {
		t.Errorf("%+v, %+v", c, m)
	}
}

// Each lookup may take seconds while DNS is down, and mails are sent sequentially.
func TestFailedHostNameLookupIsCached(t *testing.T) {
	asked, err := 0, errors.New("no DNS")
	q := &Queue{opt: Options{Log: slog.New(slog.DiscardHandler)}, fullName: func(context.Context) (string, error) { asked++; return "lb1", err }}
	for range 3 {
		if got := q.hostName(t.Context()); got != "lb1" {
			t.Errorf("got %q", got)
		}
	}
	if asked != 1 {
		t.Errorf("%d lookups for three mails", asked)
	}
	q.nextLookup, err = time.Now(), nil
	for range 3 {
		q.hostName(t.Context())
	}
	if asked != 2 {
		t.Errorf("%d lookups in total", asked)
	}
}
