package cluster

import "testing"

func TestOnlyAPairAwaitsItsStatedSize(t *testing.T) {
	for name, c := range map[string]struct {
		voters, size int
		waits        bool
	}{
		"a replacement":              {voters: 2, size: 3, waits: true},
		"a pair":                     {voters: 2, size: 2},
		"a pair without a size":      {voters: 2},
		"the survivor of a recovery": {voters: 1, size: 3},
	} {
		if got := unintendedPair(c.voters, c.size); (got != "") != c.waits {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
