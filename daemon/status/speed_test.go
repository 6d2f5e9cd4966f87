package status

import (
	"strings"
	"testing"
	"time"
)

// Where the instances of a holder differ, each line names its own.
func TestInstancesThatAreReplacedSoonerAreNamed(t *testing.T) {
	s := Status{Instances: []Instance{{Name: "web", Owner: "lb1", Replaced: &Replaced{WithinMS: 360}}, {Name: "mail", Owner: "lb2", Replaced: &Replaced{WithinMS: 360}}}}
	for _, name := range strings.Fields("a b c d") {
		s.Instances = append(s.Instances, Instance{Name: name, Owner: "lb1", Replaced: &Replaced{WithinMS: 3000}})
	}
	var b strings.Builder
	const want = "lb1: replaced within 0.4 s (web)\nlb2: replaced within 0.4 s\nlb1: replaced within 3.0 s (a, b, 2 more)"
	if s.speeds(&b); strings.TrimSpace(b.String()) != want {
		t.Errorf("status says\n%s", b.String())
	}
}

// Where leases are long, a successor waits for them and for its timer, whichever ends later.
func TestLongLeasesWaitForTheTimerToo(t *testing.T) {
	for _, c := range []struct {
		advert, down, term int64
		status, explain    string
	}{
		{1000, 3600, 2500, "within 3.6 s", "takes over after 2.6 to 3.6 s"},
		{1000, 3600, 1000, "within 3.6 s", "takes over after 2.6 to 3.6 s"}, // another instance has a shorter interval
		{5000, 15600, 5000, "within 15.6 s", "takes over after 10.6 to 15.6 s"},
		{100, 360, 1000, "within 1.2 s", "takes over, within 1.2 s"},
	} {
		in := three()
		holder, own := &in.Others[1].Instances[0], &in.Self.Instances[0]
		holder.Policy, holder.TermMS, holder.ByTimer = "quorum", c.term, true
		own.AdvertMS, own.DownMS = c.advert, c.down
		s := Assemble(in)
		var short, long strings.Builder
		s.Write(&short)
		if s.Explain(&long, &s.Instances[0]); !strings.Contains(short.String(), "lb1: replaced "+c.status) || !strings.Contains(long.String(), "lb2 "+c.explain) {
			t.Errorf("%+v:\n%s%s", c, short.String(), long.String())
		}
	}
}

func TestHowSoonAHolderIsReplacedAndWhy(t *testing.T) {
	night := time.Date(2026, 1, 1, 2, 13, 0, 0, time.Local)
	for _, c := range []struct {
		term     int64
		why      string
		pace     *Pace
		ordinary string
		want     string // behind "lb1: ", in status; explain says the same of the successor
	}{
		{300, "", nil, "", "replaced within 0.4 s"},
		{2000, "record", &Pace{AfterMS: 2400, Cause: &Standstill{At: night, MS: 1200}}, "", "replaced within 2.4 s: it stood still for 1.2 s on Thursday 02:13; failover_speed quick changes that"},
		{2500, "record", &Pace{YoungS: 3 * 24 * 3600}, "", "replaced within 3.0 s: it is watched for another 3 d 0 h first; failover_speed quick changes that"},
		{2500, "unscheduled", nil, "operation not permitted", "replaced within 3.0 s: it has no real-time scheduling: operation not permitted"},
		{2500, "keepalived", nil, "", "replaced within 3.0 s: a router of the group is no member of the mesh"},
		{2500, "vrrp", nil, "", "replaced within 3.0 s: failover_speed vrrp"},
		{2500, "vrrp by lb3", nil, "", "replaced within 3.0 s: failover_speed vrrp on lb3"},
		{2500, "record by lb3", nil, "", "replaced within 3.0 s: its past is not known; failover_speed quick changes that once all nodes have it, and lb3 has auto"},
		{2500, "of a later release", nil, "", "replaced within 3.0 s: of a later release"},
		{0, "", nil, "", ""},
	} {
		in := three()
		holder := &in.Others[1]
		holder.Instances[0].Policy, holder.Instances[0].TermMS = "quorum", c.term
		holder.Instances[0].Brake, holder.Instances[0].SlowedBy, _ = strings.Cut(c.why, " by ")
		holder.Pace, holder.Ordinary = c.pace, c.ordinary
		s := Assemble(in)
		var short, long strings.Builder
		s.Write(&short)
		s.Explain(&long, &s.Instances[0])
		if got := strings.Join(strings.Fields(short.String()), " "); strings.Contains(got, "lb1: replaced") != (c.want != "") || !strings.Contains(got, c.want) {
			t.Errorf("%+v: status says\n%s", c, short.String())
		}
		if rest, soon := strings.CutPrefix(c.want, "replaced "); soon && c.term < 2100 && !strings.Contains(long.String(), "If lb1 dies now: lb2 takes over, "+rest+".") {
			t.Errorf("%+v: explain says\n%s", c, long.String())
		}
	}
}
