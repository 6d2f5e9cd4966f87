package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// preflight names the side on which VRRP is lost, and the direction.
func TestPreflightNamesSideAndDirection(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	f.startAll()
	if code, text := f.cli(f.node(2), "preflight"); code != 0 || !strings.Contains(text, "3 nodes, 6 directions") {
		t.Errorf("without a filter, preflight exits with %d:\n%s", code, text)
	}
	f.run(f.node(2).Host, "nft", "table inet f { chain i { type filter hook input priority 0; ip protocol 112 drop; }; }")
	f.run(f.node(3).Host, "nft", "table inet f { chain o { type filter hook output priority 0; ip protocol 112 drop; }; }")
	code, text := f.cli(f.node(1), "preflight")
	for _, want := range []string{"n1 -> n2, VRRP by multicast: arrives on eth0, but the input filter of n2 drops it. Accept IP protocol 112 there. The likely cause is `ip protocol 112 drop` (table inet f, chain i)", "n3 cannot send VRRP by multicast on eth0, because this host's own output filter drops it. The likely cause is `ip protocol 112 drop` (table inet f, chain o)"} {
		if code != 1 || !strings.Contains(text, want) {
			t.Errorf("the output lacks %q; exit code %d\n%s", want, code, text)
		}
	}
	if strings.Contains(text, "-> n1, VRRP") {
		t.Errorf("n1 hears n2:\n%s", text)
	}
	f.run(f.node(2).Host, "nft", "flush ruleset")
	f.run(f.node(3).Host, "nft", "flush ruleset")
	// Now netdev filters, which run before the IP filters, and ARP filters.
	f.run(f.node(2).Host, "nft", "table netdev f { chain i { type filter hook ingress device eth0 priority 0; ip protocol 112 drop; }; }")
	f.run(f.node(3).Host, "nft", "table arp f { chain o { type filter hook output priority 0; arp saddr ip "+vipOf(fleetVIP).String()+" drop; }; }")
	code, text = f.cli(f.node(1), "preflight")
	for _, want := range []string{"the input filter of n2 drops it. Accept IP protocol 112 there. The likely cause is `ip protocol 112 drop` (table netdev f, chain i)", "n3: 10.7.0.100 would be unreachable there, because `arp saddr ip 10.7.0.100 drop` (table arp f, chain o) drops its ARP"} {
		if code != 1 || !strings.Contains(text, want) {
			t.Errorf("the output lacks %q; exit code %d\n%s", want, code, text)
		}
	}
	f.run(f.node(2).Host, "nft", "flush ruleset; table arp f { chain i { type filter hook input priority 0; arp operation request drop; }; }")
	f.run(f.node(3).Host, "nft", "flush ruleset")
	if code, text = f.cli(f.node(1), "preflight"); code != 1 || !strings.Contains(text, "n1 -> n2, arp: 10.7.0.2 on eth0") || !strings.Contains(text, "n2 has the rule `arp operation 1 drop` (table arp f, chain i)") {
		t.Errorf("n2 hears no ARP, and it exits with %d:\n%s", code, text)
	}
	f.run(f.node(2).Host, "nft", "flush ruleset")
	from, err := f.node(1).Port("eth0")
	if err != nil {
		t.Fatal(err)
	}
	to, err := f.node(3).Port("eth0")
	if err != nil {
		t.Fatal(err)
	}
	f.run(f.Switch(), "nft", "table bridge one { chain c { type filter hook forward priority 0; iifname "+from+" oifname "+to+" ip protocol 112 drop; }; }")
	if code, text := f.cli(f.node(2), "preflight"); code != 1 || !strings.Contains(text, "n1 -> n3, VRRP by unicast: sent on eth0 but never arrived") || strings.Contains(text, "n3 -> n1") {
		t.Errorf("one direction is blocked on the switch, and it exits with %d:\n%s", code, text)
	}
	// As in a cloud, the port of n3 passes only its own source address.
	f.run(f.Switch(), "nft", "flush ruleset; table bridge one { chain c { type filter hook forward priority 0; iifname "+to+" ip saddr "+vipOf(fleetVIP).String()+" drop; }; }")
	if code, text := f.cli(f.node(2), "preflight"); code != 1 || strings.Count(text, "! ") != 1 || !strings.Contains(text, "n3 -> n1, n2: traffic from "+vipOf(fleetVIP).String()+" is dropped on the way, while traffic from 10.7.0.3 passes") {
		t.Errorf("the port of n3 is closed for the address, and it exits with %d:\n%s", code, text)
	}
	f.powerOff(f.node(3))
	for range 2 { // also before the failure is detected
		if code, text := f.cli(f.node(2), "preflight"); code != 1 || strings.Count(text, "! ") != 1 || !strings.Contains(text, "n3 sent no report: no other node reaches it") {
			t.Errorf("n3 is off, and it exits with %d:\n%s", code, text)
		}
		f.cluster(f.node(1), "see n3 as dead", func(s *statusOf) bool { return memberStatus(s, "n3") == "dead" })
	}
}

