package push

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func TestPushWithALossNeedsAFlag(t *testing.T) {
	const second = "10.0.0.101/24"
	const anyHost = "global_defs {\n dynamic_interfaces\n}\n" // a new instance needs its interface otherwise
	with := func(lines string) string { return strings.Replace(withMore(), "  priority", lines+"\n  priority", 1) }
	tracked := func(prefix string) string {
		return "vrrp_script ok {\n script /bin/true\n}\n" + with("track_script {\n"+prefix+"ok\n}")
	}
	server := func(name, protocol string) string {
		return "virtual_server " + name + " {\n protocol " + protocol + "\n real_server 10.0.1.1 80 {\n }\n}\n"
	}
	group := func(entries string) string {
		return "virtual_server_group g {\n" + entries + "\n}\n" + server("group g", "TCP")
	}
	web := server("10.0.0.100 80", "TCP")
	for name, c := range map[string]struct {
		now, next string
		isLb3Off  bool
		loss      string // empty if there is none
	}{
		"an address":               {now: withMore(second), next: withMore(), loss: second + " (VI_1) would go away"},
		"an address on one node":   {now: withMore(second), next: withMore("@lb2 " + second)},
		"an address moves to lb3":  {now: withMore(second), next: withMore("@lb3 " + second), isLb3Off: true, loss: second},
		"an address of lb3":        {now: withMore("@lb3 " + second), next: withMore(), isLb3Off: true, loss: second},
		"lb3 keeps its address":    {now: withMore("@lb3 " + second), next: "# new\n" + withMore("@lb3 "+second), isLb3Off: true},
		"a static address":         {now: withMore() + "static_ipaddress {\n10.0.7.1 dev lo\n}\n", next: withMore(), loss: "10.0.7.1/32 (static)"},
		"a renamed instance":       {now: tracked(""), next: anyHost + strings.Replace(tracked(""), "VI_1", "VI_2", 1)},
		"a virtual server":         {now: withMore() + web, next: withMore(), loss: "virtual server TCP 10.0.0.100:80 would go away"},
		"another protocol":         {now: withMore() + web, next: withMore() + server("10.0.0.100 80", "UDP"), loss: "TCP 10.0.0.100:80"},
		"a server becomes a group": {now: withMore() + web, next: withMore() + group("10.0.0.100 80")},
		"an entry of a group":      {now: withMore() + group("10.0.0.100-101 80"), next: withMore() + group("10.0.0.100 80"), loss: "TCP 10.0.0.101:80"},
		"the last check":           {now: tracked(""), next: withMore(), loss: "would have no check"},
		"the last check of lb3":    {now: tracked(""), next: tracked("@^lb3 "), isLb3Off: true, loss: "would have no check"},
		"fencing":                  {now: with("fencing_policy quorum"), next: withMore(), loss: "would no longer be fenced"},
	} {
		t.Run(name, func(t *testing.T) {
			play(t, 3, func(t *testing.T, w *world) {
				w.inForce(c.now)
				if c.isLb3Off {
					w.nodes[2].power(false)
				}
				n := w.nodes[1]
				for _, options := range []versions.Options{{}, {SkipProbes: true}, {AllowLoss: true}, {Force: true}, {Rollback: true}} {
					var plan client.ConfigAnswer
					err := n.ask("POST", "/v1/config/plan", &client.ConfigPush{Packed: packed(t, c.next), Options: options}, &plan)
					isAccepted := c.loss == "" || options.AllowLoss || options.Force || options.Rollback
					if err != nil || plan.Blocked != "" || plan.Losses.IsZero() != isAccepted {
						t.Fatalf("with %+v, the plan is %+v, with the error %v", options, plan, err)
					}
				}
				pushed, err := n.pushes(c.next, versions.Options{Now: true})
				if c.loss != "" {
					if err == nil || !strings.Contains(err.Error(), c.loss) || !strings.Contains(err.Error(), "--allow-loss") {
						t.Fatalf("got the error %v, want %q", err, c.loss)
					}
					pushed, err = n.pushes(c.next, versions.Options{Now: true, AllowLoss: true})
				}
				if err != nil || pushed.ID == "" {
					t.Fatalf("got %+v, with the error %v", pushed, err)
				}
			})
		})
	}
}

func TestFirstPushWithALossIsRefused(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		_, err := w.nodes[0].pushes(strings.Replace(withMore(), vip, "10.0.0.101/24", 1), versions.Options{})
		if err == nil || !strings.Contains(err.Error(), vip+" (VI_1) would go away") {
			t.Errorf("got the error %v", err)
		}
	})
}

// After a reload with an error, a node runs more than its file has.
func TestLossIncludesWhatAReloadHasKept(t *testing.T) {
	play(t, 2, func(t *testing.T, w *world) {
		w.mu.Lock()
		w.nodes[1].text.Altered = &config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: withMore("10.0.0.101/24")}}}
		w.mu.Unlock()
		_, err := w.nodes[0].pushes(withMore(), versions.Options{})
		if err == nil || !strings.Contains(err.Error(), "10.0.0.101/24 (VI_1) would go away") {
			t.Errorf("got the error %v", err)
		}
	})
}
