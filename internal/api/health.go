package api

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
)

// healthRoutes serves load balancers, which only look at the status code. HAProxy and Apache use
// OPTIONS by default, and HAProxy then requests /.
func (s *Server) healthRoutes(mux *http.ServeMux) {
	healthy := func(r *http.Request) (int, string) {
		n := s.node.NodeStatus(r.Context())
		if !isCurrent(&n, time.Second) {
			return http.StatusServiceUnavailable, "the vrrp process has not replied since " + n.AsOf.Format(time.RFC3339)
		}
		return http.StatusOK, "ok"
	}
	for pattern, check := range map[string]func(*http.Request) (code int, text string){
		"GET /healthz": healthy, "OPTIONS /healthz": healthy, "OPTIONS /{$}": healthy, "GET /holder/{address}": s.checkHolder, "OPTIONS /holder/{address}": s.checkHolder,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			code, text := check(r)
			w.Header().Set("Content-Type", "text/plain; charset=utf-8")
			w.Header().Set("Cache-Control", "no-store")
			w.WriteHeader(code)
			fmt.Fprintln(w, text)
		})
	}
}

// isCurrent reports whether a node's last report can still be trusted. If the vrrp process is
// silent, that is so for two advert intervals: the gate in the kernel keeps its addresses open for
// longer than that.
func isCurrent(n *status.Node, interval time.Duration) bool {
	return !n.VRRPSilent || time.Since(n.AsOf) < 2*interval
}

// checkHolder reports whether this node serves an address right now. An address that the gate has
// closed does not count, whatever the instance's state.
func (s *Server) checkHolder(r *http.Request) (code int, text string) {
	address, err := netip.ParseAddr(r.PathValue("address"))
	if err != nil {
		return http.StatusBadRequest, fmt.Sprintf("%q is not an IP address", r.PathValue("address"))
	}
	n := s.node.NodeStatus(r.Context())
	wanted := address.String()
	at := slices.IndexFunc(n.Instances, func(i ipc.InstanceStatus) bool { return i.Place(wanted) >= 0 })
	const no = http.StatusServiceUnavailable
	if at < 0 {
		return no, fmt.Sprintf("no instance of %s has %s", n.Name, address)
	}
	i := &n.Instances[at]
	var unreachable []string
	if i.IsMaster() {
		unreachable = s.node.UnreachableFrom(i, address)
	}
	switch {
	case !isCurrent(&n, time.Duration(i.AdvertMS)*time.Millisecond):
		return no, "the vrrp process of " + n.Name + " does not reply"
	case !i.IsMaster():
		return no, fmt.Sprintf("%s is %s on %s", i.Name, i.State, n.Name)
	case s.node.IsCutOff(r.Context(), i):
		return no, fmt.Sprintf("%s holds %s but is cut off; no member and no host on its LAN replies", n.Name, i.Name)
	case len(unreachable) > 0:
		return no, fmt.Sprintf("%s holds %s, but %s got no reply when probing %s", n.Name, i.Name, strings.Join(unreachable, " and "), address)
	case i.Shut:
		return no, fmt.Sprintf("%s is blocked on %s until that node has checked for another holder", i.Name, n.Name)
	}
	return http.StatusOK, fmt.Sprintf("%s holds %s", n.Name, i.Name)
}
