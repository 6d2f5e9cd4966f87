package sim

import (
	"strings"
	"testing"
	"time"
)

// Two nodes hold one instance each when a reload puts both into a sync group, and each node prefers
// the instance that the other holds. Under quorum, neither gets the lease for the whole group until
// the other releases its part.
func TestSyncGroupFormedFromInstancesOnTwoNodes(t *testing.T) {
	text := func(first, second string) string {
		one := strings.Replace(one, "    priority PRIORITY\n", first, 1)
		return one + strings.NewReplacer("VI_1", "VI_2", "_id 51", "_id 52", "10.0.0.100", "10.0.0.101", first, second).Replace(one)
	}
	lb1, lb2 := "@lb1 priority 200\n@lb2 priority 150\n@lb3 priority 100\n", "@lb1 priority 150\n@lb2 priority 200\n@lb3 priority 100\n"
	next := text(lb2, lb1) + "vrrp_sync_group G {\n    group {\n        VI_1\n        VI_2\n    }\n}\n"
	for _, policy := range []string{"availability", "quorum"} {
		w := newPushed(t, 3, policy, text(lb1, lb2), "", Options{Seed: 1})
		defer w.Close()
		w.live(20 * time.Second)
		for _, m := range w.members {
			if err := w.Reload(m.Name, w.settings(m.Name, next)); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Run(w.now + 30*time.Second); err != nil {
			t.Fatal(err)
		}
		var holders []string
		for _, a := range w.Addresses() {
			holders = append(holders, w.Holders(a)...)
		}
		if len(holders) != 2 || holders[0] != holders[1] {
			t.Errorf("%s: held by %v", policy, holders)
		}
	}
}
