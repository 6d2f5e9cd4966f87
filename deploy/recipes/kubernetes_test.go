package recipes

import (
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// The recipe's keepalived.conf runs against mocks of the API servers.
func TestKubernetesCheck(t *testing.T) {
	s := threeNodes(t, "cp")
	var saturated, etcdDown atomic.Bool
	for _, name := range s.nodes {
		listener, err := s.hosts[name].network.Listen("tcp", "127.0.0.1:6443")
		s.must(err)
		server := &httptest.Server{Listener: listener, Config: &http.Server{ReadHeaderTimeout: timeout, Handler: http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if saturated.Load() && name == "cp1" {
				time.Sleep(3 * time.Second)
			}
			if etcdDown.Load() {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})}}
		server.StartTLS()
		t.Cleanup(server.Close)
		s.run(name, "dpkg -i keepmesh_*.deb && install -D -m 644 /usr/share/doc/keepmesh/examples/kubernetes/keepalived.conf /etc/keepalived/keepalived.conf")
		s.run(name, "systemctl start keepmesh")
	}
	s.holds(serviceAddress, "cp1")
	s.raisesNoAlert()
	s.nothingMoves("a saturated API server", func() {
		saturated.Store(true)
		time.Sleep(12 * time.Second)
		saturated.Store(false)
	})
	etcdDown.Store(true)
	for _, name := range s.nodes {
		s.await(name, "keepmesh explain VI_kube", "status 500")
	}
	s.holds(serviceAddress, "cp1")
}
