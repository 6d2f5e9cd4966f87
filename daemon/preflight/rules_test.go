package preflight

import (
	"net/netip"
	"strings"
	"testing"
)

const ruleset = `table inet filter {
	chain input {
		type filter hook input priority 0; policy accept;
		ct state established accept
		tcp dport 22 drop
		ip protocol 112 ip saddr 10.0.0.9 counter packets 5 bytes 100 drop
		udp dport { 53, 7940-7950 } counter packets 7 bytes 700 reject
	}
	chain output {
		type filter hook output priority 0; policy drop;
		oifname "lo" accept
	}
}
table inet late {
	chain input {
		type filter hook input priority 10; policy accept;
		meta l4proto { 51, 112 } counter packets 3 bytes 100 drop
	}
}
`

func TestTheRuleThatBlocksIsNamed(t *testing.T) {
	r := Rules{before: parseNFT(ruleset), now: parseNFT(strings.NewReplacer("packets 3 ", "packets 9 ", "packets 7 ", "packets 8 ").Replace(ruleset))}
	got := r.Blocks(7946)
	for what, want := range map[string]string{
		"input vrrp":       "`meta l4proto { 51, 112 } drop` (table inet late, chain input)",
		"input mesh":       "`udp dport { 53, 7940-7950 } reject` (table inet filter, chain input)",
		"input peer link":  "`udp dport { 53, 7940-7950 } reject` (table inet filter, chain input)",
		"output vrrp":      "`policy drop` (table inet filter, chain output)",
		"output mesh":      "`policy drop` (table inet filter, chain output)",
		"output peer link": "`policy drop` (table inet filter, chain output)",
	} {
		if got[what] != want {
			t.Errorf("%s: %s, want %s", what, got[what], want)
		}
	}
	quiet := Rules{before: parseNFT(ruleset), now: parseNFT(ruleset)}
	if text := quiet.Blocks(7946)["input vrrp"]; text != "" {
		t.Errorf("no counter rose, but %s is reported", text)
	}
	old := "*filter\n:INPUT DROP [4:100]\n:OUTPUT ACCEPT [0:0]\n[1:60] -A INPUT -p tcp -m tcp --dport 22 -j ACCEPT\n[2:80] -A INPUT -p vrrp -j DROP\nCOMMIT\n"
	legacy := Rules{before: nil, now: parseIPTables(old, "iptables")}
	if got := legacy.Blocks(7946); got["input vrrp"] != "`-A INPUT -p vrrp -j DROP` (iptables)" || got["input mesh"] != "`policy DROP` (iptables, chain INPUT)" {
		t.Errorf("for iptables: %v", got)
	}
}

// ARP rules only affect ARP. A rule with an address match silences the matching addresses, whether
// the match is positive or negated.
func TestRulesThatSilenceAnAddress(t *testing.T) {
	r := Rules{now: append(parseNFT(`table arp f {
	chain o {
		type filter hook output priority 0; policy accept;
		arp saddr ip != { 10.0.0.2, 10.0.0.3 } drop
	}
	chain i {
		type filter hook input priority 0; policy accept;
		arp daddr ip 10.0.0.96/28 drop
	}
}
`), parseIPTables("*filter\n:INPUT ACCEPT\n-A INPUT -j DROP -d 10.0.0.200\n", "arp")...)}
	if got := r.Blocks(7946); len(got) != 0 {
		t.Errorf("ARP rules are reported as blocking other traffic: %v", got)
	}
	for vip, want := range map[string]int{"10.0.0.2": 0, "10.0.0.50": 1, "10.0.0.100": 2, "10.0.0.200": 2} {
		if got := r.silenced([]netip.Addr{netip.MustParseAddr(vip)}); len(got) != want {
			t.Errorf("%s is silenced by %q, want %d rules", vip, got, want)
		}
	}
}
