package alarms

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/reasoncode"
)

func TestFlapping(t *testing.T) {
	change := func(from, to ipc.RouterState, code reasoncode.Code, reason string) ipc.State {
		return ipc.State{From: from, To: to, Cause: ipc.Cause{Code: code}, Reason: reason}
	}
	failed := change(ipc.Master, ipc.Fault, reasoncode.TrackerFailed, "script:chk is down")
	returned := change(ipc.Backup, ipc.Master, reasoncode.Preempted, "priority 150 is above 100")
	outranked := change(ipc.Master, ipc.Backup, reasoncode.HigherPriority, "10.0.0.2 has priority 100")
	started := change(ipc.Backup, ipc.Master, reasoncode.AdvertTimeout, "no advert heard")
	timedOut := change(ipc.Backup, ipc.Master, reasoncode.AdvertTimeout, "no advert from 10.0.0.2")
	timedOut.Cause.Peer = netip.MustParseAddr("10.0.0.2")
	overridden := ipc.State{To: ipc.MasterPriority, NewPriority: true}
	weighted := overridden
	weighted.Cause = ipc.Cause{Code: reasoncode.TrackerFailed, Tracker: "script:slow", Detail: "script:slow is down"}
	for name, c := range map[string]struct {
		cycle []ipc.State
		times int
		every time.Duration
		cause string // empty: no alarm
	}{
		"a check fails again and again":   {[]ipc.State{failed, returned}, 4, time.Minute, "(script:chk is down)"},
		"a check fails three times":       {[]ipc.State{failed, returned}, 3, time.Minute, ""},
		"a check fails every hour":        {[]ipc.State{failed, returned}, 9, time.Hour, ""},
		"a check with a weight":           {[]ipc.State{weighted, outranked, returned}, 4, time.Minute, "(script:slow is down)"},
		"the holder reboots":              {[]ipc.State{timedOut, outranked}, 4, time.Minute, "(no advert from 10.0.0.2)"},
		"the usual cause is not the last": {[]ipc.State{failed, failed, failed, timedOut}, 1, time.Minute, "(script:chk is down)"},
		"an operator moves the address":   {[]ipc.State{overridden, outranked, started}, 9, time.Minute, ""},
		"a backup's check fails":          {[]ipc.State{change(ipc.Backup, ipc.Fault, reasoncode.TrackerFailed, "")}, 9, time.Minute, ""},
	} {
		set, now := NewSet(), time.Now()
		for range c.times {
			now = now.Add(c.every)
			for _, s := range c.cycle {
				for _, s.Name = range []string{"A", "B", "C", "D", "E"} {
					s.Kind, s.At = ipc.Instance, now
					set.StateChanged(&s)
				}
			}
		}
		switch got := set.List(now); {
		case c.cause == "" && len(got) == 0:
		case c.cause == "" || len(got) != 1:
			t.Errorf("%s: the alarms are %+v", name, got)
		case !strings.HasPrefix(got[0].Text, "A, B, C and 2 more are flapping") || !strings.Contains(got[0].Text, c.cause):
			t.Errorf("%s: %s", name, got[0].Text)
		}
		if got := set.List(now.Add(flapWindow + time.Second)); len(got) > 0 {
			t.Errorf("%s: the alarm does not end: %+v", name, got)
		}
	}
}

// With a weighted check, nopreempt would leave the address on a dead service.
func TestFlappingDoesNotAdviseNopreempt(t *testing.T) {
	set, now := NewSet(), time.Now()
	for range flapMoves {
		set.StateChanged(&ipc.State{Kind: ipc.Instance, Name: "A", At: now, From: ipc.Master, To: ipc.Fault, Cause: ipc.Cause{Code: reasoncode.TrackerFailed}})
	}
	if got := set.List(now); len(got) != 1 || strings.Contains(got[0].Text, "nopreempt") {
		t.Errorf("got %v, want one alarm without nopreempt", got)
	}
}
