package push

import (
	"os"
	"strings"
	"testing"
	"time"
)

// A node's own file may be older than any version. If it would cause a second holder, switching to
// it requires --force.
func TestOwnFileThatMakesTwoHolders(t *testing.T) {
	play(t, 3, func(t *testing.T, w *world) {
		n := w.nodes[2]
		other := strings.Replace(withMore(), "virtual_router_id 51", "virtual_router_id 77", 1)
		if other == withMore() {
			t.Fatal("the configuration did not change")
		}
		if err := os.WriteFile(n.ownFile(), []byte(other), 0o600); err != nil {
			t.Fatal(err)
		}
		w.inForce(withMore("10.0.0.101/24"))
		const both = "would both hold 10.0.0."
		err := n.ask("POST", "/v1/config/detach?for=1h", struct{}{}, nil)
		if err == nil || !strings.Contains(err.Error(), "lb1 and lb3 "+both) || !strings.Contains(err.Error(), "--force") || n.ActiveConfig().Version == 0 {
			t.Errorf("%v; the node runs %+v", err, n.ActiveConfig())
		}
		err = n.ask("POST", "/v1/config/release?all=true", struct{}{}, nil)
		if err == nil || !strings.Contains(err.Error(), both) {
			t.Errorf("releasing all nodes: %v", err)
		}
		// A node on the LAN would be a second holder even if the mesh is lost.
		w.mu.Lock()
		n.cut = true
		w.mu.Unlock()
		if err := n.ask("POST", "/v1/config/detach?for=1h", struct{}{}, nil); err == nil || !strings.Contains(err.Error(), "lb1 and lb3 "+both) {
			t.Errorf("without the mesh: %v", err)
		}
		// A node that is down would be a second holder when it returns.
		w.nodes[0].power(false)
		w.nodes[1].power(false)
		time.Sleep(time.Minute)
		if err := n.ask("POST", "/v1/config/detach?for=1h", struct{}{}, nil); err == nil || !strings.Contains(err.Error(), "lb1 and lb3 "+both) {
			t.Errorf("the others are off: %v", err)
		}
		if err := n.ask("POST", "/v1/config/detach?for=1h&force=1", struct{}{}, nil); err != nil || n.ActiveConfig().Version != 0 {
			t.Errorf("%v; the node runs %+v", err, n.ActiveConfig())
		}
	})
}
