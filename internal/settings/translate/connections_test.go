package translate

import (
	"fmt"
	"testing"
)

func TestEndConnectionsIsInherited(t *testing.T) {
	instance := func(name, dev, more string) string {
		return fmt.Sprintf("vrrp_instance %s {\n interface %s\n virtual_router_id 1\n %s\n virtual_ipaddress {\n fe80::1/64\n }\n}\n", name, dev, more)
	}
	c := load(t, "global_defs {\n end_connections\n}\n"+instance("A", "eth0", "use_vmac vm\n virtual_ipaddress_excluded {\n 10.0.0.1\n }")+instance("B", "eth1", "end_connections off"))
	v, _ := VRRP(c, nil)
	const want = "{[{A 6 1 [{fe80::1 vm A} {10.0.0.1 eth0 }] false false}] [fe80::1] [eth0 eth1 vm]}"
	if got := fmt.Sprint(Connections(c, &v)); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}
