package peerstatus

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/diagnose"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/mesh"
)

// The age of a digest counts from its arrival here, whatever the sender's clock says.
func TestDigestHasThisNodesTime(t *testing.T) {
	n := mesh.Node{Name: "lb1", Status: mesh.Dead, AsOf: time.Unix(1, 0), Heard: time.Unix(100, 0)}
	if got := FromDigest(&n); got.Live || !got.AsOf.Equal(n.Heard) {
		t.Errorf("%+v", got)
	}
}

type fixedGossip mesh.View

func (g fixedGossip) View() mesh.View       { return mesh.View{Self: g.Self, Nodes: slices.Clone(g.Nodes)} }
func (g fixedGossip) Ping(*mesh.Node) error { return nil }

// memberAPIs is a transport that calls each member's handler directly, so that it works in virtual
// time.
type memberAPIs map[string]http.HandlerFunc

// add returns the address of a new member. The address also accepts TCP connections, because the
// collector probes the host with real sockets.
func (m memberAPIs) add(t *testing.T, handler http.HandlerFunc) netip.AddrPort {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	m[l.Addr().String()] = handler
	return netip.MustParseAddrPort(l.Addr().String())
}

func (m memberAPIs) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	m[r.URL.Host](w, r)
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	return w.Result(), nil
}

func TestAMemberWithoutAReportIsDescribedFromGossip(t *testing.T) {
	synctest.Test(t, testAMemberWithoutAReportIsDescribedFromGossip)
}

func testAMemberWithoutAReportIsDescribedFromGossip(t *testing.T) {
	apis := memberAPIs{}
	healthy := apis.add(t, func(w http.ResponseWriter, _ *http.Request) { host.Reply(w, status.Node{Name: "lb2", Live: true}) })
	broken := apis.add(t, http.NotFound)
	c := Collector{
		Gossip: fixedGossip{Self: "1", Nodes: []mesh.Node{
			{UUID: "1", Name: "lb1", Status: mesh.Alive},
			{UUID: "2", Name: "lb2", Status: mesh.Alive, Addr: healthy, RTT: time.Second},
			{UUID: "3", Name: "lb3", Status: mesh.Alive, Addr: broken, RTT: time.Second, Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1"}}}},
			{UUID: "4", Name: "lb4", Status: mesh.Left},
		}},
		Transport:    apis,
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

func TestLostMemberIsAskedAgainOnceWhenItsPortAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for failures, wantLive := range map[int]bool{1: true, 100: false} {
			apis, requests := memberAPIs{}, 0
			addr := apis.add(t, func(w http.ResponseWriter, r *http.Request) {
				requests++
				if requests <= failures {
					http.NotFound(w, r)
					return
				}
				host.Reply(w, status.Node{Name: "lb2", Live: true})
			})
			c := Collector{
				Gossip:       fixedGossip{Self: "1", Nodes: []mesh.Node{{UUID: "2", Name: "lb2", Status: mesh.Dead, Addr: addr, RTT: time.Second}}},
				Transport:    apis,
				LastSnapshot: func() ipc.Snapshot { return ipc.Snapshot{} },
			}
			_, reports := c.Reports(t.Context(), false)
			if reports[0].Live != wantLive || requests != 2 {
				t.Errorf("after %d failures, the member is live: %t, with %d requests", failures, reports[0].Live, requests)
			}
		}
		time.Sleep(time.Minute) // for the probes of the host to end
	})
}

// wakingGossip replies to pings only from a given time on.
type wakingGossip struct {
	fixedGossip
	awake time.Time
}

func (g wakingGossip) Ping(*mesh.Node) error {
	if time.Now().Before(g.awake) {
		time.Sleep(150 * time.Millisecond)
		return errors.New("timeout")
	}
	return nil
}

// A request outlasts a short stall of its member, and a ping does not.
func TestStallOfAMemberIsNoBlockedUDPPort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const stall = 200 * time.Millisecond
		for udpSilence, want := range map[time.Duration]status.Sign{stall: status.Answers, time.Hour: status.Silent} {
			apis, began := memberAPIs{}, time.Now()
			addr := apis.add(t, func(w http.ResponseWriter, _ *http.Request) {
				time.Sleep(stall - time.Since(began))
				host.Reply(w, status.Node{Name: "lb2", Live: true})
			})
			view := fixedGossip{Self: "1", Nodes: []mesh.Node{{UUID: "2", Name: "lb2", Status: mesh.Suspect, Addr: addr, RTT: time.Second}}}
			c := Collector{
				Gossip: wakingGossip{view, began.Add(udpSilence)}, Transport: apis,
				LastSnapshot: func() ipc.Snapshot { return ipc.Snapshot{} },
				HostSign:     func(*mesh.Node) (status.Sign, bool) { return status.Answers, false },
			}
			if _, reports := c.Reports(t.Context(), false); !reports[0].Live || reports[0].Signs.UDP != want {
				t.Errorf("with UDP silent for %s, got %+v", udpSilence, reports[0].Signs)
			}
		}
		time.Sleep(time.Minute) // for the probes of the host to end
	})
}

