package netif

import (
	"errors"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func nft(t *testing.T, args ...string) string {
	t.Helper()
	out, err := exec.Command("nft", args...).CombinedOutput()
	if err != nil {
		t.Fatalf("nft %v: %v: %s", args, err, out)
	}
	return string(out)
}

// The addresses need several messages, and an error about one of them must not reach the next transaction.
func TestFirewallBlocksThousandsOfAddresses(t *testing.T) {
	requireProgram(t, "nft")
	newLAN(t)
	f := newFirewall(t)
	defer f.Close()
	var all []Address
	for a := netip.MustParseAddr("2001:db8::1"); len(all) < 4000; a = a.Next() {
		all = append(all, VIP(netip.PrefixFrom(a, 128), "lo"))
	}
	step := func(what string, err error, want int) {
		t.Helper()
		if errors.Is(err, unix.EMSGSIZE) {
			require(t, "needs root or a larger net.core.wmem_max", err)
		}
		if got := strings.Count(nft(t, "list", "ruleset"), "2001:db8::"); err != nil || got != want {
			t.Fatalf("%s: %d addresses are blocked, want %d; %v", what, got, want, err)
		}
	}
	require(t, "needs nf_tables in the kernel", f.Set(nil, nil, false, true))
	step("block", f.Block(all), len(all))
	step("unblock", f.Unblock(all), 0)
	nft(t, "flush", "ruleset")
	step("block after a flush", f.Block(all), len(all))
	nft(t, "add table ip6 keepalived { flags dormant; }")
	step("repair of a dormant table", f.Repair(nil), len(all))
	if strings.Contains(nft(t, "list", "ruleset"), "dormant") {
		t.Error("the table is still dormant")
	}
}
