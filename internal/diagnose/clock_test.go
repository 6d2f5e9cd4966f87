package diagnose

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// shifted shifts every timestamp in a node's report, as a wrong clock does.
func shifted(v reflect.Value, by time.Duration) {
	switch {
	case v.Type() == reflect.TypeFor[time.Time]():
		if at := v.Interface().(time.Time); !at.IsZero() {
			v.Set(reflect.ValueOf(at.Add(by)))
		}
	case v.Kind() == reflect.Pointer && !v.IsNil():
		shifted(v.Elem(), by)
	case v.Kind() == reflect.Struct:
		for _, field := range v.Fields() {
			shifted(field, by)
		}
	case v.Kind() == reflect.Slice:
		for n := range v.Len() {
			shifted(v.Index(n), by)
		}
	}
}

// A node's clock offset changes nothing in the status output, for any timestamp that it reports.
func TestWrongClockChangesNothing(t *testing.T) {
	reportedAlready := func(by time.Duration) string {
		in := three()
		x := &in.Others[1]
		i := &x.Instances[0]
		past := func(s int) time.Time { return now.Add(-time.Duration(s) * time.Second) }
		x.Clock, x.AsOf = now, past(1)
		i.Verified = &ipc.Verified{By: "lb3", At: past(50)}
		i.Left = past(3000)
		x.RefusedAt, x.Refused = past(2), []ipc.Refusal{{Cause: "TTL", Count: 3}}
		i.RefusedAt, i.Refused, i.Refuser = past(3), []ipc.Refusal{{Cause: "password", Count: 3}}, "10.0.0.9"
		x.Standstill = &status.Standstill{At: past(100), MS: 500}
		x.Pace = &status.Pace{Cause: &status.Standstill{At: past(100), MS: 500}}
		x.Strangers = []status.Stranger{{Address: "10.0.0.100", MAC: "02:00:00:00:00:77", Instance: "VI_1", First: past(20), Last: past(15)}}
		x.Alarms = []status.Alarm{{Severity: status.Warning, Kind: status.OfLog, Text: "the disk is slow", At: past(30)}}
		x.Maintenance = &status.Maintenance{Since: past(40), Until: now.Add(time.Hour), Reason: "a new disk"}
		x.Holds = []status.Hold{{Instance: "VI_1", Since: past(40), Until: now.Add(time.Hour)}}
		shifted(reflect.ValueOf(x).Elem(), by)
		s := Assemble(in)
		var b strings.Builder
		s.Write(&b)
		s.Explain(&b, &s.Instances[0])
		return b.String()
	}
	right := reportedAlready(0)
	for _, by := range []time.Duration{time.Hour, -time.Hour} {
		if diff := cmp.Diff(right, reportedAlready(by)); diff != "" {
			t.Errorf("by %s:\n%s", by, diff)
		}
	}
}
