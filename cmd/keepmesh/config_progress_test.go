package main

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestPushCountsDownTheCanaryAndTheFinalWatch(t *testing.T) {
	var phase watchPhase
	start := time.Now()
	for _, step := range []struct {
		at      time.Duration
		applied int
		subject string
		left    time.Duration
	}{
		{0, 0, "", 0},
		{time.Second, 1, "canary", 30 * time.Second},
		{21 * time.Second, 1, "canary", 10 * time.Second},
		{32 * time.Second, 2, "", 0},
		{33 * time.Second, 3, "all", 30 * time.Second},
		{58 * time.Second, 3, "all", 5 * time.Second},
	} {
		var c client.Configs
		c.Push = &versions.Push{Nodes: make([]versions.Node, 3), Options: versions.Options{Watch: 30 * time.Second}}
		c.Reports = make([]client.ConfigReport, 3)
		for n := range step.applied {
			c.Reports[n].OnTrial = true
		}
		if subject, left := phase.update(&c, start.Add(step.at)); subject != step.subject || left != step.left {
			t.Errorf("at %v: %q with %v left, want %q with %v", step.at, subject, left, step.subject, step.left)
		}
	}
}

func TestProgressNamesTheAwaitedChecks(t *testing.T) {
	reports := []client.ConfigReport{{Node: "lb1"}, {Node: "lb2", Awaited: []string{"script:web", "script:db"}}}
	if _, text := awaitedChecks(reports); text != "for the result of script:web on lb2, script:db on lb2" {
		t.Errorf("got %q", text)
	}
	if key, text := awaitedChecks(reports[:1]); key != "" {
		t.Errorf("without an awaited check, got %q", text)
	}
}
