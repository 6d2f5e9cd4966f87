package api

import (
	"net/http"

	"github.com/keepmesh/keepmesh/internal/service/host"
)

// right is what a network client may do. Each right includes the ones before it.
type right int

const (
	mayRead    right = iota // status and events
	mayOperate              // failover, maintenance, drains and values
	mayWrite                // everything, including secrets and commands that run as root
)

// rightNames has the words of tokensFile.
var rightNames = [...]string{mayRead: "read", mayOperate: "operate", mayWrite: "write"}

func (r right) String() string { return rightNames[r] }

// lesserRights lists the routes that need less than mayWrite, so that a new route is closed until
// it is added here. None of them may return a secret or change what the nodes execute.
var lesserRights = map[string]right{
	"GET /v1/status":             mayRead,
	"GET /v1/node":               mayRead,
	"GET /v1/explain":            mayRead,
	"GET /v1/holders":            mayRead,
	"GET /v1/moves":              mayRead,
	"GET /v1/events":             mayRead,
	"GET /v1/cluster/events":     mayRead,
	"GET /v1/cluster/recover":    mayRead,
	"GET /v1/config":             mayRead,
	"GET /v1/config/differences": mayRead,
	"GET /v1/lvs":                mayRead,
	"GET /v1/vrids":              mayRead,

	"POST /v1/failover":    mayOperate,
	"POST /v1/maintenance": mayOperate,
	"POST /v1/turn":        mayOperate,
	"POST /v1/rebalance":   mayOperate,
	"POST /v1/lvs/drain":   mayOperate,
	"POST /v1/lvs/undrain": mayOperate,
	"GET /v1/kv":           mayOperate,
	"PUT /v1/kv":           mayOperate,
	"DELETE /v1/kv":        mayOperate,
}

// neededRight returns the right for a request that matches the given pattern.
func neededRight(pattern string, r *http.Request) right {
	// The cluster's own keys include the pushed configurations and the invitations.
	if r.URL.Path == kvPath && host.CheckUserKey(r.URL.Query().Get("key")) != nil {
		return mayWrite
	}
	if needed, ok := lesserRights[pattern]; ok {
		return needed
	}
	return mayWrite
}
