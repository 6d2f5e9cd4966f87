package main

import (
	"strings"
	"testing"
)

func TestPlaygroundRefusesWhatReachesTheHost(t *testing.T) {
	for line, isRefused := range map[string]bool{
		"takeover --back": true, "--yes=true takeover": true, "keepalived -n": true, "run": true, "purge": true, "demo --stay": true,
		"status --run-dir=/x": true, "cluster join --witness web km1": true, "config fmt -w a.conf": true,
		"": false, "status": false, "help takeover": false, "explain run": false, "config fmt a.conf": false, "simulate --witness w": false,
	} {
		if err := permitInPlayground(strings.Fields(line)); (err != nil) != isRefused {
			t.Errorf("%q: got %v, want a refusal: %t", line, err, isRefused)
		}
	}
}
