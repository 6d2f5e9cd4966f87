package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/failover"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// balances gives a node a virtual server for each port. Its name is the prefix and the port.
func (s *site) balances(name, prefix string, ports ...string) *site {
	services := map[string]string{}
	for _, port := range ports {
		services["tcp 10.0.0.100:"+port] = prefix + port
	}
	s.node(name).Balanced = status.Balanced{"VI_1": services}
	s.node(name).Director = &status.Director{}
	return s
}

func farm() *site {
	return pair().balances("lb1", "web", "80", "443").balances("lb2", "web", "80", "443")
}

func (s *site) unserved(name string, o status.Obstacle) *site {
	o.Instances, o.Reason = []string{"VI_1"}, "no real server takes new clients"
	s.node(name).Director.Unserved = append(s.node(name).Director.Unserved, o)
	return s
}

func (s *site) delayed(name string) *site {
	s.node(name).StartupDelayMS = 13_200
	return s
}

func TestWhatMakesABackupNoSpareRefusesAMove(t *testing.T) {
	const spare, shared = "spare", "shared"
	noProvider := func(names ...string) *site {
		s := pair()
		for _, name := range names {
			s.inst(name).Cloud = &ipc.Cloud{Trouble: "timeout"}
		}
		return s
	}
	pushing := func(version uint64) func(*site) {
		return func(s *site) {
			s.Push = &status.Push{Since: now}
			s.node("lb1").Config.Version = s.node("lb2").Config.Version + version
		}
	}
	for name, c := range map[string]struct {
		site *site
		want string // a part of the refusal, spare, or shared if the backup is no spare but may get the address
	}{
		"healthy":                 {farm(), spare},
		"startup delay":           {pair().delayed("lb2"), "lb2 is in the startup delay for another 14 s"},
		"vrrp_strict":             {pair().flawed("lb2", reasoncode.TrafficDropped), "vrrp_strict drops the traffic on lb2"},
		"vrrp_strict on both":     {pair().flawed("lb1", reasoncode.TrafficDropped).flawed("lb2", reasoncode.TrafficDropped), shared},
		"shared and own flaw":     {pair().flawed("lb1", reasoncode.TrafficDropped).flawed("lb2", reasoncode.TrafficDropped).delayed("lb2"), "startup delay"},
		"check in its grace":      {pair().with(func(s *site) { s.inst("lb2").Checks[0].GraceMS = 900 }), "check chk fails on lb2"},
		"check fails on both":     {pair().weighs(-60, "").fails("lb1", "MASTER", time.Hour).fails("lb2", "BACKUP", time.Hour), shared},
		"no provider":             {noProvider("lb2"), "requests to the cloud provider fail on lb2"},
		"no provider on both":     {noProvider("lb1", "lb2"), shared},
		"outdated":                {pair().with(func(s *site) { s.inst("lb2").VerdictCode = reasoncode.VerdictOutdated }), "lb2 is barred"},
		"lacks an address":        {pair().with(func(s *site) { s.inst("lb1").Excluded = []string{"10.0.0.7/24"} }), "lacks 10.0.0.7"},
		"lacks a virtual server":  {farm().balances("lb2", "web", "80"), "tcp 10.0.0.100:443"},
		"lacks all":               {farm().with(func(s *site) { s.node("lb2").Balanced, s.node("lb2").Director = status.Balanced{}, nil }), "tcp 10.0.0.100:80"},
		"has more":                {farm().balances("lb1", "web", "80").unserved("lb2", status.Obstacle{Virtual: "web443"}), spare},
		"other names":             {farm().balances("lb2", "group", "80", "443"), spare},
		"unknown services":        {farm().unserved("lb2", status.Obstacle{Virtual: "web80"}).with(func(s *site) { s.node("lb2").Balanced = nil }), spare},
		"push has reached one":    {farm().balances("lb2", "web", "80").with(pushing(1)), spare},
		"push has reached both":   {farm().balances("lb2", "web", "80").with(pushing(0)), "tcp 10.0.0.100:443"},
		"no real server":          {farm().balances("lb2", "group", "80", "443").unserved("lb2", status.Obstacle{Virtual: "group80"}), "none of its real servers of group80"},
		"no real server on both":  {farm().unserved("lb1", status.Obstacle{Virtual: "web80"}).unserved("lb2", status.Obstacle{Virtual: "web80"}), shared},
		"empty table under alpha": {farm().unserved("lb2", status.Obstacle{Virtual: "web80", IsPending: true}), "first checks of web80"},
	} {
		t.Run(name, func(t *testing.T) {
			s := Assemble(c.site.Input)
			if (s.Service.State == status.Redundant) != (c.want == spare) {
				t.Errorf("the verdict is %q", s.Service.String())
			}
			_, anyTarget := failover.New(&s, "VI_1", "", false)
			_, named := failover.New(&s, "VI_1", "lb2", false)
			for _, err := range []error{anyTarget, named, failover.Followed(&s, "VI_1")} {
				isAllowed := c.want == spare || c.want == shared
				if isAllowed != (err == nil) || (err != nil && !strings.Contains(err.Error(), c.want)) {
					t.Errorf("the refusal is %v, want %q", err, c.want)
				}
			}
			for _, to := range []string{"", "lb2"} {
				if _, err := failover.New(&s, "VI_1", to, true); err != nil {
					t.Errorf("--force --to %q: %v", to, err)
				}
			}
		})
	}
}

