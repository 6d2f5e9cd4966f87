package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// One link-local address is the gateway on two LANs, with the same virtual_router_id and a different
// preferred holder on each. A node's messages over the mesh apply to only one of the two.
func TestOneGatewayAddressOnTwoLANs(t *testing.T) {
	const text = `vrrp_instance VI_1 {
    interface eth1
    virtual_router_id 51
    @lb1 priority 200
    @lb2 priority 150
    @lb3 priority 100
    virtual_ipaddress {
        fe80::99/64
    }
}
`
	second := strings.NewReplacer("VI_1", "VI_2", "eth1", "eth2", "@lb1", "@lb2", "@lb2", "@lb1").Replace(text)
	for _, policy := range []string{"", "availability", "quorum"} {
		t.Run("policy "+policy, func(t *testing.T) {
			for _, extra := range []string{"", "        2001:db8::99/64\n"} {
				first := strings.Replace(text, "fe80::99/64\n", "fe80::99/64\n"+extra, 1)
				c, err := New(nodes(t, 3, policy, first+second), Options{Seed: 1})
				if err != nil {
					t.Fatal(err)
				}
				defer c.Close()
				pass(t, c, 30*time.Second)
				check := func(want ...string) {
					t.Helper()
					held := map[string][]string{}
					for _, n := range c.nodes {
						if n.process == nil {
							continue
						}
						for _, v := range n.process.speaker.Views() {
							if v.State == vrrp.Active {
								held[v.Name] = append(held[v.Name], n.Name)
							}
						}
					}
					if got := strings.Join(held["VI_1"], "+") + " " + strings.Join(held["VI_2"], "+"); got != strings.Join(want, " ") {
						t.Errorf("%q: held by %s, want %s", extra, got, want)
					}
				}
				check("lb1", "lb2")
				suffer(t, c, "lb1 dies")
				pass(t, c, 20*time.Second)
				check("lb2", "lb2")
			}
		})
	}
}
