package ranking

import (
	"strings"
	"testing"
	"time"
)

const confirm = 5 * time.Second

// service takes one character for each server: + reached, - missed, ? pending, and . unchecked.
func service(id, own, theirs string, instances ...string) Service {
	s := Service{ID: id, Instances: instances}
	result := func(c byte) Result { return Result(strings.IndexByte("+.?-", c)) }
	for n := range len(own) {
		s.Servers = append(s.Servers, Server{ID: uint64(n), Confirm: confirm, Results: []Result{result(own[n]), result(theirs[n])}})
	}
	return s
}

func TestLeadCoversUnconfirmedChanges(t *testing.T) {
	type step struct {
		second      time.Duration
		own, theirs string
		want        Lead
	}
	for name, steps := range map[string][]step{
		"a path fails and returns": {
			{0, "+-", "++", Lead{0, 1}}, {4, "+-", "++", Lead{0, 1}}, {5, "+-", "++", Lead{1, 1}},
			{6, "++", "++", Lead{0, 1}}, {11, "++", "++", Lead{}},
		},
		"servers fail for all, one after another": {
			{0, "+-+", "+++", Lead{0, 1}}, {3, "+--", "+-+", Lead{0, 1}}, {6, "+--", "+-+", Lead{0, 1}}, {7, "+--", "+--", Lead{}},
		},
		"each misses another, and the peer notices the repair first": {
			{0, "-+", "++", Lead{0, 1}}, {3, "-+", "+-", Lead{-1, 1}}, {5, "-+", "+-", Lead{0, 1}}, {8, "-+", "+-", Lead{}},
			{9, "-+", "++", Lead{0, 1}}, {12, "++", "++", Lead{-1, 1}}, {17, "++", "++", Lead{}},
		},
		"a pending check is never confirmed": {{0, "+?", "++", Lead{0, 1}}, {60, "+?", "++", Lead{0, 1}}},
		"only one node runs each check":      {{0, "-.", ".+", Lead{0, 1}}, {5, "-.", ".+", Lead{}}, {60, "-.", ".+", Lead{}}},
		"the peer restarts before the difference is confirmed": {
			{0, "+-", "++", Lead{0, 1}}, {3, "+-", "+.", Lead{0, 1}}, {7, "+-", "+.", Lead{0, 1}},
			{7, "+-", "++", Lead{0, 1}}, {12, "+-", "++", Lead{1, 1}},
		},
		"both restart together": {{0, "+?", "+.", Lead{0, 1}}, {2, "+-", "+.", Lead{0, 1}}, {3, "+-", "+-", Lead{}}},
		"each misses another, and the peer restarts": {
			{0, "+-+", "+++", Lead{0, 1}}, {3, "+-+", "++-", Lead{-1, 1}}, {5, "+-+", "++.", Lead{0, 1}},
			{10, "+-+", "++.", Lead{1, 1}},
		},
		"a check that only this node runs begins to fail": {{0, "++", "+.", Lead{-1, 0}}, {60, "+-", "+.", Lead{}}},
	} {
		var c Comparison
		for _, s := range steps {
			got := c.Step(s.second*time.Second, []string{"peer"}, []Service{service("web", s.own, s.theirs)}).Of("peer", nil)
			if got != s.want {
				t.Errorf("%s, second %d: got %v, want %v", name, s.second, got, s.want)
			}
		}
	}
}

func confirmed(services ...Service) *Leads {
	var c Comparison
	c.Step(0, []string{"peer"}, services)
	return c.Step(confirm, []string{"peer"}, services)
}

func TestWholeVirtualServerOutweighsRealServers(t *testing.T) {
	leads := confirmed(service("web", "+---", "++++"), service("mail", "+", "-"))
	if got := leads.Of("peer", nil); !got.isBehind() {
		t.Errorf("a peer that cannot serve a virtual server has the lead %v", got)
	}
}

func TestLeadCountsTheInstancesOwnServices(t *testing.T) {
	leads := confirmed(service("a", "+-", "++", "A", "B"), service("c", "+--", "+++", "C"), service("any", "+----", "+++++"))
	for instances, want := range map[string]int64{"A": 5, "A B": 5, "C": 6, "A C": 7, "gateway": 7, "A gateway": 5} {
		if got := leads.Of("peer", strings.Fields(instances)); got != (Lead{want, want}) {
			t.Errorf("%s: got %v, want %d", instances, got, want)
		}
	}
	if got := leads.Of("newcomer", nil); got != Unknown {
		t.Errorf("a node that was not compared has the lead %v", got)
	}
}
