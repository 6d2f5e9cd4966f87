package balance

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// at returns a node's clocks at since after the start, with the wall clock offset by ahead.
func at(boot string, since, ahead time.Duration) clock.Time {
	return clock.Time{Boot: boot, Since: time.Hour + since, Wall: time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC).Add(since + ahead)}
}

// A drain of ten minutes lasts ten minutes on each node, regardless of its wall clock.
func TestDrainDurationIgnoresClockSkew(t *testing.T) {
	first := newDrain("10.0.0.2:80", "", 10*time.Minute, at("a", 0, 0))
	text := forOthers([]drain{first}, 1, at("a", 0, 0))
	for _, ahead := range []time.Duration{-24 * time.Hour, -time.Minute, 0, 20 * time.Minute, 24 * time.Hour} {
		var all agreedDrains
		if err := json.Unmarshal(text, &all); err != nil {
			t.Fatal(err)
		}
		d := drains{list: all.here(nil, at("b", 0, ahead))}
		// Meanwhile the list is rewritten, using a third clock.
		if err := json.Unmarshal(forOthers(d.list, 2, at("b", time.Minute, ahead)), &all); err != nil {
			t.Fatal(err)
		}
		d.list = all.here(d.list, at("b", 2*time.Minute, ahead))
		late := drains{list: all.here(nil, at("c", time.Minute, -ahead))}
		for _, d := range []*drains{&d, &late} {
			boot := map[bool]string{true: "c", false: "b"}[d == &late]
			if d.expire(at(boot, 9*time.Minute, -ahead)) || !d.expire(at(boot, 10*time.Minute, ahead)) {
				t.Errorf("with a clock %s ahead, the drain does not end after ten minutes", ahead)
			}
		}
	}
}

// Nodes of the previous release send and use an absolute end time.
func TestDrainsOfPreviousReleaseExpire(t *testing.T) {
	began := at("a", 0, 0).Wall
	type previous struct {
		Real         string
		Since, Until time.Time
	}
	text, err := json.Marshal(map[string]any{"Version": began.UnixMicro(), "List": []previous{{"10.0.0.2:80", began, began.Add(10 * time.Minute)}}})
	if err != nil {
		t.Fatal(err)
	}
	var all agreedDrains
	if err := json.Unmarshal(text, &all); err != nil {
		t.Fatal(err)
	}
	d := drains{list: all.here(nil, at("b", 0, time.Hour))}
	if d.expire(at("b", 9*time.Minute, time.Hour)) || !d.expire(at("b", 10*time.Minute, time.Hour)) {
		t.Error("the drain does not end after ten minutes")
	}

	own := newDrain("10.0.0.2:80", "", 10*time.Minute, at("a", 0, 0))
	var back struct{ List []previous }
	if err := json.Unmarshal(forOthers([]drain{own}, 1, at("a", time.Minute, 0)), &back); err != nil || !back.List[0].Until.Equal(began.Add(10*time.Minute)) {
		t.Errorf("the previous release reads %+v, %v", back, err)
	}
}

// A drain on an isolated node applies there and is shared with the other nodes later.
func TestUnsharedDrainsAreKept(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	b := newServer(t)
	c := newServer(t)
	r.load(service(a.checked(), b.checked(), c.checked()))
	if _, err := r.Drain(a.addr, "", 0); err != nil || !r.Unshared() {
		t.Fatalf("%v", err)
	}
	others := forOthers([]drain{newDrain(b.addr, "", 0, clock.Now())}, time.Now().Add(time.Hour).UnixMicro(), clock.Now())
	r.TakeDrains(others)
	both := []string{a.addr + " 0", b.addr + " 0", c.addr + " 1"}
	slices.Sort(both)
	r.table(both...)
	next, changes := r.Drains(others)
	if text := string(next); !strings.Contains(text, a.addr) || !strings.Contains(text, b.addr) || changes != 1 {
		t.Errorf("%d changes: %s", changes, text)
	}
	r.Shared(changes)
	if _, err := r.Undrain(b.addr, ""); err != nil || !r.Unshared() {
		t.Fatalf("%v", err)
	}
	if next, _ = r.Drains(next); strings.Contains(string(next), b.addr) {
		t.Errorf("undrained: %s", next)
	}
}

// The cluster's list has the time that a drain had left when it was written, and not the time that is left.
func TestExpiredDrainLeavesTheSharedList(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a, b := newServer(t), newServer(t)
	r.load(service(a.checked(), b.checked()))
	now := clock.Now()
	shared := forOthers([]drain{newDrain(a.addr, "", 50*time.Millisecond, now), newDrain(b.addr, "", time.Hour, now)}, 1, now)
	r.TakeDrains(shared)
	r.table(slices.Sorted(slices.Values([]string{a.addr + " 1", b.addr + " 0"}))...)
	if next, _ := r.Drains(shared); strings.Contains(string(next), a.addr) || !strings.Contains(string(next), b.addr) {
		t.Errorf("after the drain of %s has expired, the shared list is %s", a.addr, next)
	}
}

// Two survivors of a pair have each drained one of two servers. Only a forced drain takes the last one.
func TestDrainsThatWereMadeApartLeaveAServer(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		othersAge time.Duration
		isForced  bool
		own, peer string // the weights of the server that each node has drained
	}{
		"the peer's is older": {time.Hour, false, "0", "1"},
		"the own is older":    {-time.Hour, false, "1", "0"},
		"both were forced":    {time.Hour, true, "0", "0"},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t)
			own, peer := newServer(t), newServer(t)
			r.load(service(own.checked(), peer.checked()))
			drained := []string{own.addr}
			if c.isForced {
				drained = append(drained, peer.addr)
			}
			for _, addr := range drained {
				if _, err := r.Drain(addr, "", 0); err != nil {
					t.Fatal(err)
				}
			}
			others := forOthers([]drain{{Real: peer.addr, Since: time.Now().Add(-c.othersAge)}}, 1, clock.Now())
			if c.isForced {
				others = forOthers(nil, 1, clock.Now())
			}
			r.TakeDrains(others)
			next, _ := r.Drains(others)
			if text := string(next); strings.Contains(text, own.addr) != (c.own == "0") || strings.Contains(text, peer.addr) != (c.peer == "0") {
				t.Fatalf("the shared list is %s", text)
			}
			r.table(slices.Sorted(slices.Values([]string{own.addr + " " + c.own, peer.addr + " " + c.peer}))...)
		})
	}
}

// If the state file cannot be written, a drain can neither start nor end.
func TestDrainThatCannotBePersistedChangesNothing(t *testing.T) {
	t.Parallel()
	r := newRig(t)
	a := newServer(t)
	r.load(service(a.checked()))
	r.table(a.addr + " 1")
	full := filepath.Join(r.state+".new", "x")
	if err := os.MkdirAll(full, 0o700); err != nil {
		t.Fatal(err)
	}
	if list, err := r.Drain(a.addr, "", 0); err == nil || len(list) > 0 || r.Unshared() || r.status().RealServers[0].Drain != nil {
		t.Errorf("%v, %v, %+v", list, err, r.status().RealServers[0].Drain)
	}
	room := func() {
		if err := os.RemoveAll(r.state + ".new"); err != nil {
			t.Fatal(err)
		}
	}
	room()
	if _, err := r.Drain(a.addr, "", 0); err != nil {
		t.Fatal(err)
	}
	if err := os.MkdirAll(full, 0o700); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Undrain(a.addr, ""); err == nil || r.status().RealServers[0].Drain == nil {
		t.Errorf("%v, %+v", err, r.status().RealServers[0].Drain)
	}
	room()
	r.table(a.addr + " 0")
}
