package moves

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/diagnose/history"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/internal/util/scriptoutput"
	"github.com/keepmesh/keepmesh/mesh"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// node is a Service in a process without a mesh or a vrrp process.
type node struct {
	*Service
	name string
}

type lonelyProcess struct{ uuid string }

func (lonelyProcess) Snapshot(context.Context) (ipc.Snapshot, error) {
	return ipc.Snapshot{}, errors.New("no vrrp process")
}
func (lonelyProcess) Publish(string, []byte) error          { return nil }
func (lonelyProcess) PeerValues(string) map[string][]byte   { return nil }
func (lonelyProcess) LastSnapshot() ipc.Snapshot            { return ipc.Snapshot{} }
func (lonelyProcess) MemberAt(netip.Addr) string            { return "" }
func (p lonelyProcess) Peers() (mesh.View, *http.Transport) { return mesh.View{Self: p.uuid}, nil }

// inVirtualTime runs a test in which both clocks stand still unless it sleeps.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	defer func(previous func() time.Duration) { clock.SinceBoot = previous }(clock.SinceBoot)
	synctest.Test(t, func(t *testing.T) {
		booted := time.Now()
		clock.SinceBoot = func() time.Duration { return time.Since(booted) }
		test(t)
	})
}

func start(t *testing.T, name, dir string, log *events.Log) *node {
	t.Helper()
	s := New(t.Context(), lonelyProcess{"uuid-" + name}, Settings{Log: slog.New(slog.DiscardHandler), Events: log, Dir: func(*host.Offer) string { return dir }})
	s.apply(nil)
	synctest.Wait()
	return &node{s, name}
}

// change reports a transition of the instances, and waits until it is stored.
func (n *node) change(s ipc.State, instances ...string) {
	s.Kind, s.At = ipc.Instance, time.Now()
	for _, s.Name = range instances {
		if s.NewPriority {
			n.priorityChanged(&s)
			continue
		}
		e := events.StateChange(&s, "", 0)
		e.Node = n.name
		n.StateChanged(&s, &e)
		n.set.Events.Add(e)
	}
	time.Sleep(time.Second)
	synctest.Wait()
}

// fetchFrom copies the halves of another node through its route.
func (n *node) fetchFrom(t *testing.T, other *node) {
	t.Helper()
	req, err := host.NewRequest(t.Context(), "peer", fetchPath, fetchRequest{After: n.store.positions("uuid-" + n.name)})
	if err != nil {
		t.Fatal(err)
	}
	w := httptest.NewRecorder()
	other.serveFetch(w, req)
	var d delivery
	if err := host.ReadResponse(w.Code, w.Body, &d); err != nil {
		t.Fatal(err)
	}
	n.accept(&d, 0)
	synctest.Wait()
}

func (n *node) halves(t *testing.T) []*history.Half {
	t.Helper()
	return n.Record(t.Context()).Halves
}

var (
	takeover = ipc.State{From: ipc.Backup, To: ipc.Master, Cause: ipc.Cause{Code: reasoncode.HolderReleased}, Reason: "no node held it"}
	handover = ipc.State{From: ipc.Master, To: ipc.Backup, Cause: ipc.Cause{Code: reasoncode.Handover}, Reason: "maintenance"}
	startup  = ipc.State{From: ipc.Init, To: ipc.Backup, Cause: ipc.Cause{Code: reasoncode.Startup}}
)

func TestReleaseNamesAWeightedCheckAndNoOutput(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := start(t, "lb1", t.TempDir(), events.NewLog())
		lowered := ipc.Cause{Code: reasoncode.TrackerFailed, Tracker: "script:slow", Detail: "script:slow is down" + scriptoutput.Quote("password")}
		n.change(ipc.State{To: ipc.MasterPriority, NewPriority: true, Priority: 92, Cause: lowered}, "A")
		n.change(ipc.State{To: ipc.MasterPriority, NewPriority: true, Priority: 90}, "A") // the failure has ended an override
		n.change(ipc.State{From: ipc.Master, To: ipc.Backup, Cause: ipc.Cause{Code: reasoncode.HigherPriority}, Reason: "lb2 has priority 100"}, "A")
		if h := n.halves(t)[0]; h.Tracker != "script:slow" || h.Text != "script:slow is down; lb2 has priority 100" {
			t.Errorf("got %+v", h)
		}
	})
}

func TestReloadsAreNamed(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := start(t, "lb1", t.TempDir(), events.NewLog())
		n.change(ipc.State{From: ipc.Master, To: ipc.Deleted, Deleted: true, Successor: ipc.Successor{Kind: ipc.Instance, Name: "B"}}, "A")
		n.change(ipc.State{From: ipc.Init, To: ipc.Master, Reason: "renamed from A"}, "B")
		n.change(ipc.State{From: ipc.Master, To: ipc.Deleted, Deleted: true}, "B")
		got := n.halves(t)
		if got[0].NewName != "B" || got[1].Reason != reasoncode.ReplacedOnReload || got[2].Text != "removed from the configuration" {
			t.Errorf("got %+v, %+v and %+v", got[0], got[1], got[2])
		}
	})
}

func TestOnlyTheEndOfAHoldingIsRecordedAtStartup(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		start(t, "lb1", dir, events.NewLog()).change(takeover, "A")
		n := start(t, "lb1", dir, events.NewLog())
		n.change(startup, "A", "B")
		if got := n.halves(t); len(got) != 2 || fmt.Sprint(got[1].Instances) != "[A]" {
			t.Errorf("got %+v", got)
		}
	})
}

func TestEventsAreImportedOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir, log := t.TempDir(), events.NewLog()
		for _, s := range []ipc.State{startup, takeover, handover} {
			s.Kind, s.Name, s.At = ipc.Instance, "A", time.Now()
			log.Add(events.StateChange(&s, "", 0))
			time.Sleep(time.Second)
		}
		start(t, "", dir, log).change(takeover, "A")
		if got := start(t, "", dir, log).halves(t); len(got) != 3 {
			t.Errorf("got %d halves, want 3", len(got))
		}
	})
}

func TestNewMachineInheritsTheHistory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dead, survivor := start(t, "lb1", t.TempDir(), events.NewLog()), start(t, "lb2", t.TempDir(), events.NewLog())
		dead.change(takeover, "A")
		survivor.fetchFrom(t, dead)
		survivor.change(takeover, "A")
		dir := t.TempDir()
		next := start(t, "lb3", dir, events.NewLog())
		for range 2 {
			next.fetchFrom(t, survivor)
			survivor.fetchFrom(t, next)
		}
		for _, n := range []*node{survivor, start(t, "lb3", dir, events.NewLog())} {
			if got := n.halves(t); len(got) != 2 || got[0].Node != "lb1" {
				t.Errorf("%s has %+v", n.name, got)
			}
		}
	})
}

func thousandNames() (names []string) {
	for k := range 1000 {
		names = append(names, fmt.Sprintf("VI_service_%04d", k))
	}
	return names
}

func TestManyInstancesShareALine(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n := start(t, "lb1", t.TempDir(), events.NewLog())
		n.change(takeover, thousandNames()...)
		if got := n.halves(t); len(got) != 1 || len(got[0].Instances) != 1000 {
			t.Errorf("got %d halves", len(got))
		}
	})
}

func TestRecordIsBounded(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir, names := t.TempDir(), thousandNames()
		n, other := start(t, "lb1", dir, events.NewLog()), start(t, "lb2", t.TempDir(), events.NewLog())
		other.change(takeover, "A")
		var halves []*history.Half
		for k := range 700 {
			halves = append(halves, &history.Half{Seq: uint64(k + 1), Node: "lb1", At: time.Now().Add(time.Duration(k) * time.Second), Instances: names})
		}
		time.Sleep(time.Hour)
		n.add("", halves[:300])
		synctest.Wait()
		n.add("", halves[300:])
		synctest.Wait()
		n.fetchFrom(t, other)
		for _, name := range []string{newerFile, olderFile} {
			if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Size() > fileSize {
				t.Errorf("%s is missing or too large: %v", name, err)
			}
		}
		for _, x := range []*node{n, start(t, "lb1", dir, events.NewLog())} {
			r := x.Record(t.Context())
			if x.store.size > maxMemory || len(r.Halves) < 200 || r.Halves[0].At.Sub(r.LostUntil) != time.Second {
				t.Errorf("%d halves take %d bytes, and are lost until %s", len(r.Halves), x.store.size, r.LostUntil)
			}
			if x.store.entries[len(x.store.entries)-1].Node != "lb1" {
				t.Error("a half from the overwritten period was copied")
			}
		}
	})
}

func TestTruncatedLineIsSkipped(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		dir := t.TempDir()
		if err := os.WriteFile(filepath.Join(dir, newerFile), []byte(`{"seq":1,"no`), 0o600); err != nil {
			t.Fatal(err)
		}
		start(t, "lb1", dir, events.NewLog()).change(takeover, "A")
		if got := start(t, "lb1", dir, events.NewLog()).halves(t); len(got) != 1 {
			t.Errorf("got %d halves, want 1", len(got))
		}
	})
}

func TestRecordFollowsItsDirectory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		n, data := start(t, "lb1", t.TempDir(), events.NewLog()), filepath.Join(t.TempDir(), "data")
		n.change(takeover, "A")
		n.set.Dir = func(*host.Offer) string { return data }
		n.apply(nil)
		n.change(handover, "A")
		if got := start(t, "lb1", data, events.NewLog()).halves(t); len(got) != 2 || !got[0].IsTakeover() {
			t.Errorf("got %+v", got)
		}
	})
}

func TestTimesFollowAClockThatIsSet(t *testing.T) {
	booted := clock.Time{Wall: time.Unix(10, 0), Since: 10 * time.Second}
	s := newStore(booted)
	s.add(&entry{Half: history.Half{Seq: 1, At: booted.Wall}, isOfThisBoot: true}, booted.Wall)
	set := clock.Time{Wall: time.Unix(5000, 0), Since: 20 * time.Second}
	if s.followClock(set); !s.entries[0].At.Equal(time.Unix(4990, 0)) {
		t.Errorf("got %s", s.entries[0].At)
	}
}

func TestTakeoverIsBoundedByTheLastAdvert(t *testing.T) {
	now := time.Now()
	snap := ipc.Snapshot{At: now, Instances: []ipc.InstanceStatus{{Name: "A", Heard: []ipc.Heard{
		{Wire: ipc.WireLAN, Source: "10.0.0.1", AgeMS: 900}, {Wire: ipc.WireMesh, Source: "10.0.0.1", AgeMS: 500}, {Wire: ipc.WireLAN, Source: "10.0.0.3", AgeMS: 10},
	}}}}
	for reason, want := range map[reasoncode.Code]int64{reasoncode.HolderLeaseExpired: 401, reasoncode.HolderSilentOnLAN: 801} {
		list := []transition{{Half: history.Half{At: now.Add(-100 * time.Millisecond), Instances: []string{"A"}, To: ipc.Master, Reason: reason}}}
		addAdverts(list, &snap, func(a netip.Addr) string { return strings.Replace(a.String(), "10.0.0.", "lb", 1) })
		if got := list[0]; got.Peer != "lb1" || got.SignMS == nil || *got.SignMS != want {
			t.Errorf("%s: got %+v, want %d ms", reason, got, want)
		}
	}
}
