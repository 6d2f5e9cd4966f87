package translate

import (
	"reflect"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

// For each keepmesh keyword, the manual's default matches the daemon's behaviour without the
// keyword, and the manual's example differs from it.
func TestDefaultsMatchTheManual(t *testing.T) {
	const file = `global_defs {
    #keepmesh: GLOBAL
}
vrrp_instance VI {
    interface eth0
    virtual_router_id 51
    #keepmesh: INSTANCE
    virtual_ipaddress {
        10.0.0.100/24
    }
}
virtual_server 10.0.0.100 80 {
    protocol TCP
    #keepmesh: SERVER
    real_server 10.0.1.5 80 {
    }
}
`
	type outcome struct {
		VRRP    any
		K       int
		Sharded bool
		Ending  any
		Keeps   bool
	}
	places := map[string]string{"global_defs": "GLOBAL", "vrrp_instance": "INSTANCE", "virtual_server": "SERVER"}
	with := func(section, statement string) outcome {
		text := strings.Replace(file, places[section], statement, 1)
		for _, place := range places {
			text = strings.Replace(text, "#keepmesh: "+place, "", 1)
		}
		c := load(t, text)
		v, _ := VRRP(c, &config.Mesh{Port: config.DefaultMeshPort})
		k, sharded := c.SharingOf(c.VirtualServers[0])
		return outcome{v, k, sharded, Connections(c, &v), KeepsConnections(c, &config.Mesh{})}
	}
	compared := 0
	for _, k := range config.Keywords() {
		// Only the guardian reads gate_on_stall.
		if !k.Ours || places[k.Section] == "" || k.Name == "gate_on_stall" || !strings.HasPrefix(k.Doc.Default, "`") {
			continue
		}
		compared++
		value, _, _ := strings.Cut(k.Doc.Default[1:], "`")
		if !reflect.DeepEqual(with(k.Section, ""), with(k.Section, k.Name+" "+value)) {
			t.Errorf("%s is not the default of %s in %s", value, k.Name, k.Section)
		}
		if reflect.DeepEqual(with(k.Section, ""), with(k.Section, k.Doc.Example)) {
			t.Errorf("%s in %s changes nothing", k.Doc.Example, k.Section)
		}
	}
	if compared < 8 {
		t.Errorf("only %d defaults were compared", compared)
	}
}
