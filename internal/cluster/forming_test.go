package cluster

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestInviteRefusesOptionsThatContradictTheCluster(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		x := newWorld(t, "voter").nodes[0]
		for q, isRefused := range map[client.Invite]bool{
			{Bind: x.addr, Port: 7946, Cluster: "edge", ClusterGiven: true}: false,
			{Bind: "127.0.0.0/8"}:                     false,
			{Cluster: "keepmesh"}:                     false,
			{Cluster: "keepmesh", ClusterGiven: true}: true,
			{Bind: "192.0.2.1"}:                       true,
			{Bind: "192.0.2.0/24"}:                    true,
			{Bind: "nosuch0"}:                         true,
			{Port: 7948}:                              true,
		} {
			q.Uses, q.For = 1, time.Hour
			q.Role = "voter"
			got, err := x.Invite(t.Context(), q)
			if strings.Contains(fmt.Sprint(err), "mesh.conf") != isRefused || (got.Addr == x.addr+":7946") == isRefused {
				t.Errorf("%+v: got the address %q and the error %v", q, got.Addr, err)
			}
		}
	})
}

func TestHostBehindNATJoinsOnlyIfItIsReachable(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		x := newWorld(t, "voter").nodes[0]
		invited, err := x.Invite(t.Context(), client.Invite{Uses: 1, For: time.Hour, Role: "voter"})
		if err != nil {
			t.Fatal(err)
		}
		k, _ := parseToken(invited.Token)
		own := netip.AddrPortFrom(netip.MustParseAddr(x.addr).Next(), 7946)
		reachable, stop, err := listenForCallback(t.Context(), own)
		if err != nil {
			t.Fatal(err)
		}
		defer stop()
		reachable.Sources = nil // every source counts as translated
		closed := &callback{Addr: netip.AddrPortFrom(own.Addr(), 7948)}
		otherHost := &callback{Addr: own, Nonce: strings.ToLower(reachable.Nonce)}
		for _, c := range []*callback{closed, otherHost} {
			if _, _, err := k.redeem(t.Context(), joinRequest{Name: "w1", Callback: c}); !strings.Contains(fmt.Sprint(err), "behind NAT") {
				t.Errorf("%+v: got the error %v", c, err)
			}
		}
		forged := *k
		forged.Secret = []byte("wrong")
		if _, _, err := forged.redeem(t.Context(), joinRequest{Name: "w1", Callback: closed}); fmt.Sprint(err) != errUnknownInvitation.Error() {
			t.Errorf("without the secret: %v", err)
		}
		if _, _, err := k.redeem(t.Context(), joinRequest{Name: "w2", Callback: reachable}); err != nil {
			t.Errorf("the only use of the invitation: %v", err)
		}
	})
}

// A token is found whatever follows it, and wherever its line breaks.
func FuzzFindToken(f *testing.F) {
	for n, after := range []string{"", "`.", "\" and", " a", " ab", "\nabc", " abcd km1."} {
		for _, id := range []string{"1", "12", "123"} {
			f.Add(id, after, uint8(n*5))
		}
	}
	f.Fuzz(func(t *testing.T, id, after string, at uint8) {
		want := (&token{Addrs: []string{"10.0.0.1:7946"}, ID: id}).String()
		cut := min(len(tokenPrefix)+int(at), len(want))
		if got, _ := FindToken("root@km1.example: `" + want[:cut] + "\\\r\n> " + want[cut:] + after); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

func TestInvitationHasOneUseByDefault(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		mux := http.NewServeMux()
		newWorld(t, "voter").nodes[0].mgr.Routes(mux)
		w := httptest.NewRecorder()
		mux.ServeHTTP(w, httptest.NewRequest(http.MethodPost, "/v1/cluster/invite", strings.NewReader(`{"role": "voter", "for": 60000000000}`)))
		var got client.Invited
		if err := json.Unmarshal(w.Body.Bytes(), &got); err != nil || got.Uses != 1 {
			t.Errorf("got %s (%v)", w.Body, err)
		}
	})
}
