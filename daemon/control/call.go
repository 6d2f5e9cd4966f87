package control

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/control/host"
	"github.com/keepmesh/keepmesh/internal/xslices"
	"github.com/keepmesh/keepmesh/mesh"
)

// Call implements host.Host. A call to this node is served in the process.
func (h hostAdapter) Call(ctx context.Context, node, path string, request, response any) error {
	if node == h.p.node() {
		req, err := host.NewRequest(ctx, "", path, request)
		if err != nil {
			return err
		}
		w := &localResponse{header: http.Header{}, code: http.StatusOK}
		h.p.localRoutes.ServeHTTP(w, req)
		return decodeResponse("", w.code, &w.body, response)
	}
	m := h.p.mesh()
	if m == nil {
		return host.Errorf(http.StatusNotFound, "there is no node %q: %w", node, host.ErrNoMesh)
	}
	n, err := memberNamed(m.View(), node)
	if err != nil {
		return err
	}
	req, err := host.NewRequest(ctx, n.Addr.String(), path, request)
	if err != nil {
		return err
	}
	host.MarkIdempotent(req)
	res, err := (&http.Client{Transport: m.Transport()}).Do(req)
	if err != nil {
		return host.Errorf(http.StatusGatewayTimeout, "%s is unreachable: %w", node, host.StripURL(err))
	}
	defer res.Body.Close()
	return decodeResponse(node, res.StatusCode, res.Body, response)
}

func memberNamed(view mesh.View, name string) (*mesh.Node, error) {
	var names []string
	for n := range xslices.Refs(view.Nodes) {
		if n.Name == name && (n.Status == mesh.Alive || n.Status == mesh.Suspect) {
			return n, nil
		}
		names = append(names, n.Name)
	}
	if !slices.Contains(names, name) {
		return nil, host.Errorf(http.StatusNotFound, "there is no node %q; the nodes are %s", name, strings.Join(names, ", "))
	}
	return nil, host.Errorf(http.StatusGatewayTimeout, "%s is unreachable; run the command again when it is back", name)
}

// decodeResponse reads a node's response. node is empty for this one.
func decodeResponse(node string, code int, body io.Reader, response any) error {
	if code == http.StatusOK && response == nil {
		return nil
	}
	if code == http.StatusOK {
		return host.ReadJSON(body, response)
	}
	var f client.Failure
	if json.NewDecoder(body).Decode(&f) != nil && code == http.StatusNotFound {
		return host.Errorf(http.StatusBadGateway, "%s runs an older keepmesh that does not know this command; upgrade it", node)
	}
	if node != "" {
		node += ": "
	}
	return host.Errorf(code, "%s%s", node, f.Error)
}

// localResponse is an http.ResponseWriter for a call that stays in this process.
type localResponse struct {
	header http.Header
	code   int
	body   bytes.Buffer
}

func (k *localResponse) Header() http.Header { return k.header }

func (k *localResponse) WriteHeader(code int) { k.code = code }

func (k *localResponse) Write(b []byte) (int, error) { return k.body.Write(b) }
