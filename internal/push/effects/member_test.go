package effects

import (
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
)

// An address moves to a node that is skipped. That node gets the configuration later, when another
// node may still hold the address under its own configuration.
func TestSkippedNodeGetsTheConfigurationLater(t *testing.T) {
	next := strings.Replace(two, "        10.0.0.2/24\n", "", 1)
	next = strings.Replace(next, "        10.0.0.3/24", "        10.0.0.3/24\n@lb1 10.0.0.2/24", 1)
	members := func(detached ...string) []Member {
		var out []Member
		for _, name := range []string{"lb1", "lb2", "lb3"} {
			out = append(out, Member{Name: name, Runs: readAs(t, name, two), Answers: true, Detached: slices.Contains(detached, name)})
		}
		return out
	}
	judge := func(members []Member) string {
		return Judge(ByPush(members, func(name string) bool { return name == "lb2" }, func(name string) *config.Config { return readAs(t, name, next) })).Refusal
	}
	if got := judge(members("lb3")); !strings.Contains(got, "lb3 is detached") || !strings.Contains(got, "10.0.0.2") {
		t.Errorf("lb3 is detached: %q", got)
	}
	if got := judge(members()); got != "" {
		t.Errorf("both are skipped, and get the next configuration together: %q", got)
	}
}

// A node that switches to a clashing file would be a second holder when an unreachable member
// returns.
func TestOwnFileBesideSilentMembers(t *testing.T) {
	own := strings.Replace(two, "virtual_router_id 51", "virtual_router_id 61", 1)
	for name, c := range map[string]struct {
		of   Member
		want bool
	}{
		"it is reachable":                    {Member{Answers: true}, true},
		"it is detached":                     {Member{Answers: true, Detached: true}, true},
		"it is on the LAN":                   {Member{OnLAN: true}, true},
		"it is off":                          {Member{}, true},
		"it is off, without another version": {Member{Due: &config.Config{}}, false},
	} {
		if c.of.Name, c.of.Runs = "lb1", readAs(t, "lb1", two); c.of.Due == nil {
			c.of.Due = c.of.Runs
		}
		all := []Member{c.of, {Name: "lb2", Runs: readAs(t, "lb2", two), Answers: true}}
		if got := ByItself(all, "lb2", readAs(t, "lb2", own)); len(got) > 0 != c.want {
			t.Errorf("%s: %+v", name, got)
		}
	}
}

// A detached node that lacks an address is partitioned or skipped while the address moves. It must
// not later be released or restarted with the version that has the address in its old instance.
func TestDetachedNodeStillHasTheOldVersion(t *testing.T) {
	next := strings.Replace(two, "        10.0.0.2/24\n", "", 1)
	next = strings.Replace(next, "        10.0.0.3/24", "        10.0.0.3/24\n        10.0.0.2/24", 1)
	own := strings.Replace(two, "        10.0.0.2/24\n", "", 1)
	for want, lb1 := range map[string]Member{
		"lb1 is on the LAN": {OnLAN: true},
		"lb1 is detached":   {Answers: true, Detached: true, Skipped: true},
		"":                  {Answers: true, Detached: true}, // it is released to the new configuration
	} {
		lb1.Name, lb1.Runs, lb1.Due = "lb1", readAs(t, "lb1", own), readAs(t, "lb1", two)
		members := []Member{lb1, {Name: "lb2", Runs: readAs(t, "lb2", two), Answers: true}}
		got := Judge(ByPush(members, func(name string) bool { return name == "lb2" }, func(name string) *config.Config { return readAs(t, name, next) })).Refusal
		if !strings.Contains(got, want) || want == "" && got != "" || want != "" && !strings.Contains(got, "10.0.0.2 alongside") {
			t.Errorf("want %q, got %q", want, got)
		}
	}
}

// A member that has just joined runs another configuration for some seconds. That does not excuse a
// clash with the active version.
func TestNewMembersConfigurationExcusesNoClash(t *testing.T) {
	next := strings.Replace(two, "        10.0.0.2/24\n", "", 1)
	next = strings.Replace(next, "        10.0.0.3/24", "        10.0.0.3/24\n        10.0.0.2/24", 1)
	old := strings.Replace(two, "virtual_router_id 51", "virtual_router_id 61", 1)
	members := []Member{
		{Name: "lb1", Runs: readAs(t, "lb1", two), Answers: true, Detached: true},
		{Name: "lb2", Runs: readAs(t, "lb2", old), Due: readAs(t, "lb2", two), Answers: true},
	}
	got := Judge(ByPush(members, func(name string) bool { return name == "lb2" }, func(name string) *config.Config { return readAs(t, name, next) })).Refusal
	if !strings.Contains(got, "lb1 is detached") || !strings.Contains(got, "10.0.0.2 alongside") {
		t.Errorf("the refusal is %q", got)
	}
}

// A push may be rolled back, so a node's own file must also be compatible with the rollback version.
func TestOwnFileWhileAPushIsUnderWay(t *testing.T) {
	trial := strings.Replace(two, "virtual_router_id 51", "virtual_router_id 61", 1)
	own := strings.Replace(two, "virtual_router_id 51", "virtual_router_id 71", 1)
	all := []Member{{Name: "lb1", Runs: readAs(t, "lb1", trial), Due: readAs(t, "lb1", two), Answers: true}, {Name: "lb2", Runs: readAs(t, "lb2", two), Answers: true}}
	if got := ByItself(all, "lb2", readAs(t, "lb2", own)); len(got) == 0 || got[0].One != "lb1" {
		t.Errorf("%+v", got)
	}
	if got := ByItself(all, "lb2", readAs(t, "lb2", two)); len(got) > 0 {
		t.Errorf("with an unchanged configuration: %+v", got)
	}
	all[0].Detached, all[0].Runs = true, readAs(t, "lb1", own)
	if got := ByItself(all, "lb2", readAs(t, "lb2", own)); len(got) == 0 || got[0].One != "lb1" {
		t.Errorf("lb1 is to be released: %+v", got)
	}
}
