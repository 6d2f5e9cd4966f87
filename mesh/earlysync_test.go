package mesh

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"
)

func TestNewNodeSyncSchedule(t *testing.T) {
	start := time.Now()
	after := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	for _, x := range []struct {
		what          string
		others, unmet int
		last          int // the second in which the last member joined
		want          string
	}{
		{"alone", 0, 0, 0, "[]"},
		{"among few", 2, 0, 1, "[3 9 21 45]"},
		{"among few, with an unmet node", 2, 1, 1, "[1 2 4 8 15 28 54]"},
		{"among many that have all joined", 40, 0, 1, "[3 6 12 24 48]"},
		{"among many that keep joining", 40, 0, 14, "[10 16 19 25 37]"},
		{"among many, with an unmet node", 40, 1, 5, "[6 7 9 13 20 33 59]"},
	} {
		s, at := settling{last: start}, []int{}
		for second := 1; second < 60; second++ {
			if s.due(x.others, x.unmet, after(min(second, x.last)), after(second)) {
				at = append(at, second)
			}
		}
		if got := fmt.Sprint(at); got != x.want {
			t.Errorf("%s: it syncs after %s s, want %s", x.what, got, x.want)
		}
	}
}

func TestNodeKnownOnlyFromGossipCountsAsUnmet(t *testing.T) {
	id := func(name string) string { return fmt.Sprintf("%036s", name) }
	m := &Mesh{table: table{}, members: map[string]*member{id("member"): {}}, cfg: Config{Removed: func(uuid string) bool { return uuid == id("removed") }}}
	for _, name := range []string{"member", "removed", "left", "unmet"} {
		m.table.merge(piece{Node: id(name), Boot: 1, Seq: 1, Key: "w", Body: json.RawMessage(`{}`)})
	}
	m.table.merge(piece{Node: id("left"), Boot: 1, Seq: 2, Key: leftKey, Body: json.RawMessage(`true`)})
	if n := m.countUnmet(); n != 1 {
		t.Errorf("%d nodes are unmet, want the one that is neither a member nor gone", n)
	}
}
