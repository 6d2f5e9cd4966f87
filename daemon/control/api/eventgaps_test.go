package api

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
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
