package status

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestExplainSaysWhyEachRealServerIsInOrOut(t *testing.T) {
	until := now.Add(8 * time.Minute)
	up := now.Add(-time.Hour)
	check := Check{Kind: "TCP_CHECK", State: "up", Since: up}
	v := VirtualServer{
		Name: "[10.0.0.1]:tcp:80", State: "up", LiveWeight: 4, Quorum: 2, Hysteresis: 1, Kernel: "ok", Sorry: &SorryServer{Address: "10.0.0.9:80"},
		RealServers: []RealServer{
			{Address: "10.0.1.1:80", Weight: 3, EffectiveWeight: 3, Alive: true, InTable: true, Since: up, Checks: []Check{check}},
			{Address: "10.0.1.2:80", Weight: 1, Since: now.Add(-time.Minute), Checks: []Check{
				{Kind: "HTTP_GET", Target: "10.0.1.2:80", State: "down", Reason: "status 503", Since: now.Add(-time.Minute)},
			}},
			{Address: "10.0.1.3:80", Weight: 1, Alive: true, InTable: true, Since: up, Drain: &Drain{Since: up, Until: &until}},
			{Address: "10.0.1.4:80", Weight: 1, InTable: true, Since: up},
			{Address: "10.0.1.5:80", Weight: 1, EffectiveWeight: 1, Alive: true, InTable: true, Since: up, Checks: []Check{
				{Kind: "TCP_CHECK", State: "down", Reason: "refused", Since: up, Shared: &SharedCheck{State: "up", Why: "agreed", Here: true, Nodes: 3, Down: 1, Need: 2}},
			}},
		},
	}
	var b strings.Builder
	v.Explain(&b, now)
	want := `[10.0.0.1]:tcp:80 is up: 2 of 5 real servers get connections; live weight 4, quorum 2.
  10.0.1.1:80  in, weight 3  up for 1 h 0 min
                               TCP_CHECK: up for 1 h 0 min
  10.0.1.2:80  out           down for 1 min
                               HTTP_GET 10.0.1.2:80: down for 1 min, status 503
  10.0.1.3:80  weight 0      drained for 8 min more
  10.0.1.4:80  weight 0      down for 1 h 0 min, but its existing connections are kept (inhibit_on_failure)
  10.0.1.5:80  in, weight 1  up for 1 h 0 min
                               TCP_CHECK: down for 1 h 0 min, refused; counts as up (agreed): down for 1 of 3 nodes, 2 needed
It goes down when the live weight falls below 1; 10.0.0.9:80 serves then.
`
	if d := cmp.Diff(want, b.String()); d != "" {
		t.Error(d)
	}

	b.Reset()
	v.State, v.LiveWeight, v.Sorry.InUse = "down", 1, true
	v.RealServers = []RealServer{{Address: "10.0.1.1:80", Weight: 1, EffectiveWeight: 1, Alive: true, Since: up}}
	v.Explain(&b, now)
	for _, want := range []string{"out  up for 1 h 0 min, but the sorry server is in use because there is no quorum\n", "reaches 3; 10.0.0.9:80 serves until then.\n"} {
		if !strings.Contains(b.String(), want) {
			t.Errorf("%q is not in\n%s", want, b.String())
		}
	}
}

func TestAVirtualServerHasManyNames(t *testing.T) {
	l := LVS{VirtualServers: []VirtualServer{
		{Name: "[10.0.0.1]:tcp:80", Services: []string{"tcp 10.0.0.1:80"}},
		{Name: "[10.0.0.1]:tcp:443", Services: []string{"tcp 10.0.0.1:443"}},
		{Name: "[2001:db8::1]:tcp:80", Services: []string{"tcp [2001:db8::1]:80"}},
		{Name: "FWM 7", Services: []string{"fwmark 7"}},
		{Name: "[shop]:tcp:0", Services: []string{"tcp 10.0.0.5:80", "tcp 10.0.0.6:80"}},
	}}
	for name, want := range map[string]string{
		"[10.0.0.1]:tcp:80": "0", "10.0.0.1:443": "1", "10.0.0.1": "01", "2001:db8:0::1": "2", "[2001:db8::1]:80": "2", "tcp 10.0.0.1:80": "0",
		"fwmark 7": "3", "FWM 7": "3", "shop": "4", "10.0.0.6": "4", "10.0.0.7": "", "VI_1": "", "": "",
	} {
		got := ""
		for _, v := range l.Named(name) {
			for n := range l.VirtualServers {
				if l.VirtualServers[n].Name == v.Name {
					got += string(rune('0' + n))
				}
			}
		}
		if got != want {
			t.Errorf("%q stands for %q, want %q", name, got, want)
		}
	}
}
