package takeover

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

func TestTakeoverWaitsForTheStartupDelayInBothDirections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 5 * time.Minute
		h := newHost(t, "")
		h.put(config.DefaultFile, hostFile{mode: 0o644, text: "global_defs {\nvrrp_startup_delay 300\n}\n" +
			"vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {\n10.0.0.1\n}\n}\n"})
		for n, step := range []struct {
			do     func() error
			daemon string
		}{{func() error { return h.forward() }, "keepmesh"}, {func() error { return h.back() }, "keepalived"}} {
			began := time.Now()
			h.observe = func(string, *config.Config) (health, error) { // a check that needs the address
				isDown := h.running == step.daemon && time.Since(began) < delay
				return health{{kindScript, "web"}: phrase.Either(isDown, failing, passing)}, nil
			}
			h.expect(t, step.do(), "", step.daemon, n+1)
			if took := time.Since(began); took < delay || strings.Count(h.output.String(), "waiting 300 s for vrrp_startup_delay") != n+1 {
				t.Errorf("it returned after %v, and printed:\n%s", took, &h.output)
			}
		}
	})
}

func TestTheLongerStartupDelayApplies(t *testing.T) {
	c := &config.Config{Instances: []*config.Instance{{}}}
	c.Global.StartupDelay, c.Global.DelayAfterBoot = 10*time.Second, time.Minute
	for uptime, want := range map[time.Duration]string{20 * time.Second: "40s vrrp_delay_after_boot", time.Hour: "10s vrrp_startup_delay"} {
		if delay, keyword := startupDelay(c, uptime); delay.String()+" "+keyword != want {
			t.Errorf("%v after boot: %v of %s", uptime, delay, keyword)
		}
	}
}
