package push

import (
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
)

func TestNewAddressIsProbedOnEachNodesInterface(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		text := &config.Bundle{Name: "k", Files: []config.BundleFile{{
			Path: "k", Text: "vrrp_instance VI {\n interface 10.0.0.0/24\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.66\n }\n}\n",
		}}}
		var checks []client.ConfigCheck
		c := w.nodes[0].push
		for _, n := range c.set.View().Nodes {
			checks = append(checks, client.ConfigCheck{Node: n.Name, Interfaces: map[string]string{"10.0.0.0/24": "port-" + n.Name}})
		}
		for _, r := range c.routers(t.Context(), text, checks) {
			if got := r.Next.Instances[0].Interface; got != "port-"+r.Name {
				t.Errorf("%s would probe on %s", r.Name, got)
			}
		}
	})
}
