package diagnose

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// withGroups returns the nodes lb1, lb2 and so on. Each is given as "INSTANCE...|GROUP MEMBER...". Instances in
// the same position are one virtual router.
func withGroups(version uint64, specs ...string) Input {
	var nodes []status.Node
	for n, spec := range specs {
		instances, group, _ := strings.Cut(spec, "|")
		x := status.Node{Name: fmt.Sprint("lb", n+1), Live: true, Config: status.Config{Version: version}}
		for k, name := range strings.Fields(instances) {
			i := ipc.InstanceStatus{Name: name, VRID: k + 1, State: "BACKUP", VIPs: []string{fmt.Sprintf("10.0.%d.1/24", k)}}
			if n == 0 {
				i.State = "MASTER"
			}
			x.Instances = append(x.Instances, i)
		}
		if words := strings.Fields(group); len(words) > 0 {
			x.Groups = []ipc.GroupStatus{{Name: words[0], Members: words[1:]}}
		}
		nodes = append(nodes, x)
	}
	return Input{Self: nodes[0], Others: nodes[1:], Groups: ShareGroups(nodes, version)}
}

func TestDifferingGroupBlamesTheOddNode(t *testing.T) {
	const whole = "in out|G in out"
	for name, c := range map[string]struct {
		in   Input
		want string
	}{
		"equal, with a witness":        {withGroups(0, whole, whole, ""), ""},
		"the first member is missing":  {withGroups(0, whole, "in out|G out"), "lb2"},
		"the second member is missing": {withGroups(0, "in out|G in", whole), "lb1"},
		"the majority has fewer":       {withGroups(0, whole, "in out|G in", "in out|G in"), "lb1"},
		"one of two has no group":      {withGroups(0, whole, "in out"), "lb2"},
		"one of three has a group":     {withGroups(0, "in out", whole, "in out"), "lb2"},
		"an instance is missing":       {withGroups(0, whole, "in|G in"), "lb2"},
		"only the names differ":        {withGroups(0, whole, "a b|G a b", "in out|H in out"), ""},
		"a push omits an instance":     {withGroups(1, whole, "in|G in"), ""},
		"a push omits a member":        {withGroups(1, whole, "in out|G in"), "lb2"},
	} {
		stale := []SharedGroup{{Name: "G", Instances: []string{"out"}}}
		for _, c.in.Groups = range [][]SharedGroup{c.in.Groups, nil, stale} {
			got := ""
			for _, a := range Assemble(c.in).Alarms {
				if a.Kind == status.OfDifference && a.Severity == status.Warning && strings.HasPrefix(a.Text, "Sync group") {
					got += a.Node
				}
			}
			if got != c.want {
				t.Errorf("%s, with %v in the log: the alarms blame %q, want %q", name, c.in.Groups, got, c.want)
			}
		}
	}
}

func TestExplainKnowsSyncGroups(t *testing.T) {
	for _, in := range []Input{withGroups(0, "in out x|G in out", "in out x|G in out"), {Self: withGroups(0, "in out x|G in out").Self}} {
		s := Assemble(in)
		for name, want := range map[string]int{"G": 2, "in": 1, "x": 0} {
			var text strings.Builder
			s.ExplainAll(&text, name)
			hasSummary := strings.HasPrefix(text.String(), "Sync group G (in, out) is held by lb1.")
			if strings.Count(text.String(), "sync group: G (in, out)") != want || hasSummary != (name == "G") {
				t.Errorf("explain %s prints:\n%s", name, &text)
			}
		}
	}
}
