package demo

import (
	"io"
	"maps"
	"net"
	"net/http"
	"os"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/script"
)

// nodePage is the default of http_listen, inside each node.
const nodePage = "127.0.0.1:7980"

// pageSocket listens on a free port of the machine's loopback. A process in a user namespace has a
// network of its own, so it inherits the socket.
func pageSocket() (*os.File, error) {
	if lab.Rootless() {
		return lab.InheritedFile(), nil
	}
	listener, err := net.ListenTCP("tcp4", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	return listener.File()
}

func (p *playground) servePage(socket *os.File) io.Closer {
	listener := script.Must(net.FileListener(socket))
	p.pageURL = "http://" + listener.Addr().String()
	server := &http.Server{Handler: http.HandlerFunc(p.forward), ReadHeaderTimeout: demoTimeout}
	go server.Serve(listener)
	return server
}

// forward passes a read to the first node that replies. The Host header stays, so the node's
// protection against DNS rebinding applies.
func (p *playground) forward(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		http.Error(w, "this page is read-only; type commands at the playground's prompt", http.StatusForbidden)
		return
	}
	request := r.Clone(r.Context())
	request.URL.Scheme, request.URL.Host = "http", nodePage
	for _, i := range p.byPreference() {
		reply, err := roundTrip(p.machines[i].Host, request)
		if err != nil {
			continue
		}
		defer reply.Body.Close()
		maps.Copy(w.Header(), reply.Header)
		w.WriteHeader(reply.StatusCode)
		if _, err := io.Copy(w, reply.Body); err != nil {
			panic(http.ErrAbortHandler) // the browser must not take a part for the whole
		}
		return
	}
	http.Error(w, "no node is running; type repair at the playground's prompt", http.StatusServiceUnavailable)
}
