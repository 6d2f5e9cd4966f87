package main

import (
	"encoding/json"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestGetReadsTheLocalCopyOnlyIfAskedOrOnASurvivor(t *testing.T) {
	const fails = ""
	for _, c := range []struct {
		role, flag string
		quorum     status.Quorum
		want       string
	}{
		{"voter", "", status.Quorum{Voters: 3, Have: true}, "current"},
		{"voter", "", status.Quorum{Voters: 2, Have: true}, "current"},
		{"voter", "", status.Quorum{Voters: 3}, fails},
		{"voter", "--linearizable=false", status.Quorum{Voters: 3}, "copy"},
		{"voter", "", status.Quorum{Voters: 2}, "copy"},
		{"voter", "--linearizable", status.Quorum{Voters: 2}, fails},
		{"observer", "", status.Quorum{Voters: 2}, fails},
	} {
		dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
			var reply any
			switch {
			case r.URL.Path == "/v1/status":
				reply = status.Status{Node: "lb1", Members: []status.Member{{Name: "lb1", Role: c.role}}, Quorum: c.quorum}
			case !r.URL.Query().Has("linearizable"):
				reply = client.Value{Value: "copy"}
			case c.quorum.Have:
				reply = client.Value{Value: "current"}
			default:
				w.WriteHeader(http.StatusServiceUnavailable)
				reply = client.Failure{Error: "no leader"}
			}
			_ = json.NewEncoder(w).Encode(reply)
		})
		out, err := execute("cluster get key "+c.flag+" --run-dir "+dir, nil)
		if (err != nil) != (c.want == fails) || strings.TrimSpace(out) != c.want {
			t.Errorf("%+v: got %q, %v", c, out, err)
		}
	}
}
