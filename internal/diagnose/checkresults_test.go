package diagnose

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestCheckResults(t *testing.T) {
	for _, primaryOnly := range []bool{false, true} {
		in := tracking(ipc.Check{PrimaryOnly: primaryOnly}, "MASTER up", "BACKUP down", "BACKUP up")
		second := in.Self.Instances[0]
		second.Name, second.VRID = "VI_2", 99
		in.Self.Instances = append(in.Self.Instances, second)
		in.Others[1].Live = false
		var got []string
		for _, c := range Assemble(in).Checks {
			got = append(got, fmt.Sprintf("%s %s %s %d %s %q %q %v", c.Kind, c.Name, c.Node, len(c.Instances), c.State, c.Cause, c.Output, in.Now.Sub(c.Since)))
			if c.MayFail != primaryOnly {
				t.Errorf("primary_only %v: %+v", primaryOnly, c)
			}
		}
		const want = `script chk lb1 2 up "" "" 1m0s; script chk lb2 1 down "exit 7" "refused" 1m0s`
		if strings.Join(got, "; ") != want {
			t.Errorf("got %q, want %s", got, want)
		}
	}
}

func TestMembersHaveLastSeenAndConfigVersion(t *testing.T) {
	in := three()
	in.Self.Config.Version = 4
	lost := now.Add(-time.Minute)
	in.Others[1].Live, in.Others[1].AsOf, in.Others[1].Lost = false, lost.Add(-time.Hour), lost
	in.Members = append(in.Members, status.Member{Name: "lb4"})
	in.Others = append(in.Others, status.Node{Name: "lb4", Unheard: true})
	s := Assemble(in)
	if m := s.Members; m[1].ConfigVersion != 4 || !m[1].LastSeen.IsZero() || !m[0].LastSeen.Equal(lost) || fmt.Sprint(s.Absent) != "[lb4]" {
		t.Errorf("members %+v, absent %v", m, s.Absent)
	}
}
