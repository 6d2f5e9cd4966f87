package netif

import (
	"errors"
	"net/netip"
	"os/exec"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// TestServiceMarksLookAsUnderKeepalived expects what nft(8) shows of the tables
// of keepalived 2.2.7 for the same groups.
func TestServiceMarksLookAsUnderKeepalived(t *testing.T) {
	newLAN(t)
	s, err := NewServiceMarks(Tables{"keepalived_ipvs", -5, true})
	require(t, "needs nf_tables in the kernel", err)
	mark := func(protocol uint8, first, last string, mark uint32) ServiceMark {
		return ServiceMark{netip.MustParseAddr(first), netip.MustParseAddr(last), 80, protocol, mark}
	}
	tcp4 := []ServiceMark{
		mark(unix.IPPROTO_TCP, "10.0.0.1", "10.0.0.1", 1000),
		mark(unix.IPPROTO_TCP, "10.0.0.5", "10.0.0.7", 1000),
	}
	all := append([]ServiceMark{
		mark(unix.IPPROTO_UDP, "10.0.0.5", "10.0.0.7", 1001),
		mark(unix.IPPROTO_TCP, "2001:db8::10", "2001:db8::12", 1002),
		mark(unix.IPPROTO_SCTP, "2001:db8::10", "2001:db8::10", 1003),
	}, tcp4...)
	if err := s.Set(all); err != nil {
		require(t, "needs ranges in concatenations (nf_tables since Linux 5.6)", err)
	}
	want := []string{
		`table ip keepalived_ipvs {	chain in {
		type filter hook input priority filter - 5; policy accept;
		meta mark set ip daddr . tcp dport map @tcp_map counter packets 0 bytes 0 return
		meta mark set ip daddr . udp dport map @udp_map counter packets 0 bytes 0 return
	}
`, `table ip keepalived_ipvs {	map tcp_map {
		type ipv4_addr . inet_service : mark
		flags interval
		counter
		elements = { 10.0.0.1 . 80 counter packets 0 bytes 0 : 0x000003e8,
			     10.0.0.5-10.0.0.7 . 80 counter packets 0 bytes 0 : 0x000003e8 }
	}
`, `table ip keepalived_ipvs {	map udp_map {
		type ipv4_addr . inet_service : mark
		flags interval
		counter
		elements = { 10.0.0.5-10.0.0.7 . 80 counter packets 0 bytes 0 : 0x000003e9 }
	}
`, `table ip6 keepalived_ipvs {	chain in {
		type filter hook input priority filter - 5; policy accept;
		meta mark set ip6 daddr . tcp dport map @tcp_map counter packets 0 bytes 0 return
		meta mark set ip6 daddr . sctp dport map @sctp_map counter packets 0 bytes 0 return
	}
`, `table ip6 keepalived_ipvs {	map sctp_map {
		type ipv6_addr . inet_service : mark
		flags interval
		counter
		elements = { 2001:db8::10 . 80 counter packets 0 bytes 0 : 0x000003eb }
	}
`, `table ip6 keepalived_ipvs {	map tcp_map {
		type ipv6_addr . inet_service : mark
		flags interval
		counter
		elements = { 2001:db8::10-2001:db8::12 . 80 counter packets 0 bytes 0 : 0x000003ea }
	}
`}
	if diff := cmp.Diff(want, ruleset(t)); diff != "" {
		t.Errorf("tables (-keepalived +ours):\n%s", diff)
	}
	if err := RemoveServiceMarks("keepalived_ipvs"); err != nil || len(ruleset(t)) != 0 {
		t.Errorf("after it was removed (%v): %v", err, ruleset(t))
	}
	if _, err := s.Restore(); err != nil {
		t.Error(err)
	}
	// A successor replaces what a dead process left.
	if err := s.Leave(); err != nil {
		t.Fatal(err)
	}
	if s, err = NewServiceMarks(Tables{"keepalived_ipvs", -5, true}); err != nil {
		t.Fatal(err)
	}
	if err := s.Set(all); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, ruleset(t)); diff != "" {
		t.Errorf("tables of a successor (-want +got):\n%s", diff)
	}
	if restored, err := s.Restore(); restored || err != nil {
		t.Errorf("untouched tables are restored: %t, %v", restored, err)
	}
	for _, foreign := range []string{"flush ruleset", "flush table ip6 keepalived_ipvs", "delete table ip keepalived_ipvs; add table ip keepalived_ipvs; add chain ip keepalived_ipvs in"} {
		if out, err := exec.Command("nft", foreign).CombinedOutput(); err != nil {
			t.Fatalf("nft %s: %s", foreign, out)
		}
		if restored, err := s.Restore(); !restored || err != nil {
			t.Errorf("after nft %s: restored %t, %v", foreign, restored, err)
		}
		if diff := cmp.Diff(want, ruleset(t)); diff != "" {
			t.Errorf("tables after nft %s (-want +got):\n%s", foreign, diff)
		}
	}
	// A rejected update changes nothing.
	if err := s.Set(append(tcp4, mark(unix.IPPROTO_TCP, "10.0.0.6", "10.0.0.9", 7))); err == nil || !strings.Contains(err.Error(), "overlap") {
		t.Errorf("ranges with different marks overlap: %v", err)
	}
	if diff := cmp.Diff(want, ruleset(t)); diff != "" {
		t.Errorf("tables after a refusal (-want +got):\n%s", diff)
	}
	if err := s.Set(tcp4); err != nil {
		t.Fatal(err)
	}
	if got := ruleset(t); len(got) != 2 {
		t.Errorf("with marks of one kind there are %v", got)
	}
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	if left := ruleset(t); len(left) != 0 {
		t.Errorf("tables left behind: %v", left)
	}
}

// One netlink message holds 1365 IPv4 or 910 IPv6 elements.
func TestServiceMarksOfManyServices(t *testing.T) {
	newLAN(t)
	s, err := NewServiceMarks(Tables{"keepalived_ipvs", -5, false})
	require(t, "needs nf_tables in the kernel", err)
	defer s.Close()
	const each = 10000
	var all []ServiceMark
	for _, first := range []string{"10.1.0.0", "2001:db8::"} {
		a := netip.MustParseAddr(first)
		for range each {
			all = append(all, ServiceMark{a, a, 80, unix.IPPROTO_TCP, 7})
			a = a.Next().Next()
		}
	}
	if err := s.Set(all[:1]); err != nil {
		require(t, "needs ranges in concatenations (nf_tables since Linux 5.6)", err)
	}
	if err := s.Set(all); errors.Is(err, unix.EMSGSIZE) {
		require(t, "needs root or a larger net.core.wmem_max", err)
	} else if err != nil {
		t.Fatal(err)
	}
	requireProgram(t, "nft")
	for _, family := range []string{"ip", "ip6"} {
		out, err := exec.Command("nft", "list", "map", family, "keepalived_ipvs", "tcp_map").Output()
		if got := strings.Count(string(out), " . 80 : 0x00000007"); err != nil || got != each {
			t.Errorf("%s: %d elements, %v", family, got, err)
		}
	}
}
