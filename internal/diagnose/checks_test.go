package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// tracking returns lb1, lb2 and lb3 with one check. Each of states is the instance's state and
// the check's, such as "BACKUP down".
func tracking(check ipc.Check, states ...string) Input {
	var nodes []status.Node
	for n, text := range states {
		state, result, _ := strings.Cut(text, " ")
		i := inst(state, 150-50*n, fmt.Sprintf("10.0.0.%d", n+1))
		check.Tracker, check.AgeMS, check.Output = "script:chk", 60_000, ""
		if result != "up" {
			check.Output = "refused"
			i.Terms = []ipc.Term{{Tracker: check.Tracker, State: result, Fault: state == "FAULT", Cause: "exit 7", Reverse: check.Reverse}}
		}
		i.Checks = []ipc.Check{check}
		nodes = append(nodes, node(fmt.Sprintf("lb%d", n+1), fmt.Sprint(n), true, i))
	}
	in := three()
	in.Self, in.Others = nodes[0], nodes[1:]
	return in
}

func TestAlarmsForChecks(t *testing.T) {
	plain, primary := ipc.Check{}, ipc.Check{PrimaryOnly: true}
	for _, c := range []struct {
		name   string
		check  ipc.Check
		states string
		change func(*Input)
		code   int
		want   string
	}{
		{"all pass", plain, "MASTER up,BACKUP up,BACKUP up", nil, 0, ""},
		{"holder fails", plain, "MASTER down,BACKUP down,BACKUP up", nil, 2, `fails on the holder lb1 (exit 7; "refused"), but not on lb3`},
		{"backup fails", plain, "MASTER up,BACKUP down,BACKUP up", nil, 1, `check chk fails on lb2 (exit 7; "refused")`},
		{"all fail", plain, "MASTER down,BACKUP down,BACKUP down", nil, 2, "no healthy node can take over"},
		{"the healthy node is in FAULT", plain, "MASTER down,BACKUP down,FAULT up", nil, 2, "no healthy node"},
		{"the healthy node is unreachable", plain, "MASTER down,BACKUP down,BACKUP up", func(in *Input) { in.Others[1].Live = false }, 2, "no healthy node"},
		{"no result yet", plain, "MASTER down,BACKUP down,BACKUP unknown", nil, 2, "no healthy node"},
		{"no weight", plain, "MASTER up,FAULT down,BACKUP up", nil, 1, `chk printed "refused"`},
		{"no weight and no holder", plain, "FAULT down,FAULT down,FAULT down", nil, 2, `fails on lb3 (exit 7; "refused")`},
		{"reverse", ipc.Check{Reverse: true}, "MASTER down,BACKUP down,BACKUP down", nil, 0, ""},
		{"one primary", primary, "MASTER up,FAULT down,FAULT down", nil, 0, ""},
		{"one primary, with a weight", primary, "MASTER up,BACKUP down,BACKUP down", nil, 0, ""},
		{"the holder is a replica", primary, "MASTER down,BACKUP up,BACKUP down", nil, 2, "but not on lb2"},
		{"two primaries", primary, "MASTER up,BACKUP up,FAULT down", nil, 2, "passes on lb1 and lb2"},
		{"switchover", primary, "MASTER up,BACKUP up,FAULT down", func(in *Input) { in.Others[0].Instances[0].Checks[0].AgeMS = 500 }, 1, "passes on lb1 and lb2"},
		{"no primary", primary, "MASTER down,BACKUP down,BACKUP down", nil, 2, "no node is the primary"},
		{"the primary may be unreachable", primary, "MASTER down,BACKUP down,BACKUP up", func(in *Input) { in.Others[1].Live = false }, 1, "no result from lb3"},
		{"a replica with another fault", primary, "MASTER up,FAULT down,FAULT down", func(in *Input) {
			i := &in.Others[0].Instances[0]
			i.Terms = append(i.Terms, ipc.Term{Tracker: "link:eth0", State: "down", Fault: true})
		}, 1, "on lb2 is in FAULT"},
		{"a replica's sync group", primary, "MASTER up,FAULT down,FAULT down", func(in *Input) {
			for _, n := range []*status.Node{&in.Self, &in.Others[0], &in.Others[1]} {
				second := n.Instances[0]
				second.Name, second.VRID, second.VIPs, second.Terms, second.Checks = "VI_2", 52, []string{"10.0.0.101/24"}, nil, nil
				n.Instances, n.Groups = append(n.Instances, second), []ipc.GroupStatus{{Name: "G", Members: []string{"VI_1", "VI_2"}}}
			}
		}, 0, ""},
	} {
		in := tracking(c.check, strings.Split(c.states, ",")...)
		if c.change != nil {
			c.change(&in)
		}
		s := Assemble(in)
		if text := strings.Join(s.Warnings, "\n"); s.Code() != c.code || !strings.Contains(text, c.want) {
			t.Errorf("%s: code %d, want %d and %q:\n%s", c.name, s.Code(), c.code, c.want, text)
		}
	}
}
