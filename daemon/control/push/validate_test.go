package push

import (
	"os"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestErrorOnDiskRefusesAPushUnlessItIsLoaded(t *testing.T) {
	play(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		faulty := withMore() + "vrrp_scirpt\n"
		if err := os.WriteFile(n.ownFile(), []byte(faulty), 0o600); err != nil {
			t.Fatal(err)
		}
		for loaded, want := range map[string]bool{withMore(): true, faulty: false} {
			w.mu.Lock()
			n.text.Loaded = &config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: loaded}}}
			w.mu.Unlock()
			// The host's interfaces do not matter, because both texts name the same.
			if check := n.push.check(&validateRequest{Packed: packed(t, faulty)}); check.Refuses() != want {
				t.Errorf("refuses: %t, want %t: %+v; the node has loaded\n%s", check.Refuses(), want, check, loaded)
			}
		}
	})
}
