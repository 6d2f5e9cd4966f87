package status

import (
	"fmt"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)

// One cause may affect every instance on every node. It is printed at most three times.
func TestAlarmsThatAreAlikeAreFolded(t *testing.T) {
	s := Status{Alarms: []Alarm{{Kind: OfNode, Severity: Warning, Text: "lb9 is unreachable"}}}
	for _, name := range []string{"VI_1", "VI_2", "VI_3", "VI_4", "VI_5", "VI_5"} {
		s.Alarms = append(s.Alarms, Alarm{Kind: OfVerdict, Severity: Warning, Instance: name, Text: name + " is vetoed"})
	}
	for n, want := range map[int]string{
		5: "lb9 is unreachable|VI_1 is vetoed|VI_2 is vetoed|VI_3 is vetoed|VI_4 is vetoed",
		7: "lb9 is unreachable|VI_1 is vetoed|VI_2 is vetoed|VI_3 is vetoed|3 more alarms of this kind, for VI_4, VI_5",
	} {
		var got []string
		for _, a := range (&Status{Alarms: s.Alarms[:n]}).foldedAlarms() {
			got = append(got, a.Text)
		}
		if text := strings.Join(got, "|"); text != want {
			t.Errorf("%d alarms:\n%s\nwant\n%s", n, text, want)
		}
	}
}

func TestInstancesThatMovedTogetherShareALine(t *testing.T) {
	s := Status{AsOf: now, Groups: []Group{{Name: "G"}}}
	for n := range 100 {
		name := fmt.Sprint("VI_", n)
		s.Groups[0].Members = append(s.Groups[0].Members, name)
		s.Instances = append(s.Instances, Instance{Name: name, Owner: "lb2", OwnerSince: now.Add(-5 * time.Second), OwnerReason: "reason of " + name})
	}
	s.Instances = append(s.Instances, Instance{Name: "mail", Owner: "lb3", OwnerSince: now.Add(-5 * time.Second), OwnerReason: "lb1 resigned"})
	var text strings.Builder
	s.writeTakeovers(&text, full)
	if got := text.String(); strings.Count(got, "went to") != 2 || !strings.Contains(got, "VI_0, VI_1, 98 more went to lb2") {
		t.Errorf("got\n%s", got)
	}
}

func TestOnlyAFaultAtTheTimeExplainsAMove(t *testing.T) {
	for before, explains := range map[time.Duration]bool{time.Hour: false, 3 * time.Second: true, -10 * time.Second: false} {
		i := Instance{OwnerSince: now, OwnerReason: "lb1 resigned", DownMS: 3600, Peers: []Peer{{Node: "lb3", State: "FAULT", Reason: "no carrier", Since: now.Add(-before)}}}
		if strings.Contains(i.cause(&Status{}), "FAULT") != explains {
			t.Errorf("a fault %s before the move: %s", before, i.cause(&Status{}))
		}
	}
}

func TestOnlyADeathAtTheTimeExplainsAMove(t *testing.T) {
	for before, explains := range map[time.Duration]bool{time.Hour: false, 3 * time.Second: true, -10 * time.Second: false} {
		s := Status{Members: []Member{{Name: "lb3", LastSeen: now.Add(-before)}}}
		i := Instance{OwnerSince: now, OwnerReason: "no advert", DownMS: 3600, Peers: []Peer{{Node: "lb3", State: "UNKNOWN"}}}
		if strings.Contains(i.cause(&s), "lb3 is unreachable") != explains {
			t.Errorf("a death %s before the move: %s", before, i.cause(&s))
		}
	}
}

// The last report of a dead holder can arrive from a third node after the takeover.
func TestTheLastAdvertDatesTheDeathOfAHolder(t *testing.T) {
	const moveAge = 2 * time.Hour
	for name, c := range map[string]struct {
		advertBefore, reportAfter time.Duration
		explains                  bool
	}{
		"its report was relayed": {time.Second, 10 * time.Second, true},
		"it died much later":     {time.Second, time.Hour, false},
		"it held long before":    {time.Hour, 10 * time.Second, false},
	} {
		heardMS := (moveAge + c.advertBefore).Milliseconds()
		s := Status{AsOf: now.Add(moveAge), Members: []Member{{Name: "lb1", LastSeen: now.Add(c.reportAfter)}}}
		i := Instance{OwnerSince: now, OwnerReason: "no advert", DownMS: 3600, Peers: []Peer{{Node: "lb1", State: "UNKNOWN", HeardMS: &heardMS}}}
		if strings.Contains(i.cause(&s), "lb1 is unreachable") != c.explains {
			t.Errorf("%s: %s", name, i.cause(&s))
		}
	}
}

func TestTableShowsAnAddressOfEachFamily(t *testing.T) {
	for _, c := range []struct {
		vips, excluded []string
		first, second  string // the beginnings of two lines
	}{
		{[]string{"10.0.0.100/24"}, []string{"2001:db8::100/64"}, "10.0.0.100/24  VI_web", "2001:db8::100/64\n"},
		{[]string{"10.0.0.1/24", "10.0.0.2/24"}, []string{"fd00::1/64", "10.0.0.3/24", "fd00::2/64"}, "10.0.0.1/24 +2  VI_web", "fd00::1/64 +1\n"},
		{[]string{"2001:db8:1111:2222:3333:4444:5555:6666/64"}, []string{"10.0.0.1/24"}, "2001:db8:1111:2222:3333:4444:5555:6666/64", "10.0.0.1/24\n"},
	} {
		s := Status{AsOf: now, Instances: []Instance{{Name: "VI_web", Owner: "lb1", VIPs: c.vips, ExcludedVIPs: c.excluded}}}
		var text strings.Builder
		s.Write(&text)
		if got := text.String(); !strings.Contains(got, "\n"+c.first) || !strings.Contains(got, "\n"+c.second) {
			t.Errorf("want lines with %q and %q in\n%s", c.first, c.second, got)
		}
	}
}
