package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/consensus"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// The policy was changed by a reload since this node joined.
func TestMemberUsesTheCurrentPolicy(t *testing.T) {
	of := func(policy string) *config.Mesh { return &config.Mesh{Fencing: config.MeshFencing{Policy: policy}} }
	mgr := NewManager(Options{Current: new(Current)})
	mgr.Stop() // so that no session starts
	m := &Member{manager: mgr}
	mgr.Configure(of(config.PolicyAvailability), "")
	mgr.Configure(of(config.PolicyQuorum), "")
	if got := m.LatestConfig().Fencing.Policy; got != config.PolicyQuorum || !m.usesLeases() {
		t.Errorf("the policy is %q", got)
	}
}

// The leader is lost while an invitation is written. The invitation must exist afterwards either
// way.
func TestInvitationSurvivesLostLeader(t *testing.T) {
	for _, written := range []bool{true, false} {
		kv := &hosttest.LossyStore{Store: hosttest.NewStore(), Lose: true, Commit: written}
		if err := createKey(t.Context(), kv, "k", []byte("v")); err != nil {
			t.Errorf("written %v: %v", written, err)
		}
		if v, _ := kv.Get("k"); string(v.Data) != "v" {
			t.Errorf("written %v: the store has %q", written, v.Data)
		}
		if err := createKey(t.Context(), kv, "k", []byte("w")); !errors.Is(err, consensus.ErrConflict) {
			t.Errorf("somebody else's key: %v", err)
		}
	}
}

// An invitation has the same lifetime on every node, even if clocks are set.
func TestInvitationsCountElapsedTime(t *testing.T) {
	made := clock.Time{Boot: "a", Since: time.Hour, Wall: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)}
	x := invitation{Until: made.Wall.Add(time.Minute), For: time.Minute, Ends: made.In(time.Minute)}
	for _, c := range []struct {
		name string
		now  clock.Time
		seen time.Duration
		want time.Duration
	}{
		{"the issuer, whose clock was set back a day", clock.Time{Boot: "a", Since: time.Hour + 50*time.Second, Wall: made.Wall.AddDate(0, 0, -1)}, time.Hour, 10 * time.Second},
		{"another node with a clock that is a year behind", clock.Time{Boot: "b", Since: 70 * time.Second, Wall: made.Wall.AddDate(-1, 0, 0)}, 0, -10 * time.Second},
		{"a node that was started later", clock.Time{Boot: "c", Since: time.Second, Wall: made.Wall.Add(20 * time.Second)}, -1, 40 * time.Second},
	} {
		if got := x.remaining(c.now, c.seen); got != c.want {
			t.Errorf("%s: %s are left, not %s", c.name, got, c.want)
		}
	}
	previous := invitation{Until: made.Wall.Add(time.Minute)}
	if got := previous.remaining(made, 0); got != time.Minute {
		t.Errorf("an invitation of a previous release: %s", got)
	}
}

// A host that lost the reply, or could not save it, may use the same invitation again. No other
// host may.
func TestInvitationCanBeRetriedOnlyByTheSameHost(t *testing.T) {
	x := invitation{Uses: 1}
	host := &joinRequest{Name: "lb3", Replaces: "lb2", HostProof: []byte("a")}
	for range 3 {
		if !x.use(host) || x.Uses != 0 {
			t.Fatalf("the host is rejected with %d uses left", x.Uses)
		}
	}
	if g := x.guest(host); g == nil || g.Replaces != "lb2" {
		t.Errorf("the replaced node is not recorded: %+v", g)
	}
	for name, other := range map[string]*joinRequest{
		"another host":                  {Name: "lb4", HostProof: []byte("b")},
		"another host of the same name": {Name: "lb3", HostProof: []byte("b")},
		"the same host by another name": {Name: "lb4", HostProof: []byte("a")},
		"a host of a previous release":  {Name: "lb3"},
	} {
		if x.use(other) {
			t.Errorf("%s is admitted as well", name)
		}
	}
}
