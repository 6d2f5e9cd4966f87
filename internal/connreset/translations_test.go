package connreset

import (
	"net/netip"
	"testing"

	"github.com/keepmesh/keepmesh/netif"
)

func TestWhichForwardedConnectionsEnd(t *testing.T) {
	at := netip.MustParseAddrPort
	client := netif.Flow{From: at("192.0.2.9:5000"), To: at("10.0.0.1:443")}
	f := forwarding{
		floating: map[netip.Addr]bool{at("10.1.0.1:0").Addr(): true},
		doomed:   map[netip.Addr]bool{at("172.17.0.2:0").Addr(): true, at("10.1.0.7:0").Addr(): false},
	}
	for name, c := range map[string]struct {
		reply netif.Flow
		want  bool
	}{
		"a container":                   {netif.Flow{From: at("172.17.0.2:443"), To: client.From}, true},
		"behind a gateway":              {netif.Flow{From: at("10.1.0.7:443"), To: client.From}, false},
		"masqueraded as this node":      {netif.Flow{From: at("10.1.0.7:443"), To: at("10.1.0.11:5000")}, true},
		"masqueraded as a floating one": {netif.Flow{From: at("10.1.0.7:443"), To: at("10.1.0.1:5000")}, false},
	} {
		if got := f.ends(c.reply, client); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}
