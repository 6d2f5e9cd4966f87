package control

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/internal/util/xslices"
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
		return callError("", host.ReadResponse(w.code, &w.body, response))
	}
	m := h.p.mesh()
	if m == nil {
		return host.Errorf(http.StatusNotFound, "there is no node %q: %w", node, host.ErrNoMesh)
	}
	n, err := memberNamed(m.View(), node)
	if err != nil {
		return err
	}
	return callError(node, host.DoIdempotent(ctx, m.Transport(), n.Addr.String(), path, request, response))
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

// callError gives a failed call its status code, and the node's name. node is empty for this one.
func callError(node string, err error) error {
	if _, isUnreachable := errors.AsType[*url.Error](err); isUnreachable {
		return host.Errorf(http.StatusGatewayTimeout, "%s is unreachable: %w", node, host.StripURL(err))
	}
	if errors.Is(err, host.ErrUnknownRoute) {
		return host.Errorf(http.StatusBadGateway, "%s %w", node, err)
	}
	refusal, isRefusal := errors.AsType[*host.Refusal](err)
	if !isRefusal {
		return err
	}
	if node != "" {
		node += ": "
	}
	return host.Errorf(refusal.Code, "%s%w", node, refusal)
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