// A port that passes only its own MAC address blocks the virtual routers' ones. Only a holder tests
// with the real virtual MAC, or switches would send its traffic to the wrong port.
func TestPreflightWithVirtualHardwareAddresses(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, conf: func(_ int, text string) string {
		return edit(t, text, "    virtual_router_id", "    use_vmac\n    virtual_router_id")
	}})
	f.startAll()
	f.run(f.Switch(), "nft", "table bridge one { chain c { type filter hook forward priority 0; ether saddr 00:00:5e:00:01:33 ip saddr { 10.7.0.2, 10.7.0.3 } counter; }; }")
	if code, text := f.cli(f.node(2), "preflight"); code != 0 || !strings.Contains(text, "3 nodes, 6 directions") {
		t.Errorf("without a filter, preflight exits with %d:\n%s", code, text)
	}
	if text := f.run(f.Switch(), "nft", "list ruleset").Stdout; !strings.Contains(text, "counter packets 0 ") {
		t.Errorf("a backup has used the holder's address:\n%s", text)
	}
	f.run(f.Switch(), "nft", "flush ruleset; table bridge one { chain c { type filter hook forward priority 0; ether saddr & ff:ff:ff:ff:ff:00 == 00:00:5e:00:01:00 drop; }; }")
	// No node hears the holder, so the address may move in the meantime.
	var text string
	f.eventually("the filter to be found", func() bool {
		var code int
		code, text = f.cli(f.node(2), "preflight")
		return code == 1 && strings.Contains(text, ": traffic from the virtual MAC address 00:00:5e:00:01:33 is dropped on the way")
	}, func() string { return text })
}

// The same over IPv6, where one side counts what it drops.
func TestPreflightOverIPv6(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	lab.Require(t, lab.Nftables)
	a, b := w.dual(1), w.dual(2)
	w.run(b, "nft", "table ip6 f { chain i { type filter hook input priority 0; meta l4proto 112 counter drop; }; }")
	other := make(chan string, 1)
	go func() {
		res, err := b.Run(t.Context(), binary, "preflight", "fd09::2", "fd09::1", "--for", "4s")
		other <- fmt.Sprint(res.Stdout, err) // the code is 1
	}()
	code, text := w.code(a, binary, "preflight", "fd09::1", "fd09::2", "--for", "4s")
	if code != 1 || !strings.Contains(text, "fd09::1 -> fd09::2, VRRP by IPv6-multicast") || strings.Contains(text, "fd09::2 -> fd09::1") {
		t.Errorf("a exits with %d:\n%s", code, text)
	}
	if text := <-other; !strings.Contains(text, "The likely cause is `meta l4proto 112 drop` (table ip6 f, chain i)") {
		t.Errorf("b prints\n%s", text)
	}
}

// Two hosts without a daemon each run preflight against the other.
func TestPreflightBeforeThereIsAMesh(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	lab.Require(t, lab.Nftables)
	a, b := w.host("a", "eth0", "10.7.0.1/24"), w.host("b", "eth0", "10.7.0.2/24")
	w.run(b, "nft", "table inet f { chain i { type filter hook input priority 0; ip protocol 112 drop; udp dport 7947 drop; }; }")
	port, err := b.Port("eth0")
	if err != nil {
		t.Fatal(err)
	}
	w.run(w.Switch(), "nft", "table bridge one { chain c { type filter hook forward priority 0; iifname "+port+" ip saddr 10.7.0.100 drop; }; }")
	other := make(chan string, 1)
	go func() {
		res, err := b.Run(t.Context(), binary, "preflight", "10.7.0.2", "10.7.0.1", "10.7.0.100", "--for", "4s")
		other <- fmt.Sprint(res.Stdout, err) // the code is 1
	}()
	code, text := w.code(a, binary, "preflight", "10.7.0.1", "10.7.0.2", "10.7.0.100", "--for", "4s")
	if code != 1 || !strings.Contains(text, "10.7.0.1 -> 10.7.0.2, VRRP by multicast") || !strings.Contains(text, "10.7.0.2 -> 10.7.0.1: traffic from 10.7.0.100 is dropped") || strings.Contains(text, "10.7.0.1 -> 10.7.0.2: traffic") {
		t.Errorf("a exits with %d:\n%s", code, text)
	}
	if text := <-other; !strings.Contains(text, "the input filter of 10.7.0.2 drops it") || !strings.Contains(text, "UDP port 7947") {
		t.Errorf("b prints\n%s", text)
	}
}
