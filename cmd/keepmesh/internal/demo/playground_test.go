package demo

import (
	"os"
	"slices"
	"testing"
	"time"
)

func TestPlaygroundRunsTheRecommendedFile(t *testing.T) {
	if text, err := os.ReadFile("../../../../deploy/examples/three-nodes.conf"); string(text) != readmeConf {
		t.Errorf("three-nodes.conf is out of date (%v); run make generate", err)
	}
}

func TestSplitWords(t *testing.T) {
	got, err := splitWords(`lb1#  simulate "lb1 dies" --a='"$x' '' # it's a comment`)
	if want := []string{"lb1#", "simulate", "lb1 dies", `--a="$x`, ""}; !slices.Equal(got, want) {
		t.Errorf("got %q, %v; want %q", got, err, want)
	}
	if _, err := splitWords(`simulate "lb1`); err == nil {
		t.Error("an open quote is accepted")
	}
}

func TestCallerReportsEachChangeOnce(t *testing.T) {
	var c caller
	for n, server := range []string{"lb1", noReply, noReply, noReply, noReply, "lb2", "lb2", noReply, noReply} {
		c.record(time.Time{}.Add(time.Duration(n)*callInterval), server)
	}
	for _, want := range []string{
		"lb1 served, then no reply for 0.2 s, then lb2 served, then no reply for 0.1 s so far",
		"no reply for 0.1 s so far",
	} {
		if got := describe(c.take()); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
