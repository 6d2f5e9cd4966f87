package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/events"
	"github.com/keepmesh/keepmesh/mesh"
)

// nodeWithLostPeers has a peer that gossip has lost, and one that it has not, but that is unreachable too.
type nodeWithLostPeers struct{ fakeNode }

func (*nodeWithLostPeers) Peers() (mesh.View, *http.Transport) {
	fail := func(context.Context, string, string) (net.Conn, error) { return nil, errors.New("unreachable") }
	return mesh.View{Nodes: []mesh.Node{
		{UUID: "b", Name: "lb2", Status: mesh.Dead},
		{UUID: "c", Name: "lb3", Status: mesh.Alive, Addr: netip.MustParseAddrPort("192.0.2.3:7946")},
	}}, &http.Transport{DialContext: fail, DialTLSContext: fail}
}

// Other clients would take such a line for an event.
func TestGapsAreSentOnlyOnRequest(t *testing.T) {
	s := newServer(new(fakeNode))
	s.node = new(nodeWithLostPeers)
	for prefer, want := range map[string]string{"": "", client.PreferGaps: `{"incomplete":"lb2"}` + "\n" + `{"incomplete":"lb3"}` + "\n"} {
		r, w := httptest.NewRequest(http.MethodGet, "/v1/cluster/events", nil), httptest.NewRecorder()
		r.Header.Set("Prefer", prefer)
		s.serveClusterEvents(w, r)
		if got := w.Body.String(); got != want {
			t.Errorf("Prefer: %s: got %q, want %q", prefer, got, want)
		}
	}
}

// nodeWithPeer reaches one peer, whose API is a handler.
type nodeWithPeer struct {
	fakeNode
	peer *httptest.Server
}

func (n *nodeWithPeer) Peers() (mesh.View, *http.Transport) {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", n.peer.Listener.Addr().String())
	}
	nodes := []mesh.Node{{UUID: "b", Name: "lb2", Status: mesh.Alive, Addr: netip.MustParseAddrPort("192.0.2.2:7946")}}
	return mesh.View{Nodes: nodes}, &http.Transport{DialContext: dial, DialTLSContext: dial}
}

func TestOverwrittenEventsOfThePeriodAreAGap(t *testing.T) {
	full := newServer(new(fakeNode))
	full.events = events.NewLog()
	full.events.Add(events.Event{At: time.Now().Add(-time.Hour)})
	for range 4096 {
		full.events.Add(events.Event{At: time.Now().Add(-time.Minute)})
	}
	peer := httptest.NewServer(full.PeerHandler())
	defer peer.Close()
	other := newServer(new(fakeNode))
	other.node = &nodeWithPeer{peer: peer}
	for name, serve := range map[string]http.HandlerFunc{"local": full.serveEvents, "own": full.serveClusterEvents, "a peer's": other.serveClusterEvents} {
		for age, want := range map[string]int{"2h": 1, "30m": 0} {
			r, w := httptest.NewRequest(http.MethodGet, "/?age="+age, nil), httptest.NewRecorder()
			r.Header.Set("Prefer", client.PreferGaps)
			serve(w, r)
			if got := strings.Count(w.Body.String(), "lost_until"); got != want {
				t.Errorf("%s log for %s: got %d gaps, want %d", name, age, got, want)
			}
		}
	}
}
