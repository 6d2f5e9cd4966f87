package e2e

import (
	"slices"
	"strings"
	"testing"
)

// A tunnel or a provider's network silently drops large packets. The mesh still forms, and one node
// of each pair reports the path.
func TestLargePacketsAreLost(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.run(f.Switch(), "nft", `table bridge narrow { chain c { type filter hook forward priority 0; meta length > 1300 counter drop; }; }`)
	f.startAll()
	f.cluster(f.node(2), "report the path", func(s *statusOf) bool {
		return s.Quorum.Alive == 3 && slices.ContainsFunc(s.Warnings, func(text string) bool {
			return strings.Contains(text, "large packets are lost between n1 and n2, n3: packets of 1500 bytes are dropped")
		})
	})
	if out := f.run(f.Switch(), "nft", "list", "table", "bridge", "narrow").Stdout; strings.Contains(out, "counter packets 0 ") {
		t.Errorf("nothing was dropped:\n%s", out)
	}
}
