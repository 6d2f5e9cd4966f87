package push

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/mesh"
)

// refusingNode counts the requests that it refuses.
type refusingNode struct{ requests int }

func (n *refusingNode) RoundTrip(*http.Request) (*http.Response, error) {
	n.requests++
	w := httptest.NewRecorder()
	host.Refuse(w, http.StatusConflict, errors.New("lb2 is not detached"))
	return w.Result(), nil
}

func TestRefusedRequestIsNotRepeatedOnTheSecondPath(t *testing.T) {
	n := &mesh.Node{Addr: netip.MustParseAddrPort("10.0.0.2:7946")}
	n.Digest.Wire.More = []netip.Addr{netip.MustParseAddr("10.1.0.2")}
	var node refusingNode
	err := (&peerClient{&node}).call(t.Context(), n, "/v1/config/reattach", struct{}{}, &struct{}{})
	if node.requests != 1 || err == nil || err.Error() != "lb2 is not detached" {
		t.Errorf("got %d requests and the error %q", node.requests, err)
	}
}
