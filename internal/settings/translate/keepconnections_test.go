package translate

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

func TestKeepConnectionsSaysWhenItCannotWork(t *testing.T) {
	const instance = "vrrp_instance VI {\n interface eth0\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.1\n }\n}\n"
	virtual := func(real string) string {
		return "virtual_server 10.0.0.1 80 {\n lvs_method TUN\n protocol TCP\n real_server " + real + " 80 {\n }\n}\n"
	}
	for _, c := range []struct {
		globals, rest string
		mesh          *config.Mesh
		works         bool
		advice        string
	}{
		{"keep_connections", virtual("10.0.1.1"), &config.Mesh{}, true, ""},
		{"keep_connections off", virtual("10.0.1.1"), &config.Mesh{}, false, ""},
		{"keep_connections\nlvs_sync_daemon eth0 VI", virtual("10.0.1.1"), &config.Mesh{}, true, "replaces lvs_sync_daemon"},
		{"keep_connections\nlvs_sync_daemon eth0 VI", virtual("10.0.1.1"), nil, false, "without a cluster"},
		{"keep_connections", "", &config.Mesh{}, false, "without a virtual_server"},
		{"keep_connections", virtual("fd00::1"), &config.Mesh{}, false, "the other address family"},
		{"keep_connections", "net_namespace_ipvs other\n" + virtual("10.0.1.1"), &config.Mesh{}, false, "net_namespace_ipvs"},
	} {
		text := "global_defs {\n" + c.globals + "\n}\n" + c.rest + instance
		model, _ := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{})
		advice := KeepConnectionsAdvice(model, c.mesh)
		isAdvised := len(advice) == 1 && advice[0].Pos.Line == 2 && strings.Contains(advice[0].Message, c.advice)
		if KeepsConnections(model, c.mesh) != c.works || isAdvised != (c.advice != "") {
			t.Errorf("%s\ngets the advice %v, want %q and that it works: %t", text, advice, c.advice, c.works)
		}
		if WithoutSyncDaemon(model).Global.LVSSync != nil {
			t.Errorf("%s\nkeeps its sync daemon", text)
		}
	}
}
