package diagnose

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestExplainNamesLongStalls(t *testing.T) {
	sunday := time.Date(2026, 3, 1, 2, 13, 0, 0, time.Local)
	want := "\nlb1 stalled or was cut off for at least 1.2 s on Sunday 2026-03-01 02:13 " + sunday.Format("-0700") + ".\n"
	for _, c := range []struct {
		name  string
		now   time.Time
		ms    int64
		ahead time.Duration // the offset of the node's clock
		want  string
	}{
		{"in this week", sunday.AddDate(0, 0, 3), 1200, 0, want},
		{"with a wrong clock", sunday.AddDate(0, 0, 3), 1200, time.Hour, want},
		{"weeks ago", sunday.AddDate(0, 0, 20), 1200, 0, want},
		{"a negligible stall", sunday.AddDate(0, 0, 3), 150, 0, ""},
	} {
		in := three()
		in.Now = c.now
		lb1 := &in.Others[1]
		lb1.Clock, lb1.Standstill = c.now.Add(c.ahead), &status.Standstill{At: sunday.Add(c.ahead), MS: c.ms}
		s := Assemble(in)
		var b strings.Builder
		s.Explain(&b, &s.Instances[0])
		if got := b.String(); !strings.Contains(got, c.want) || strings.Contains(got, "stalled") != (c.want != "") {
			t.Errorf("%s: want %q in\n%s", c.name, c.want, got)
		}
		if len(s.Standstills) != 1 || s.Standstills[0].Node != "lb1" || s.Standstills[0].MS != c.ms {
			t.Errorf("%s: %+v", c.name, s.Standstills)
		}
	}
}

// After a stall, the adverts of a node that its kernel has silenced arrive alongside those of the
// lease holder. Only the lease holder counts as holding.
func TestPromisedHolderIsTheOnlyOne(t *testing.T) {
	for _, policy := range []string{"quorum", "availability"} {
		in := three()
		in.Self.Instances[0].Heard = append(in.Self.Instances[0].Heard, ipc.Heard{Source: "10.0.0.3", Wire: "lan", Priority: 90, AgeMS: 10})
		holder := &in.Others[1].Instances[0]
		holder.Since, holder.LeaseMS = now.Add(-time.Minute), 400
		for _, i := range []*ipc.InstanceStatus{holder, &in.Others[0].Instances[0], &in.Self.Instances[0]} {
			i.Policy = policy
		}
		if got := Assemble(in).Instances[0]; (got.Held == status.ByOne) != (policy == "quorum") || got.Owner != "lb1" {
			t.Errorf("%s: held by %s, %v", policy, got.Held, got.Owners)
		}
	}
}
