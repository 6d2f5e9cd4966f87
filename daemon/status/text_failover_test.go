package status

import (
	"fmt"
	"strings"
	"testing"
)

// If a holder's instances have different failover times, each line names its instances.
func TestInstancesThatAreReplacedSoonerAreNamed(t *testing.T) {
	s := Status{Instances: []Instance{{Name: "web", Owner: "lb1", Replaced: &Replaced{WithinMS: 360}}, {Name: "mail", Owner: "lb2", Replaced: &Replaced{WithinMS: 360}}}}
	for name := range strings.FieldsSeq("a b c d") {
		s.Instances = append(s.Instances, Instance{Name: name, Owner: "lb1", Replaced: &Replaced{WithinMS: 3000}})
	}
	var b strings.Builder
	const want = "Failover time for web if lb1 fails: 0.4 s\nFailover time if lb2 fails: 0.4 s\nFailover time for a, b, 2 more if lb1 fails: 3.0 s"
	if s.writeFailoverTimes(&b); strings.TrimSpace(b.String()) != want {
		t.Errorf("status says\n%s", b.String())
	}
}

func TestHoldersWithTheSameForecastShareALine(t *testing.T) {
	var s Status
	for n, blocked := range []string{"no majority", "no backup", "no majority", "no majority"} {
		s.Instances = append(s.Instances, Instance{Name: fmt.Sprint("web_", n), Owner: fmt.Sprint("lb", 4-n), Failover: &Failover{Blocked: blocked}})
	}
	var out strings.Builder
	s.writeFailoverTimes(&out)
	want := "No failover possible if lb1, lb2 or lb4 fails: no majority\nNo failover possible if lb3 fails: no backup"
	if got := strings.TrimSpace(out.String()); got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}
