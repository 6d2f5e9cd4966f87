package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func statusLines(in Input) []string {
	var text strings.Builder
	s := Assemble(in)
	s.Write(&text)
	return strings.Split(text.String(), "\n")
}

func TestFirstLineGivesTheExtent(t *testing.T) {
	for name, want := range map[string]string{
		"dead virtual servers":         "; 199 other virtual servers are not served either",
		"dead marks":                   "; this affects all 100 instances; 99 other virtual servers are not served either",
		"a shared check":               "; 199 other instances are not served either",
		"a shared check with a weight": "; this affects all 200 instances",
	} {
		if got := statusLines(massFailures[name](200))[0]; !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}

func TestTextGivesASharedCauseOnce(t *testing.T) {
	if lines := statusLines(massFailures["a shared check"](200)); len(lines) > 240 || strings.Count(strings.Join(lines, ""), "script:chk") > 2 {
		t.Errorf("got %d lines for 200 instances:\n%s", len(lines), strings.Join(lines[:20], "\n"))
	}
	in := massFailures["dead virtual servers"](200)
	for k := range 200 {
		v := status.VirtualServer{Name: fmt.Sprint("tcp 10.0.1.1:", k+1), State: status.HealthDown, Kernel: status.KernelOK}
		in.VirtualServers = append(in.VirtualServers, v)
		if k < 20 {
			a := status.NewAlarm(status.OfLog, "virtual server "+v.Name+" is down")
			a.Subject = status.DownSubject(v.Name)
			in.Self.Alarms = append(in.Self.Alarms, a, status.NewAlarm(status.OfBalancer, v.Name+" fails here"))
		}
	}
	in.Self.Alarms = append(in.Self.Alarms, status.NewAlarm(status.OfBalancer, "forwarding is off"))
	lines := statusLines(in)
	text := strings.Join(lines, "\n")
	if len(lines) > 40 || !strings.Contains(text, "All real servers of 200 virtual servers") || !strings.Contains(text, "forwarding is off") {
		t.Errorf("got %d lines:\n%s", len(lines), text)
	}
	if got := len(Assemble(in).Alarms); got < 42 {
		t.Errorf("the JSON has only %d alarms", got)
	}
}

func TestExplainPrintsTheVerdict(t *testing.T) {
	s := Assemble(massFailures["dead virtual servers"](20))
	if got := explainText(&s, &s.Instances[0]); !strings.Contains(got, "Not served: ") || !strings.Contains(got, "19 other virtual servers") {
		t.Errorf("got\n%s", got)
	}
}

func TestBackupLacksAMarkOnlyIfItHasFewer(t *testing.T) {
	for _, c := range []struct{ holder, backup, want string }{
		{"3", "4", ""},
		{"3", "4 5", ""},
		{"3 5", "3", "for fwmark 5"},
		{"3 5", "4", "for 1 firewall mark (among fwmark 3, fwmark 5)"},
	} {
		in := manyOnAPair(1, func(n *status.Node, isHolder bool) {
			n.Director, n.Balanced = &status.Director{}, status.Balanced{"VI_0": {}}
			for mark := range strings.FieldsSeq(map[bool]string{true: c.holder, false: c.backup}[isHolder]) {
				n.Balanced["VI_0"]["fwmark "+mark] = "fwmark " + mark
			}
		})
		if got := Assemble(in).Instances[0].CannotBalance; !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}

func TestDeadMarkCountsUnderAnotherNumber(t *testing.T) {
	for isDeadOnHolder, want := range map[bool]string{true: "", false: "no server"} {
		s := Assemble(manyOnAPair(1, func(n *status.Node, isHolder bool) {
			balanceDead(n, isHolder, map[bool]string{true: "fwmark %d", false: "fwmark 1%d"}[isHolder], 1)
			if isHolder && !isDeadOnHolder {
				n.Director = &status.Director{}
			}
		}))
		if got := s.Instances[0].CannotBalance; got != want || strings.Contains(fmt.Sprint(s.Warnings), "could serve it") {
			t.Errorf("dead on the holder too: %t; got %q and %q", isDeadOnHolder, got, s.Warnings)
		}
	}
}

func TestFirstLineNamesASorryServer(t *testing.T) {
	in := manyOnAPair(1, func(n *status.Node, _ bool) {
		balanceDead(n, false, "tcp 10.0.1.1:%d", 1)
		n.Director.Obstacles[0].Sorry, n.Director.Unserved[0].Sorry = "10.0.0.50:1", "10.0.0.50:1"
	})
	s := Assemble(in)
	if got := statusLines(in)[0]; !strings.HasPrefix(got, "Not served") || !strings.Contains(got, "sorry server 10.0.0.50:1") || s.Code() != 1 {
		t.Errorf("got %q, and the code %d", got, s.Code())
	}
}

func TestFirstLinePrefersAnOutageWithoutASorryServer(t *testing.T) {
	in := manyOnAPair(2, func(n *status.Node, isHolder bool) {
		balanceDead(n, isHolder, "tcp 10.0.1.1:%d", 2)
		for _, list := range [][]status.Obstacle{n.Director.Obstacles, n.Director.Unserved} {
			list[0].Instances, list[1].Instances = []string{"VI_0"}, []string{"VI_1"}
			list[0].Sorry, list[0].IsOutage = "10.0.0.50:1", false
		}
	})
	if got := statusLines(in)[0]; !strings.HasPrefix(got, "Not served: tcp 10.0.1.1:2 ") {
		t.Errorf("got %q", got)
	}
}

func TestMajorityWithoutALeaderIsNotCalledLost(t *testing.T) {
	for unwritable, want := range []string{", no leader", ", no quorum"} {
		in := three()
		in.Quorum = status.Quorum{Voters: 3, Alive: 2, Unwritable: unwritable, State: "candidate"}
		if got := statusLines(in)[0]; !strings.Contains(got, " nodes"+want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
