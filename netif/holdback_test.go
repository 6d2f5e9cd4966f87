package netif

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestHoldBackSuppressesOnlyTheResetsOfItsServices(t *testing.T) {
	newLAN(t)
	ip(t, "link set lo up")
	at := netip.MustParseAddrPort
	h := &HoldBack{
		Services:   []netip.AddrPort{at("127.0.0.2:80"), at("127.0.0.3:0")},
		NATServers: []netip.AddrPort{at("10.2.0.11:80"), at("[fd02::11]:80")},
		Marks:      []uint32{7}, PrivateGroup: netip.MustParseAddr("224.0.0.81"),
	}
	require(t, "needs nf_tables in the kernel", SetHoldBack(h))
	isReset := func(address string, isExpected bool) bool {
		ctx, cancel := context.WithTimeout(t.Context(), replyTimeout(isExpected))
		defer cancel()
		_, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		return errors.Is(err, unix.ECONNREFUSED)
	}
	for address, want := range map[string]bool{"127.0.0.2:80": false, "127.0.0.2:81": true, "127.0.0.3:81": false, "127.0.0.4:80": true} {
		if got := isReset(address, want); got != want {
			t.Errorf("%s sends a reset: %t, want %t", address, got, want)
		}
	}
	rules := strings.Join(ruleset(t), "")
	for _, want := range []string{"ip6 saddr . tcp sport @nat_servers drop", "meta mark 0x00000007 tcp flags ! syn drop", "ip daddr 224.0.0.81 meta skuid != 0 drop"} {
		if !strings.Contains(strings.ReplaceAll(rules, "& syn == 0x0", "! syn"), want) {
			t.Errorf("no rule %q in:\n%s", want, rules)
		}
	}
	if err := RemoveTables(HoldBackTable); err != nil {
		t.Fatal(err)
	}
	if exists, err := HasHoldBack(); exists || err != nil || !isReset("127.0.0.2:80", true) {
		t.Errorf("the rules outlast their removal: %t, %v", exists, err)
	}
}
