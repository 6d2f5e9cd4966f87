package diagnose

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// scenarios raise an alarm of each kind that suggests a command.
var scenarios = map[string]func() Input{
	status.OfHolder: func() Input {
		in := three()
		in.Others[1].Instances[0].State, in.Others[0].Live = "FAULT", true
		in.Self.Instances[0].Heard = nil
		return in
	},
	status.OfConflict: func() Input {
		in := three()
		in.Self.Instances[0].State = "MASTER"
		return in
	},
	status.OfFault: func() Input {
		in := three()
		in.Self.Instances[0].State, in.Self.Instances[0].Reason = "FAULT", "link:eth0 is down"
		return in
	},
	status.OfCheck: func() Input { return tracking(ipc.Check{}, "MASTER down", "BACKUP up", "BACKUP up") },
	status.OfMaintenance: func() Input {
		in := three()
		in.Others[1].Maintenance = &status.Maintenance{Since: now.Add(-time.Minute)}
		return in
	},
	status.OfVerdict: func() Input {
		in := three()
		in.Self.Instances[0].VerdictText = "vetoed: no advert on the LAN for 5s"
		in.Self.Instances[0].VerdictCode = reasoncode.VerdictLANSilent
		return in
	},
	status.OfPort: func() Input { return silent(false, status.Signs{Port: status.Silent, LAN: status.Answers}) },
	status.OfNumber: func() Input {
		in := three()
		in.Self.Instances[0].Strangers = []ipc.Stranger{{Source: "10.0.0.77", Addresses: []string{"10.0.0.200"}}}
		return in
	},
	status.OfPush: func() Input {
		in := three()
		in.Push = &status.Push{Version: 13, From: "lb1", Who: "root", Since: now.Add(-time.Minute), State: "trying", Nodes: []string{"lb1", "lb2", "lb3"}}
		in.Self.Config.Version = 13
		return in
	},
	status.OfDaemon: func() Input { return silent(false, status.Signs{Port: status.Refuses, LAN: status.Answers}) },
}

// Each finding of the queried node suggests its command. Package e2e runs the commands.
func TestEachAdviceIsGiven(t *testing.T) {
	for _, way := range status.Ways {
		if strings.Contains(way.About, " ") {
			continue // an alarm that a node raises itself
		}
		scenario := scenarios[way.About]
		if scenario == nil {
			t.Errorf("no scenario leads to %q (%s): add one", way.Command, way.About)
			continue
		}
		found := false
		s := Assemble(scenario())
		for _, a := range s.Alarms {
			if a.Kind == way.About {
				found = true
				if want := status.Try(way.About, "INSTANCE", "VI_1"); a.Try != want {
					t.Errorf("%s: it advises %q, not %q", a.Text, a.Try, want)
				}
			}
			if a.Kind == "" {
				t.Errorf("%s: it has no kind", a.Text)
			}
		}
		if !found {
			t.Errorf("the scenario for %s gives %q", way.About, s.Warnings)
		}
	}
}

// Differences caused by a running push are not reported as something to fix.
func TestRunningPushIsReported(t *testing.T) {
	in := scenarios[status.OfPush]()
	in.Others[0].Live = true
	in.Others[1].Instances[0].VIPs = []string{"10.0.0.100/24", "10.0.0.102/24"}
	s := Assemble(in)
	want := "Version 13 of the configuration is being pushed from lb1 by root, started 1 min ago; 1 of 3 nodes run it (lb2)"
	if slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool { return a.Kind == status.OfDifference }) || s.Alarms[0].Text != want || s.Code() != 0 || s.Push == nil {
		t.Errorf("code %d, %q", s.Code(), s.Warnings)
	}
}

// A member that replied while it held is not a duplicate IP once another node holds.
func TestPreviousHolderIsNoDuplicateIP(t *testing.T) {
	for name, c := range map[string]struct {
		x    status.Stranger
		want int
	}{
		"a member that held then":        {status.Stranger{Node: "lb3", Last: now.Add(-2 * time.Minute)}, 0},
		"a member that answers still":    {status.Stranger{Node: "lb3", Last: now.Add(-time.Second)}, 1},
		"another machine":                {status.Stranger{Last: now.Add(-2 * time.Minute)}, 1},
		"the holder":                     {status.Stranger{Node: "lb1", Last: now}, 0},
		"a copy of the holder":           {status.Stranger{Node: "lb1", Twice: true, Last: now}, 1},
		"the holder's second interface":  {status.Stranger{MAC: "02:00:00:00:00:09", Last: now}, 0},
		"an address of another instance": {status.Stranger{Address: "10.0.0.7", Last: now}, 0},
	} {
		in := three()
		in.Others[0].Live = true // and reports that it is a backup
		in.Others[1].MACs = []string{"02:00:00:00:00:01", "02:00:00:00:00:09"}
		if c.x.Instance = "VI_1"; c.x.Address == "" {
			c.x.Address = "10.0.0.100"
		}
		in.Self.Strangers = []status.Stranger{c.x}
		if got := Assemble(in).Instances[0].Strangers; len(got) != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// A command is safe on the node that prints it, or names the nodes on which to run it.
func TestAdviceNamesItsNode(t *testing.T) {
	in := three()
	in.Others[0].Live = true
	for n := range in.Others {
		in.Others[n].Alarms = []status.Alarm{
			{Kind: status.OfConfig, Text: "detached", Try: status.Try(status.AboutDetached, "NODE", in.Others[n].Name)},
			{Kind: status.OfReload, Text: "refused", Try: status.Try(status.AboutFile, "FILE", "/etc/it's $(here).conf")},
		}
	}
	s := Assemble(in)
	for _, want := range []string{
		"lb1: detached.  Try: keepmesh config release lb1",
		"lb3: detached.  Try: keepmesh config release lb3",
		`lb1 and lb3: refused.  Try: keepmesh check '/etc/it'\''s $(here).conf'   # on lb1 and lb3`,
	} {
		if !slices.Contains(s.Warnings, want) {
			t.Errorf("%q is missing from %q", want, s.Warnings)
		}
	}
}
