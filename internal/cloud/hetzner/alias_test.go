package hetzner

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestAliasIPsMove(t *testing.T) {
	virtual.Test(t, testAliasIPsMove)
}

func testAliasIPsMove(t *testing.T) {
	h := project()
	var mu sync.Mutex
	aliases, locked := map[string][]string{"42": {"10.0.0.50"}, "43": {"10.0.0.100", "10.0.0.60"}}, "42"
	mux := http.NewServeMux()
	mux.Handle("/", h)
	mux.HandleFunc("GET /v1/servers", func(w http.ResponseWriter, _ *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		servers := []string{`{"id":44,"private_net":[{"network":8,"ip":"10.0.0.44","alias_ips":["10.0.0.100"]}]}`}
		for id, list := range aliases {
			text, _ := json.Marshal(list)
			servers = append(servers, fmt.Sprintf(`{"id":%s,"private_net":[{"network":7,"ip":"10.0.0.%[1]s","alias_ips":%s}]}`, id, text))
		}
		fmt.Fprintf(w, `{"servers":[%s]}`, strings.Join(servers, ","))
	})
	mux.HandleFunc("POST /v1/servers/{id}/actions/change_alias_ips", func(w http.ResponseWriter, r *http.Request) {
		mu.Lock()
		defer mu.Unlock()
		var body struct {
			Network int      `json:"network"`
			Aliases []string `json:"alias_ips"`
		}
		if err := json.NewDecoder(r.Body).Decode(&body); err != nil || body.Network != 7 || body.Aliases == nil {
			t.Errorf("%+v, %v", body, err)
		}
		if r.PathValue("id") == locked {
			locked = ""
			w.WriteHeader(http.StatusLocked)
			return
		}
		aliases[r.PathValue("id")] = body.Aliases
		fmt.Fprint(w, `{"action":{"id":1,"status":"success"}}`)
	})
	api := virtual.NewServer(t, mux, false)
	defer api.Close()
	p := server(t, h, 42, false, h.Token)
	p.endpoint, p.network = api.URL+"/v1", 7
	ctx, all := within(t, time.Minute), addresses("10.0.0.100", "203.0.113.100")
	must(t, p.Ready(ctx))
	must(t, p.Check(ctx, all))
	if err := p.Check(ctx, addresses("10.0.0.43")); err == nil || !strings.Contains(err.Error(), "main address of server 43") {
		t.Errorf("a main address: %v", err)
	}
	five := addresses("10.0.0.100", "10.0.0.101", "10.0.0.102", "10.0.0.103", "10.0.0.104")
	must(t, p.Check(ctx, five[:4]))
	for _, err := range []error{p.Check(ctx, five), p.Move(ctx, five, "42")} {
		if err == nil || !strings.Contains(err.Error(), "would need 6 alias IPs") || len(aliases["43"]) != 2 {
			t.Errorf("a full server: %v, and the holder has %v", err, aliases["43"])
		}
	}
	if err := p.Move(ctx, all[:1], "44"); err == nil || !strings.Contains(err.Error(), "not attached to network 7") {
		t.Errorf("a server in another network: %v", err)
	}
	if e := provider.As(p.Move(ctx, all, "42"), true); e == nil || !e.Transient() || !e.Partly {
		t.Errorf("a locked server: %+v", e)
	}
	must(t, p.Move(ctx, all, "42"))
	places, err := p.Read(ctx, all)
	mu.Lock()
	defer mu.Unlock()
	if got := fmt.Sprint(places, aliases); err != nil || got != "[{10.0.0.100 42 true} {203.0.113.100 42 true}] map[42:[10.0.0.50 10.0.0.100] 43:[10.0.0.60]]" {
		t.Errorf("%s, %v", got, err)
	}
}

func TestUnknownAddressBlocksNoOther(t *testing.T) {
	virtual.Test(t, testUnknownAddressBlocksNoOther)
}

func testUnknownAddressBlocksNoOther(t *testing.T) {
	h := project()
	p, ctx, all := server(t, h, 42, false, h.Token), within(t, time.Minute), addresses("192.0.2.1", "203.0.113.100")
	if p.Move(ctx, all, "42") == nil || p.Check(ctx, all) == nil || h.Holder(all[1]) != "42" {
		t.Errorf("the known address is at %q, or the other one is not reported", h.Holder(all[1]))
	}
}
