package guest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// One link-local address is the gateway on each of two VLANs, and each node holds it on one of them:
// these are two addresses with one holder each.
func TestGatewayOfTwoVLANs(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	var hosts [2]*lab.Host
	for i := range hosts {
		n := i + 1
		h := f.host(machine{name: fmt.Sprintf("n%d", n), ports: []string{fmt.Sprintf("%s 10.1.0.%d/24", outside, n)}})
		conf := ""
		for id := 5; id <= 6; id++ {
			f.run(h, strings.Fields(fmt.Sprintf("ip link add link eth0 name eth0.%d type vlan id %[1]d", id))...)
			f.run(h, strings.Fields(fmt.Sprintf("ip link set eth0.%d up", id))...)
			priority := 100
			if id == 4+n {
				priority = 200
			}
			conf += fmt.Sprintf("vrrp_instance VI_%d {\n    interface eth0.%[1]d\n    virtual_router_id 51\n    priority %d\n    virtual_ipaddress {\n        fe80::1/64\n    }\n}\n", id, priority)
		}
		if err := h.WriteFile("/etc/keepmesh/gossip.key", 0o600, []byte("q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n")); err != nil {
			t.Fatal(err)
		}
		mesh := fmt.Sprintf("mesh {\n    cluster_name edge\n    node_name %s\n    bind 10.1.0.%d\n    join { 10.1.0.1 10.1.0.2 }\n    bootstrap_expect 2\n    encrypt_key_file /etc/keepmesh/gossip.key\n}\n", h.Name(), n)
		f.start(program{keepmesh.name, func(h *lab.Host, conf string) (*lab.Proc, error) { return h.Keepmesh(binary, conf, mesh) }}, h, conf)
		hosts[i] = h
	}
	for _, h := range hosts {
		dir, err := h.Outside(lab.RunDir)
		if err != nil {
			t.Fatal(err)
		}
		var s status.Status
		f.eventually(h.Name()+" to know one holder on each VLAN", func() bool {
			s, err = client.New(dir).Status(deadline(t))
			held := map[string]string{}
			for _, i := range s.Instances {
				if i.Held == status.ByOne {
					held[i.Name] = i.Owner
				}
			}
			return err == nil && len(s.Instances) == 2 && held["VI_5"] == "n1" && held["VI_6"] == "n2" && s.Quorum.Have && s.Code() == 0
		}, func() string { return fmt.Sprintf("%v, %+v, %q", err, s.Instances, s.Warnings) })
	}
}
