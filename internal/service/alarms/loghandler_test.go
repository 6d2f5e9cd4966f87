package alarms

import (
	"log/slog"
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/logalarm"
	"github.com/keepmesh/keepmesh/mesh"
)

// "The disk is full" must disappear from status when space is available again.
func TestTrackedErrorsAreNotRemembered(t *testing.T) {
	a := NewSet()
	log := slog.New(logHandler{slog.DiscardHandler, a})
	log.Error("this node cannot write votes", logalarm.Tracked(), "err", "the disk is full")
	log.Warn("a warning that is not marked")
	log.Error("something else")
	if got := a.List(time.Now()); len(got) != 1 || got[0].Text != "something else" {
		t.Errorf("status still shows %+v", got)
	}
}

func TestRejectionAlarmEndsWithItsCause(t *testing.T) {
	const was, now, uuid = "10.7.0.3:7946", "10.7.0.147:7946", "ffc17a4a-1afb-4fc5-8c26-5b043ffdde87"
	at := func(addr, uuid string, s mesh.Status) mesh.View {
		return mesh.View{Nodes: []mesh.Node{{UUID: uuid, Addr: netip.MustParseAddrPort(addr), Status: s}}}
	}
	addr := netip.MustParseAddrPort(now)
	nameTaken := logalarm.Rejected(addr, uuid, "old-uuid")
	otherKey := logalarm.Rejected(netip.AddrPortFrom(addr.Addr(), 0))
	otherCluster := logalarm.OtherCluster(netip.AddrPortFrom(addr.Addr(), 0))
	for n, c := range []struct {
		mark     slog.Attr
		view     mesh.View
		resolved bool
	}{
		{nameTaken, at(was, "old-uuid", mesh.Alive), false},
		{nameTaken, at(was, "uuid-3", mesh.Dead), false},
		{nameTaken, at(was, "old-uuid", mesh.Left), true},
		{nameTaken, at(now, uuid, mesh.Alive), true},
		{otherKey, at(was, uuid, mesh.Alive), false},
		{otherKey, at(now, uuid, mesh.Alive), true},
		{otherKey, mesh.View{Seeds: []mesh.SeedStatus{{Seed: now, Err: "another cluster key"}}}, true},
		{otherKey, mesh.View{Seeds: []mesh.SeedStatus{{Seed: now, Err: "i/o timeout", Unreachable: true}}}, false},
		{otherCluster, mesh.View{Seeds: []mesh.SeedStatus{{Seed: now}}}, true},
		{otherCluster, mesh.View{Seeds: []mesh.SeedStatus{{Seed: was}}}, false},
		{logalarm.Raise(), at(now, uuid, mesh.Alive), false},
	} {
		a := NewSet()
		slog.New(logHandler{slog.DiscardHandler, a}).Warn("node refused", c.mark)
		a.ForgetResolved(c.view)
		if got := a.List(time.Now()); (len(got) == 0) != c.resolved {
			t.Errorf("case %d: the alarms are %+v", n, got)
		}
	}
}

func TestOnlyConflictsAmongMembersAreAwaited(t *testing.T) {
	for _, c := range []struct {
		name          string
		mark          slog.Attr
		code, awaited int
	}{
		{"another cluster", logalarm.OtherCluster(netip.MustParseAddrPort("10.0.0.9:0")), 0, 0},
		{"another key", logalarm.Rejected(netip.MustParseAddrPort("10.0.0.9:0")), 0, 0},
		{"a removed node", logalarm.Removed(netip.MustParseAddrPort("10.0.0.9:7946"), "uuid"), 0, 0},
		{"a name that is taken", logalarm.Rejected(netip.MustParseAddrPort("10.0.0.9:7946"), "uuid"), 1, 1},
	} {
		a := NewSet()
		slog.New(logHandler{slog.DiscardHandler, a}).Warn("node refused", c.mark)
		s := status.Status{Alarms: a.List(time.Now())}
		if len(s.Alarms) != 1 || s.Code() != c.code || len(s.Pending()) != c.awaited {
			t.Errorf("%s: status shows %+v, and waits for %q", c.name, s.Alarms, s.Pending())
		}
	}
}

func TestLoggedErrorIsShownForAWhile(t *testing.T) {
	a := NewSet()
	log := slog.New(logHandler{slog.DiscardHandler, a})
	log.With("x", 1).Warn("node refused", logalarm.Raise(), "reason", "the key is wrong", "repeats", 3)
	log.Warn("something else")
	log.Error("the kernel refuses an address", "err", "permission denied")
	a.Raise("reload", status.NewAlarm(status.OfReload, "reload refused"))
	got := a.List(time.Now())
	var texts []string
	for _, x := range got {
		texts = append(texts, x.Text)
	}
	if want := []string{"reload refused", "node refused: the key is wrong", "the kernel refuses an address: permission denied"}; !cmp.Equal(texts, want) {
		t.Errorf("got %q", texts)
	}
	a.Clear("reload")
	if got := a.List(time.Now().Add(loggedTTL + time.Second)); len(got) != 0 {
		t.Errorf("later %v", got)
	}
}
