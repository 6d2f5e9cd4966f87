package probe

import (
	"fmt"
	"os/exec"
	"testing"
)

// A firewall rejects with an ICMP error that arrives after the connection attempt has started, and
// that is not always an error that connect itself returns. The first case is firewalld's reply to
// IPv6.
func TestServerBehindAFirewallIsDown(t *testing.T) {
	_, err := exec.LookPath("nft")
	require(t, "needs the program nft", err)
	for i, c := range []struct{ family, answer, address, reason string }{
		{"ip6", "icmpv6 type admin-prohibited", "[::1]:7", "not permitted"},
		{"ip", "icmp type prot-unreachable", "127.0.0.1:7", "protocol not available"},
		{"ip", "icmp type admin-prohibited", "127.0.0.1:7", "host unreachable"},
	} {
		table := fmt.Sprintf("wall%d", i)
		rules := fmt.Sprintf("table %s %s { chain in { type filter hook input priority 0; tcp dport 7 reject with %s; }; }", c.family, table, c.answer)
		if out, err := exec.Command("nft", rules).CombinedOutput(); err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
		d := newHarness(t)
		conn := to(c.address, longTimeout)
		d.want(&TCP{conn}, "down: "+c.reason)
		d.want(get(conn, URL{}), "down: "+c.reason)
		d.want(&SMTP{Conn: conn}, "down: "+c.reason)
		if out, err := exec.Command("nft", "delete", "table", c.family, table).CombinedOutput(); err != nil {
			t.Fatalf("nft: %v: %s", err, out)
		}
	}
}
