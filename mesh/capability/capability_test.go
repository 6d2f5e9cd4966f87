package capability

import "testing"

func TestVersionOfEachRelease(t *testing.T) {
	for name, c := range map[string]struct {
		evidence Evidence
		want     Version
	}{
		"7b0eda7":               {Evidence{}, 1},
		"6d93264":               {Evidence{Protocol: true}, 2},
		"4c10602d":              {Evidence{Protocol: true, Term: true}, 3},
		"487fc8fb":              {Evidence{Protocol: true, Term: true, Release: true}, 4},
		"487fc8fb, unreachable": {Evidence{Protocol: true, Term: true}, 3},
		"before Raft starts":    {Evidence{Reported: 5}, 5},
		"a later release":       {Evidence{Reported: 9, Protocol: true, Term: true, Release: true}, 9},
	} {
		if got := c.evidence.Version(); got != c.want {
			t.Errorf("%s: capability %d, want %d", name, got, c.want)
		}
	}
}
