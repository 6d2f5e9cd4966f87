package push

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

func TestNodeReloadsOnceWhenItsScriptIsInstalled(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		n := w.nodes[0]
		script := filepath.Join(n.dir, "check")
		install := func() {
			if err := os.WriteFile(script, []byte("#!/bin/sh\n"), 0o700); err != nil {
				t.Fatal(err)
			}
		}
		install()
		w.inForce("vrrp_script web {\n script " + script + "\n}\n" + withMore())
		if err := os.Remove(script); err != nil {
			t.Fatal(err)
		}
		_, problems := n.push.running()
		w.mu.Lock()
		n.reloads = nil
		for _, p := range problems {
			if p.Severity == config.Error && p.Path == "vrrp_script web" {
				n.text.NewErrors = append(n.text.NewErrors, p.Key())
			}
		}
		w.mu.Unlock()
		for want := range 2 {
			time.Sleep(time.Minute)
			w.mu.Lock()
			if got := len(n.reloads); got != want {
				t.Errorf("got %d reloads, want %d", got, want)
			}
			w.mu.Unlock()
			install()
		}
	})
}
