package console

import "testing"

func TestVerifierMayDifferButNotTheHolder(t *testing.T) {
	step := Step{Output: []string{"up for 3.8 s, served by lb1, verified by lb2"}}
	for output, matches := range map[string]bool{
		"up for 12 s, served by lb1, verified by lb3":  true,
		"up for 3.8 s, served by lb2, verified by lb2": false,
	} {
		if got := step.FirstMissing(output) == ""; got != matches {
			t.Errorf("%q matches the page: %t, want %t", output, got, matches)
		}
	}
}
