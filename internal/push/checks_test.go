package push

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/push/effects"
	"github.com/keepmesh/keepmesh/internal/push/rollout"
	"github.com/keepmesh/keepmesh/mesh"
)

func TestScriptIsJudgedByItsRuns(t *testing.T) {
	const up, down = ipc.TrackerUp, ipc.TrackerDown
	for _, c := range []struct {
		state, runs               string
		reverse, fails, isPending bool
	}{
		{state: up, runs: down, fails: true},
		{state: up, runs: ""},
		{state: up, runs: ipc.TrackerUnknown, isPending: true},
		{state: down, runs: up, isPending: true},
		{state: down, runs: "", fails: true},
		{state: down, runs: down, reverse: true},
		{state: down, runs: up, reverse: true, fails: true},
	} {
		snap := ipc.Snapshot{Instances: []ipc.InstanceStatus{{
			Terms:  []ipc.Term{{Tracker: "script:web", State: c.state, Reverse: c.reverse}},
			Checks: []ipc.Check{{Tracker: "script:web", Runs: c.runs, Reverse: c.reverse}},
		}}}
		got, pending := reportedInstance(&snap.Instances[0], &snap), pendingScripts(&snap)
		if (len(got.Failing)+len(got.ReversedUp) > 0) != c.fails || (len(pending) > 0) != c.isPending {
			t.Errorf("%+v: reported as %+v, pending %v", c, got, pending)
		}
	}
}

const trackedText = "vrrp_script web {\nscript /bin/web\n}\nvrrp_script db {\nscript /bin/db\n}\n" +
	"vrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\npriority 100\nvirtual_ipaddress {\n10.0.0.100\n}\ntrack_script {\nweb\ndb\n}\n}\n"

// editedRouter returns lb2 with trackedText, and a push that replaces parts of it.
func editedRouter(oldAndNew ...string) []effects.Router {
	load := func(text string) *config.Config {
		c, _ := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{})
		return c
	}
	return []effects.Router{{Name: "lb2", Keeps: effects.Reached, Now: load(trackedText), Next: load(strings.NewReplacer(oldAndNew...).Replace(trackedText))}}
}

func TestOnlyChangesOfTrackingAreVerified(t *testing.T) {
	for edit, want := range map[[2]string]bool{
		{"/bin/web", "/bin/wbe"}:                        true,
		{"\ndb\n", "\ndb weight 2\n"}:                   true,
		{"priority 100", "track_interface {\neth1\n}"}:  true,
		{"eth0", "eth1"}:                                true,
		{"10.0.0.100", "10.0.0.100\n10.1.0.1 dev eth1"}: true,
		{"priority 100", "priority 90"}:                 false,
		{"10.0.0.100", "10.0.0.100\n10.0.0.101"}:        false,
	} {
		if got := effects.ChangesTracking(editedRouter(edit[:]...)); got != want {
			t.Errorf("%q changes tracking: %v", edit, got)
		}
	}
}

func TestRenamedCheckKeepsItsKnownFailure(t *testing.T) {
	for _, edits := range [][]string{{"web", "www"}, {" web", " www", "\nweb", "\nwww", "db", "sql"}} {
		before := rollout.Before([]rollout.Seen{{Node: "lb2", Failing: []string{"script:web"}}}, rollout.Answered{})
		eachRenamedCheck(editedRouter(edits...), before.Rename)
		states := effects.States{"lb2": {"VI": {Failing: []string{"script:web"}, FaultChecks: []string{"script:web"}}}}
		eachRenamedCheck(editedRouter(edits...), states.Rename)
		if got := states["lb2"]["VI"]; !slices.Contains(got.Failing, "script:www") || !slices.Contains(got.FaultChecks, "script:www") {
			t.Errorf("after %q, the forecast starts from %+v", edits, got)
		}
		if want := []string{"check script:web lb2", "check script:www lb2"}; !slices.Equal(before.Wrong, want) {
			t.Errorf("after %q, the known problems are %q", edits, before.Wrong)
		}
	}
}

func TestSourceOfAnotherMemberIsRefusedAndAnAbsentOneIsAWarning(t *testing.T) {
	const address = "192.0.2.211"
	routers := editedRouter("priority 100", "unicast_src_ip "+address+"\nunicast_peer {\n192.0.2.3\n}")
	for owner, isRefused := range map[string]bool{"lb1": true, "lb2": false} {
		owners := map[netip.Addr][]hostAddress{netip.MustParseAddr(address): {{member: &mesh.Node{Name: owner, Status: mesh.Alive}}}}
		if err := checkSources(routers, owners); (err != nil) != isRefused {
			t.Errorf("with the address of %s: %v", owner, err)
		}
	}
	if err, warnings := checkSources(routers, nil), sourceWarnings(routers[0].Next); err != nil || len(warnings) != 1 {
		t.Errorf("with an absent address: %v, %+v", err, warnings)
	}
}
