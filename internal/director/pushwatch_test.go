package director

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

var pushStart = time.Unix(1000, 0)

// pool returns the virtual server V from a text such as "2 a b:dead:drained": its quorum, and its real servers.
func pool(text string) []status.VirtualServer {
	words := strings.Fields(text)
	if len(words) == 0 {
		return nil
	}
	v := status.VirtualServer{Name: "V", State: status.HealthDown, Quorum: int(words[0][0] - '0')}
	for _, word := range words[1:] {
		has := func(flag string) bool { return strings.Contains(word, ":"+flag) }
		r := status.RealServer{Name: word[:1], Weight: 1, EffectiveWeight: 1, Checks: []status.Check{{Kind: "TCP", State: status.HealthDown, IsAssumed: has("alpha")}}}
		if !has("dead") && !has("alpha") {
			r.Alive, r.InTable = true, true
			r.Checks[0].State = status.HealthUp
			v.LiveWeight++
		}
		switch {
		case has("drained"):
			r.Drain, r.EffectiveWeight = &status.Drain{}, 0
		case has("undrained"):
			r.Undrained = pushStart.Add(time.Second)
		case has("earlier"):
			r.Undrained = pushStart.Add(-time.Second)
		}
		v.RealServers = append(v.RealServers, r)
	}
	if v.LiveWeight >= v.Quorum {
		v.State = status.HealthUp
	}
	return []status.VirtualServer{v}
}

func TestWhatAPushIsBlamedFor(t *testing.T) {
	const down = "virtual server V"
	for states, want := range map[string]string{
		"1 a b -> 1 a":                                     "",
		"1 a b:dead -> 1 b:dead":                           "TCP of b in V, " + down,
		"1 a b -> 3 a b":                                   down,
		"2 a b -> 2 a":                                     down,
		"1 a b:drained -> 1 b:drained":                     down,
		"2 a b:drained -> 2 a":                             down,
		"3 a b -> 3 a":                                     "", // it was down before
		"-> 3 a":                                           "", // it is new
		"1 a ->":                                           "", // it is removed on purpose
		"1 a -> 1 b:alpha":                                 "",
		"1 a b:drained -> 1 a b:drained:dead":              "",
		"2 a b -> 2 a b:drained:dead":                      "",
		"1 a -> 1 a:drained:dead":                          "",
		"1 a b:drained:dead -> 1 a b:dead":                 "",
		"1 a b -> 1 a b:dead:undrained":                    "", // the drain fell between two polls
		"1 a b -> 1 a b:dead:earlier":                      "TCP of b in V",
		"1 a b -> 1 a:drained b -> 1 a b:drained -> 1 a b": "",
		"1 a b:drained -> 1 b":                             "",
	} {
		steps := strings.Split(states, "->")
		w := newPushWatch("id", pushStart, pool(steps[0]))
		var failing []string
		for _, step := range steps {
			failing, _ = w.judge(pool(step))
		}
		if got := strings.Join(failing, ", "); got != want {
			t.Errorf("%s: failing are %q, want %q", states, got, want)
		}
	}
}
