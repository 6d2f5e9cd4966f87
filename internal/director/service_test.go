package director

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

func TestSetupOmitsWhatDoesNotRun(t *testing.T) {
	model := &config.Config{VirtualServers: []*config.VirtualServer{{}}}
	model.Global.LVSSync = &config.LVSSync{Instance: "VI"}
	var o host.Offer
	if s := setupOf(model, &o); s.Model.Global.LVSSync == nil || len(s.Model.VirtualServers) != 1 {
		t.Errorf("the plain setup has lost a part: %+v", s)
	}
	o.Config.LVS.KeepsConnections = true
	if s := setupOf(model, &o); s.Model.Global.LVSSync != nil || !s.KeepsConnections {
		t.Error("keep_connections does not replace the sync daemon")
	}
	o.Config.LVS.Off = true
	if s := setupOf(model, &o); len(s.Model.VirtualServers) > 0 {
		t.Error("a daemon without load balancing has virtual servers")
	}
}
