package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

func TestIDsFollowTheFirstOldDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var read string
		old := oldCheckIDs{modelOf: func(node string) *config.Config {
			read += node
			return nil
		}}
		members := []mesh.Node{
			{Name: "a", Status: mesh.Alive, Capability: capability.PortableChecks},
			{Name: "b", Status: mesh.Dead},
			{Name: "c", Status: mesh.Alive, Role: mesh.Witness},
			{Name: "d", Status: mesh.Suspect},
			{Name: "e", Status: mesh.Alive},
		}
		old.get(members, 1)
		old.get(members, 1)
		old.get(members, 2) // after a reload
		time.Sleep(minRereadPause)
		if ids := old.get(members, 2); ids == nil || read != "ddd" {
			t.Errorf("it has read the files of %q, and has the IDs %v", read, ids)
		}
		if ids := old.get(members[:3], 2); ids != nil {
			t.Errorf("without an old director it has the IDs %v", ids)
		}
	})
}