func TestAStartupDelayIsWaitedForButIsNoAlarm(t *testing.T) {
	in := pair().delayed("lb2")
	s := Assemble(in.Input)
	const text = "lb2 is in the startup delay for another 14 s"
	if s.Code() != 0 || s.Service.Reason != reasoncode.NodeStarting || !strings.Contains(s.Service.Text, text) {
		t.Errorf("the verdict is %+v, with %q", s.Service, s.Warnings)
	}
	for _, got := range []string{strings.Join(s.Pending(), "\n"), explainText(&s, &s.Instances[0])} {
		if !strings.Contains(got, text) {
			t.Errorf("want the delay in:\n%s", got)
		}
	}
	for _, name := range []string{"lb1", "lb2"} {
		in.delayed(name).inst(name).State, in.inst(name).Since = "BACKUP", now.Add(-time.Minute)
	}
	s = Assemble(in.Input)
	if s.Code() != 2 || !strings.Contains(s.Alarms[0].Text, "lb1 and lb2 are in the startup delay") {
		t.Errorf("without a holder, the alarms are %+v", s.Alarms)
	}
}

func TestExplainNamesPreemptDelay(t *testing.T) {
	in := pair().weighs(-60, "preempt_delay 300")
	for _, isFailing := range []bool{false, true} {
		if isFailing {
			in.fails("lb1", "MASTER", time.Minute).inst("lb1").Effective = 90
		}
		s := Assemble(in.Input)
		if got := explainText(&s, &s.Instances[0]); strings.Contains(got, "only after its preempt_delay 300") != isFailing {
			t.Errorf("explain says:\n%s", got)
		}
	}
}

func TestADeadVirtualServerIsCritical(t *testing.T) {
	down := status.Alarm{Severity: status.Warning, Kind: status.OfLog, Reason: reasoncode.BalancerTrouble, Subject: status.DownSubject("web80"), Text: "down"}
	for _, own := range [][]status.Alarm{nil, {down}} {
		for isOutage, code := range map[bool]int{false: 1, true: 2} {
			in := farm().unserved("lb1", status.Obstacle{Virtual: "web80", IsOutage: isOutage}).unserved("lb2", status.Obstacle{Virtual: "web80"})
			in.Self.Alarms = own
			if s := Assemble(in.Input); s.Code() != code || len(s.Alarms) != 1 {
				t.Errorf("outage %v: the alarms are %+v", isOutage, s.Alarms)
			}
		}
	}
}

func TestDifferingVirtualServersHaveAnAlarm(t *testing.T) {
	says(t, farm().balances("lb2", "web", "80").Input, "The holder lb1 balances tcp 10.0.0.100:443, but lb2 has no virtual server")
	says(t, farm().balances("lb1", "web", "80").Input, "lb2 has a virtual server for tcp 10.0.0.100:443, but the holder lb1")
}
