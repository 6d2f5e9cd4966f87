package peerstatus

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/mesh"
)

// The age of a digest counts from its arrival here, whatever the sender's clock says.
func TestDigestHasThisNodesTime(t *testing.T) {
	n := mesh.Node{Name: "lb1", Status: mesh.Dead, AsOf: time.Unix(1, 0), Heard: time.Unix(100, 0)}
	if got := fromDigest(&n); got.Live || !got.AsOf.Equal(n.Heard) {
		t.Errorf("%+v", got)
	}
}

type fixedGossip mesh.View

func (g fixedGossip) View() mesh.View       { return mesh.View{Self: g.Self, Nodes: slices.Clone(g.Nodes)} }
func (g fixedGossip) Ping(*mesh.Node) error { return nil }

func TestAMemberWithoutAReportIsDescribedFromGossip(t *testing.T) {
	serve := func(h http.HandlerFunc) netip.AddrPort {
		s := httptest.NewServer(h)
		t.Cleanup(s.Close)
		return netip.MustParseAddrPort(s.Listener.Addr().String())
	}
	healthy := serve(func(w http.ResponseWriter, _ *http.Request) { host.Reply(w, status.Node{Name: "lb2", Live: true}) })
	broken := serve(http.NotFound)
	c := Collector{
		Gossip: fixedGossip{Self: "1", Nodes: []mesh.Node{
			{UUID: "1", Name: "lb1", Status: mesh.Alive},
			{UUID: "2", Name: "lb2", Status: mesh.Alive, Addr: healthy, RTT: time.Second},
			{UUID: "3", Name: "lb3", Status: mesh.Alive, Addr: broken, RTT: time.Second, Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1"}}}},
			{UUID: "4", Name: "lb4", Status: mesh.Left},
		}},
		Transport:    &http.Transport{DisableKeepAlives: true},
		LastSnapshot: func() ipc.Snapshot { return ipc.Snapshot{} },
		SuspectMTU:   func(*mesh.Node, time.Time) int { return 1500 },
	}
	members, reports := c.Reports(t.Context(), false)
	if len(members) != 4 || len(reports) != 2 {
		t.Fatalf("%d members and %d reports, want 4 and 2", len(members), len(reports))
	}
	if !reports[0].Live {
		t.Errorf("lb2 replied, but its report is %+v", reports[0])
	}
	if r := reports[1]; r.Live || !r.Late || len(r.Instances) != 1 || r.Signs.Port != status.Answers || r.Signs.LostSize != 1500 {
		t.Errorf("lb3 is up without a report, but is described as %+v", r)
	}
}
