package syncgroups

import (
	"context"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/override"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
	"github.com/keepmesh/keepmesh/mesh"
)

type storeHost struct{ store host.Store }

func (h storeHost) Store() (host.Store, error) {
	if h.store == nil {
		return nil, host.ErrNoMesh
	}
	return h.store, nil
}

// viewOf returns a view with one live peer.
func viewOf(peer string, instances ...ipc.InstanceStatus) mesh.View {
	n := mesh.Node{UUID: peer, Name: peer, Status: mesh.Alive}
	for _, i := range instances {
		n.Digest.Instances = append(n.Digest.Instances, mesh.Instance{Name: i.Name, Family: i.Family, VRID: i.VRID, VIPs: i.VIPs})
	}
	return mesh.View{Nodes: []mesh.Node{n}}
}

func TestANodeWithPartOfAGroupLeavesItToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, h := slog.New(slog.DiscardHandler), storeHost{hosttest.NewStore()}
		inside := ipc.InstanceStatus{Name: "in", Family: 4, VRID: 1, Priority: 100, VIPs: []string{"10.0.0.1/24"}}
		outside := ipc.InstanceStatus{Name: "out", Family: 4, VRID: 2, Priority: 100, VIPs: []string{"10.1.0.1/24"}}
		whole := status.Node{Name: "lb1", Live: true, Instances: []ipc.InstanceStatus{inside, outside}, Groups: []ipc.GroupStatus{{Name: "G", Members: []string{"in", "out"}}}}
		queries := 0
		p := Publisher{
			Host: h, Log: log, Own: func() uint64 { return 1 }, View: func() mesh.View { return mesh.View{} }, Throttle: func() bool { return true },
			Reports: func(context.Context) []status.Node { queries++; return []status.Node{whole} },
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p.Run(ctx)
		if queries != 1 {
			t.Errorf("the members were queried %d times although nothing changed", queries)
		}
		groups := Read(h, log)
		if o := new(Yielder).Overrides(&whole, groups, viewOf("lb2", inside), true)(&inside); o.Leaves() {
			t.Errorf("the node with the whole group has the override %+v", o)
		}
		partial := status.Node{Name: "lb2", Instances: []ipc.InstanceStatus{inside}}
		if o := new(Yielder).Overrides(&partial, groups, viewOf("lb1", inside, outside), true)(&inside); !o.Leaves() {
			t.Errorf("the node with half of the group keeps its priority; the groups are %+v", groups)
		}
		partial.Instances[0].State = string(ipc.Master)
		var holder Yielder
		for _, want := range []bool{false, true} {
			if o := holder.Overrides(&partial, groups, viewOf("lb1", inside, outside), true)(&inside); o.Leaves() != want {
				t.Errorf("the holder leaves its half: %v, want %v", !want, want)
			}
			time.Sleep(override.SettleTime)
		}
		if got := Read(storeHost{}, log); got != nil {
			t.Errorf("without a cluster there are the groups %+v", got)
		}
	})
}

func TestMissingReportOfALiveMemberIsRequestedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, h := slog.New(slog.DiscardHandler), storeHost{hosttest.NewStore()}
		var view mesh.View
		var reports []status.Node
		for _, name := range []string{"lb1", "lb2"} {
			view.Nodes = append(view.Nodes, mesh.Node{Name: name, Status: mesh.Alive, Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "in"}}}})
			reports = append(reports, status.Node{Name: name, Instances: []ipc.InstanceStatus{{Name: "in"}}, Groups: []ipc.GroupStatus{{Name: "G", Members: []string{"in"}}}})
		}
		queries := 0
		p := Publisher{
			Host: h, Log: log, Own: func() uint64 { return 1 }, View: func() mesh.View { return view }, Throttle: func() bool { return true },
			Reports: func(context.Context) []status.Node {
				queries++
				return reports[:min(queries, len(reports))]
			},
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		p.Run(ctx)
		if groups := Read(h, log); queries != 2 || len(groups) != 1 || len(groups[0].Nodes) != 2 {
			t.Errorf("got %+v after %d queries, want a group on both nodes after 2", groups, queries)
		}
	})
}

func TestMoveOfAnUngroupedPoolInstanceQueriesNobody(t *testing.T) {
	for _, c := range []struct {
		pool        mesh.Pool
		wantQueries bool
	}{
		{mesh.Pool{}, true}, {mesh.Pool{Name: "web", Unit: "pair"}, true}, {mesh.Pool{Name: "web"}, false},
	} {
		instances := []mesh.Instance{{Name: "VI_1", State: "BACKUP", Pool: c.pool}}
		p := Publisher{View: func() mesh.View {
			return mesh.View{Nodes: []mesh.Node{{Digest: mesh.Digest{Instances: instances}}}}
		}}
		before := p.fingerprint(1)
		instances[0].State = "MASTER"
		if changed := p.fingerprint(1) != before; changed != c.wantQueries {
			t.Errorf("a takeover in pool %+v changes the fingerprint: %v, want %v", c.pool, changed, c.wantQueries)
		}
	}
}

// follower is a store on a node that does not lead.
type follower struct{ host.Store }

func (follower) Leads() bool { return false }

func TestReloadRepublishesTheGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, h := slog.New(slog.DiscardHandler), storeHost{follower{hosttest.NewStore()}}
		var own atomic.Pointer[ipc.Snapshot]
		own.Store(&ipc.Snapshot{})
		p := Publisher{
			Host: h, Log: log, View: func() mesh.View { return mesh.View{} }, Throttle: func() bool { return true },
			Own:     func() uint64 { return Definitions(own.Load()) },
			Reports: func(context.Context) []status.Node { return []status.Node{{Name: "lb2", Groups: own.Load().Groups}} },
		}
		go p.Run(t.Context())
		synctest.Wait()
		for _, groups := range [][]ipc.GroupStatus{{{Name: "G", Members: []string{"in", "out"}}}, {{Name: "G", Members: []string{"in"}}}, nil} {
			own.Store(&ipc.Snapshot{Groups: groups})
			time.Sleep(time.Minute)
			if got := Read(h, log); len(got) != len(groups) || (len(got) > 0 && len(got[0].Instances) != len(groups[0].Members)) {
				t.Errorf("after a reload with %+v, the store has %+v", groups, got)
			}
		}
	})
}
