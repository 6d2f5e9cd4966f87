package push

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestPushThatEndsAllServiceNeedsAFlag(t *testing.T) {
	const balancer = "virtual_server 10.0.0.100 80 {\n protocol TCP\n real_server 10.0.1.1 80 {\n }\n}\n"
	for name, c := range map[string]struct {
		text      string
		isRefused bool
	}{
		"only comments":           {"# nothing\n", true},
		"a missing wildcard":      {"global_defs {\n router_id a\n}\ninclude conf.d/*.conf\n", true},
		"only a static address":   {"static_ipaddress {\n 10.0.7.1 dev lo\n}\n", true},
		"lines for no member":     {"@other " + strings.ReplaceAll(strings.TrimSpace(withMore()), "\n", "\n@other ") + "\n", true},
		"another address":         {strings.Replace(withMore(), vip, "10.0.0.101/24", 1), false},
		"only a virtual server":   {balancer, false},
		"an address for one node": {strings.Replace(withMore(), vip, "@lb2 "+vip, 1), false},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				want := client.ConfigPush{Packed: packed(t, c.text)}
				var plan, push client.ConfigAnswer
				if err := w.nodes[0].ask("POST", "/v1/config/plan", &want, &plan); err != nil {
					t.Fatal(err)
				}
				if strings.Contains(plan.Blocked, "would end all service (10.0.0.100)") != c.isRefused {
					t.Fatalf("the plan is %+v", plan)
				}
				if !c.isRefused {
					return
				}
				if err := w.nodes[0].ask("POST", "/v1/config/push", &want, &push); err == nil || !strings.Contains(err.Error(), "--allow-loss") {
					t.Fatalf("the push returns %+v, with the error %v", push, err)
				}
				want.Options = versions.Options{Force: true, Now: true}
				if err := w.nodes[0].ask("POST", "/v1/config/push", &want, &push); err != nil || push.ID == "" {
					t.Errorf("the forced push returns %+v, with the error %v", push, err)
				}
			})
		})
	}
}
