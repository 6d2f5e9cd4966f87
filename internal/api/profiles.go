package api

import (
	"cmp"
	"errors"
	"net/http"
	"runtime"
	"runtime/pprof"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/internal/service/host"
)

// withProfiles serves the heap and goroutine profiles at the paths of net/http/pprof. They bypass the
// other handlers, so that they work while the process is stuck.
func withProfiles(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		name, isProfile := strings.CutPrefix(r.URL.Path, "/debug/pprof/")
		if !isProfile || r.Method != http.MethodGet {
			next.ServeHTTP(w, r)
			return
		}
		debug, err := strconv.Atoi(cmp.Or(r.URL.Query().Get("debug"), "0"))
		switch {
		case !isPrivileged(r):
			host.Refuse(w, http.StatusForbidden, errors.New("only root may read profiles"))
		case name != "heap" && name != "goroutine":
			host.Refuse(w, http.StatusNotFound, errors.New("there is no such profile; use heap or goroutine"))
		case err != nil || debug < 0 || debug > 2:
			host.Refuse(w, http.StatusBadRequest, errors.New("debug must be 0, 1 or 2"))
		default:
			if name == "heap" {
				runtime.GC() // the profile is as of the last collection
			}
			_ = pprof.Lookup(name).WriteTo(w, debug) // fails only if the client is gone
		}
	})
}
