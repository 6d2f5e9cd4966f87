package push

import (
	"os"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/push/configstore"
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

func TestValidationWaitsForTheReloadOfARollback(t *testing.T) {
	play(t, 1, func(t *testing.T, w *world) {
		n := w.nodes[0]
		runTrial := func(push string) {
			w.mu.Lock()
			defer w.mu.Unlock()
			n.text.Mark.Trial = push
		}
		err := n.disk().Update(func(j *configstore.Journal) error {
			j.WentBack = &configstore.WentBack{Push: "rejected"}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		const reload = 3 * time.Second
		runTrial("rejected")
		time.AfterFunc(reload, func() { runTrial("") })
		began := time.Now()
		n.push.check(&validateRequest{Packed: packed(t, withMore())})
		if took := time.Since(began); took < reload || took > reload+pollInterval {
			t.Errorf("the validation took %s beside a reload of %s", took, reload)
		}
	})
}
