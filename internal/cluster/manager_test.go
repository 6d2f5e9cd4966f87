package cluster

import (
	"strconv"
	"testing"
	"testing/synctest"
)

// Reloads queue up while the Manager is busy, as on a slow disk. The last one must win.
func TestTheLastOfSeveralReloadsWins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for range 200 {
			mgr := NewManager(Options{})
			for n := range 10 {
				mgr.Configure(nil, strconv.Itoa(n))
			}
			synctest.Wait()
			if mgr.path != "9" {
				t.Fatalf("reload %s was applied last, want 9", mgr.path)
			}
		}
	})
}
