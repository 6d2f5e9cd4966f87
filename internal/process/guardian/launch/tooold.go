package launch

import (
	"context"
	"errors"
	"net"
	"net/http"
	"path/filepath"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/restart"
	"github.com/keepmesh/keepmesh/mesh/capability"
)

// errTooOld refuses a restart from a daemon whose state this release may misread.
var errTooOld = errors.New("the running daemon is older than release " + capability.OldestRelease + "; upgrade all nodes to that release first")

// routeProbeTimeout is how long a trial waits for the running daemon's reply.
const routeProbeTimeout = 5 * time.Second

// isTooOld reports whether the daemon that has written a state is known to be older than the previous release.
func isTooOld(state *restart.Daemon) bool {
	switch {
	case state.Loaded == nil:
		return true
	case state.Capability != 0:
		return state.Capability < capability.Oldest
	default:
		return lacksTurns(state.RunDir)
	}
}

// lacksTurns reports whether a daemon lacks the route that capability 15 has added. A daemon before
// capability 16 does not write its capability into the state, and reports it only in a cluster.
func lacksTurns(runDir string) bool {
	ctx, cancel := context.WithTimeout(context.Background(), routeProbeTimeout)
	defer cancel()
	transport := &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", filepath.Join(runDir, client.SocketName))
	}}
	// The route accepts only POST, so this takes no turn.
	request, _ := http.NewRequestWithContext(ctx, http.MethodGet, "http://localhost/v1/turn", http.NoBody) // the URL is valid
	reply, err := transport.RoundTrip(request)
	if err != nil {
		return false
	}
	defer reply.Body.Close()
	return reply.StatusCode == http.StatusNotFound
}
