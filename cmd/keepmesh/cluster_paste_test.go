package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/service/host"
)

func TestJoinFindsTheTokenInTheOutputOfInvite(t *testing.T) {
	const token = "km1.eyJhIjpbIjEwLjAuMC4xOjc5NDYiXX0"
	dir := fakeDaemon(t, func(w http.ResponseWriter, r *http.Request) {
		var q client.Join
		_ = json.NewDecoder(r.Body).Decode(&q)
		if q.Token != "" {
			host.Refuse(w, http.StatusConflict, fmt.Errorf("got <%s>", q.Token))
			return
		}
		host.Reply(w, client.Invited{Token: token, Addr: "10.0.0.1:7946"})
	})
	out, err := execute("cluster invite --run-dir "+dir, nil)
	if err != nil || !strings.Contains(out, "10.0.0.1:7946") || !strings.Contains(out, "--bind") {
		t.Fatalf("%v: %s", err, out)
	}
	for _, c := range []struct{ args, input string }{
		{"-", out},
		{"-", "'" + token[:20] + "\n  " + token[20:] + "'"},
		{"`" + token + "`", ""},
		{"keepmesh cluster join " + token[:20] + " " + token[20:], ""},
	} {
		if _, err := execute("cluster join --run-dir "+dir+" "+c.args, strings.NewReader(c.input)); !strings.Contains(fmt.Sprint(err), "<"+token+">") {
			t.Errorf("%q: %v", c, err)
		}
	}
	if _, err := execute("cluster join --run-dir "+dir+" "+token+" lb2", nil); err == nil || strings.Contains(err.Error(), "got <") {
		t.Errorf("a stray argument: %v", err)
	}
}
