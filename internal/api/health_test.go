package api

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestHolderCheck(t *testing.T) {
	for name, c := range map[string]struct {
		change func(*fakeNode)
		want   int
	}{
		"the holder":             {func(*fakeNode) {}, http.StatusOK},
		"a backup":               {func(n *fakeNode) { n.report.Instances[0].State = "BACKUP" }, http.StatusServiceUnavailable},
		"no such instance":       {func(n *fakeNode) { n.report.Instances = nil }, http.StatusServiceUnavailable},
		"cut off":                {func(n *fakeNode) { n.cutOff = true }, http.StatusServiceUnavailable},
		"unreachable":            {func(n *fakeNode) { n.unreachable = []string{"n2"} }, http.StatusServiceUnavailable},
		"closed by the gate":     {func(n *fakeNode) { n.report.Instances[0].Shut = true }, http.StatusServiceUnavailable},
		"a stalled vrrp process": {func(n *fakeNode) { n.report.VRRPSilent = true }, http.StatusServiceUnavailable},
	} {
		n := &fakeNode{report: status.Node{AsOf: time.Now().Add(-time.Minute), Instances: []ipc.InstanceStatus{
			{Name: "VI_1", State: "MASTER", VIPs: []string{"10.0.0.100/24"}, AdvertMS: 1000},
		}}}
		c.change(n)
		w := httptest.NewRecorder()
		newServer(n).routes().ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/holder/10.0.0.100", nil))
		if w.Code != c.want {
			t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, c.want)
		}
	}
}