// collectingHost is a Host whose status comes from a Collector.
type collectingHost struct {
	host.Host
	collector *Collector
	self      status.Node
}

func (h *collectingHost) Status(ctx context.Context) status.Status {
	in := diagnose.Input{Self: h.self, Now: time.Now()}
	in.Members, in.Others = h.collector.Reports(ctx, false)
	return diagnose.Assemble(in)
}

func TestADecisionWaitsForASlowMember(t *testing.T) {
	synctest.Test(t, testADecisionWaitsForASlowMember)
}

func testADecisionWaitsForASlowMember(t *testing.T) {
	report := func(name string, state ipc.RouterState) status.Node {
		return status.Node{Name: name, Live: true, Instances: []ipc.InstanceStatus{{Name: "VI_1", State: string(state)}}}
	}
	apis := memberAPIs{}
	slow := apis.add(t, func(w http.ResponseWriter, r *http.Request) {
		clock.Wait(r.Context(), 700*time.Millisecond)
		host.Reply(w, report("lb2", ipc.Backup))
	})
	lb2 := mesh.Node{
		UUID: "2", Name: "lb2", Status: mesh.Alive, Addr: slow, RTT: time.Second,
		Digest: mesh.Digest{Instances: []mesh.Instance{{Name: "VI_1"}}},
	}
	h := &collectingHost{self: report("lb1", ipc.Master), collector: &Collector{
		Gossip:       fixedGossip{Self: "1", Nodes: []mesh.Node{{UUID: "1", Name: "lb1", Status: mesh.Alive}, lb2}},
		Transport:    apis,
		LastSnapshot: func() ipc.Snapshot { return ipc.Snapshot{} },
		SuspectMTU:   func(*mesh.Node, time.Time) int { return 0 },
	}}
	if p := h.Status(t.Context()).Instances[0].Peers[0]; p.Live {
		t.Errorf("the usual status has waited for lb2: %+v", p)
	}
	if p := host.StatusForDecision(t.Context(), h).Instances[0].Peers[0]; !p.Live || !p.IsBackup() {
		t.Errorf("a decision would be made without the report of lb2: %+v", p)
	}
}

// Gossip probes one member per interval, so the last probe of a healthy member can be old.
func TestStatusWaitsForEveryMemberThatIsAlive(t *testing.T) {
	for _, tc := range []struct {
		name     string
		status   mesh.Status
		contact  time.Duration
		wantLive bool
	}{
		{"just probed", mesh.Alive, 0, true},
		{"just joined", mesh.Alive, -1, true},
		{"one of five", mesh.Alive, 3 * time.Second, true},
		{"back from a partition", mesh.Alive, time.Minute, true},
		{"suspect", mesh.Suspect, time.Minute, false},
		{"dead", mesh.Dead, time.Minute, false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				apis := memberAPIs{}
				busy := apis.add(t, func(w http.ResponseWriter, r *http.Request) {
					clock.Wait(r.Context(), 300*time.Millisecond)
					host.Reply(w, status.Node{Name: "lb2", Live: true})
				})
				lb2 := mesh.Node{UUID: "2", Name: "lb2", Status: tc.status, Contact: tc.contact, Addr: busy, RTT: time.Second}
				c := Collector{
					Gossip:       fixedGossip{Self: "1", Nodes: []mesh.Node{{UUID: "1", Name: "lb1", Status: mesh.Alive}, lb2}},
					Transport:    apis,
					LastSnapshot: func() ipc.Snapshot { return ipc.Snapshot{} },
					SuspectMTU:   func(*mesh.Node, time.Time) int { return 0 },
				}
				_, reports := c.Reports(t.Context(), false)
				if got := reports[0].Live; got != tc.wantLive {
					t.Errorf("has the report of lb2: %v, want %v", got, tc.wantLive)
				}
			})
		})
	}
}
