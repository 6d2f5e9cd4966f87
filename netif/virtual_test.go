package netif

import (
	"errors"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// requireKind fails or skips where the kernel cannot make such an interface.
func requireKind(t *testing.T, kind string) {
	t.Helper()
	out, err := exec.Command("ip", "link", "add", "try0", "link", "eth0", "type", kind).CombinedOutput()
	if err != nil {
		require(t, "needs "+kind+" in the kernel", errors.New(string(out)))
	}
	ip(t, "link del try0")
}

var vmac4 = Virtual{Name: "vrrp.51", Parent: "eth0", Kind: MACVLAN, MAC: VirtualMAC(51, false)}
var vmac6 = Virtual{Name: "vrrp6.51", Parent: "eth0", Kind: MACVLAN, MAC: VirtualMAC(51, true), V6: true}

// strictLAN is a lan with an address and a strict reverse path filter.
func strictLAN(t *testing.T) *lan {
	l := twoInterfaces(t)
	requireKind(t, MACVLAN)
	for name, value := range map[string]string{"all": "1", "default": "0", "eth0": "0", "eth1": "2"} {
		if err := os.WriteFile("/proc/sys/net/ipv4/conf/"+name+"/rp_filter", []byte(value), 0); err != nil {
			t.Fatal(err)
		}
	}
	return l
}

// sysctls returns the settings of all interfaces, except the IPv6 stable_secret.
func sysctls(t *testing.T) map[string]string {
	t.Helper()
	out := map[string]string{}
	for _, family := range []string{"ipv4", "ipv6"} {
		files, err := filepath.Glob("/proc/sys/net/" + family + "/conf/*/*")
		if err != nil {
			t.Fatal(err)
		}
		for _, f := range files {
			if b, err := os.ReadFile(f); err == nil && !strings.HasSuffix(f, "/stable_secret") {
				out[strings.TrimPrefix(f, "/proc/sys/net/")] = strings.TrimSpace(string(b))
			}
		}
	}
	return out
}

// virtualState returns the virtual interfaces and their tables as an operator sees them.
func virtualState(t *testing.T) map[string]any {
	t.Helper()
	noise := regexp.MustCompile(`(?m)( state [A-Z]+)|(link-netns\S* \S+)|(^\d+: eth2.*\n.*\n.*)|\n\s*\n`)
	return map[string]any{
		"links":   noise.ReplaceAllString(ip(t, "-d link show type macvlan"), ""),
		"sysctls": sysctls(t),
		"tables":  ruleset(t),
		"vrrp.51": inetLines(t, "vrrp.51"), "vrrp6.51": inetLines(t, "vrrp6.51"),
	}
}

// ruleset is nft's list, without the order of the objects in a table.
func ruleset(t *testing.T) []string {
	t.Helper()
	requireProgram(t, "nft")
	out, err := exec.Command("nft", "list", "ruleset").CombinedOutput()
	if err != nil {
		require(t, "needs nf_tables in the kernel", errors.New(string(out)))
	}
	var parts []string
	table, part := "", ""
	for line := range strings.Lines(string(out)) {
		line = strings.TrimRight(line, "\n")
		if i := strings.Index(line, " # progname"); i >= 0 {
			line = line[:i]
		}
		switch {
		case strings.HasPrefix(line, "table"):
			table = line
		case line == "}", line == "":
		default:
			part += line + "\n"
			if line == "\t}" {
				parts = append(parts, table+part)
				part = ""
			}
		}
	}
	slices.Sort(parts)
	return parts
}

func newFirewall(t *testing.T) *Firewall {
	t.Helper()
	f, err := NewFirewall(Tables{Name: "keepalived", Priority: -1})
	require(t, "needs nf_tables in the kernel", err)
	return f
}

// TestVirtualInterfacesLookAsUnderKeepalived compares the interfaces, addresses, sysctls and
// nftables of two virtual routers in the master state with keepalived's.
func TestVirtualInterfacesLookAsUnderKeepalived(t *testing.T) {
	requireProgram(t, "keepalived")
	vips := []Address{VIP(prefix("10.9.0.100/32"), "vrrp.51"), VIP(prefix("fe80::100/128"), "vrrp6.51"), VIP(prefix("fd00::100/64"), "vrrp6.51")}
	lent := VIP(prefix("fe80::ff:fe00:1/64"), "vrrp6.51")
	lent.Deprecated = true

	strictLAN(t)
	before := sysctls(t)
	k, f, s := newKernel(t), newFirewall(t), NewSysctls(testLog(t))
	for _, v := range []Virtual{vmac4, vmac6} {
		if err := k.AddVirtual(v, s); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(f.Set([]Virtual{vmac4, vmac6}, []Address{lent}, true, true), f.Block(vips)); err != nil {
		t.Fatal(err)
	}
	noErrors(t, k.AddAddresses(append([]Address{lent}, vips...)))
	ours := virtualState(t)
	for _, v := range []Virtual{vmac4, vmac6} {
		if there, err := k.DelVirtual(v); !there || err != nil {
			t.Errorf("removing %s: %v, %v", v, there, err)
		}
	}
	if err := errors.Join(s.Restore(), f.Close()); err != nil {
		t.Error(err)
	}
	if diff := cmp.Diff(before, sysctls(t)); diff != "" {
		t.Errorf("settings left behind (-before +after):\n%s", diff)
	}
	if left := ruleset(t); len(left) != 0 {
		t.Errorf("tables left behind: %v", left)
	}

	theirs := strictLAN(t)
	defer theirs.keepalived(`vrrp_instance V {
  state MASTER
  interface eth0
  virtual_router_id 51
  priority 150
  version 3
  advert_int 0.1
  use_vmac
  no_accept
  garp_master_delay 60
  virtual_ipaddress { 10.9.0.100 }
}
vrrp_instance V6 {
  state MASTER
  interface eth0
  virtual_router_id 51
  priority 150
  version 3
  advert_int 0.1
  use_vmac
  no_accept
  garp_master_delay 60
  virtual_ipaddress {
    fe80::100
    fd00::100/64
  }
}
`)(syscall.SIGKILL)
	eventually(t, "keepalived's addresses", func() bool {
		out, err := exec.Command("ip", "addr", "show", "dev", "vrrp6.51").CombinedOutput()
		return err == nil && strings.Contains(string(out), "fd00::100/64") && strings.Contains(ip(t, "addr"), "10.9.0.100")
	})
	if diff := cmp.Diff(asSince23(virtualState(t)), ours); diff != "" {
		t.Errorf("(-keepalived +ours):\n%s", diff)
	}
}

// asSince23 extends the state under keepalived 2.2.7 with the rules that keep a virtual interface
// from answering for its parent. keepalived has them since 2.3, except those for echo replies and
// MLDv1 Done messages.
func asSince23(state map[string]any) map[string]any {
	state["sysctls"].(map[string]string)["ipv4/conf/vrrp6.51/arp_ignore"] = "1"
	const table = "table ip6 keepalived {"
	tables := state["tables"].([]string)
	for n, part := range tables {
		if strings.HasPrefix(part, table+"\tchain out {") {
			part = strings.Replace(part, "type mld2-listener-report", "type @mld-report", 1)
			const before = "\t\ticmpv6 type @neighbor-discovery"
			tables[n] = strings.Replace(part, before, "\t\ticmpv6 type @answers ip6 saddr . oif @parent_link_local drop\n"+before, 1)
		}
	}
	tables = append(tables,
		table+"\tset answers {\n\t\ttype icmpv6_type\n\t\tflags constant\n\t\telements = { echo-reply,\n\t\t\t     nd-neighbor-advert }\n\t}\n",
		table+"\tset mld-report {\n\t\ttype icmpv6_type\n\t\tflags constant\n\t\telements = { mld-listener-report,\n\t\t\t     mld-listener-done,\n\t\t\t     mld2-listener-report }\n\t}\n",
		table+"\tset parent_link_local {\n\t\ttype ipv6_addr . iface_index\n\t\telements = { fe80::ff:fe00:1 . \"vrrp6.51\" }\n\t}\n")
	slices.Sort(tables)
	state["tables"] = tables
	return state
}

// sources returns the source MACs of all frames received since the last call.
func (tp *tap) sources() map[MAC]bool {
	tp.t.Helper()
	seen := map[MAC]bool{}
	buf := make([]byte, 2048)
	for readable(tp.t, tp.fd, 0) {
		if _, _, err := unix.Recvfrom(tp.fd, buf, 0); err != nil {
			tp.t.Fatal(err)
		}
		seen[MAC(buf[6:12])] = true
	}
	return seen
}

// TestVirtualMACIsUsedOnlyForVirtualAddresses pings a host with two virtual interfaces at its own
// addresses and at virtual ones. Only the latter may reveal the virtual MACs to a switch, because
// they belong to another host while this one is a backup.
func TestVirtualMACIsUsedOnlyForVirtualAddresses(t *testing.T) {
	l := newLAN(t)
	requireKind(t, MACVLAN)
	tp := l.tap("peer0")
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/all/force_mld_version", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	ip(t, "addr add 10.9.0.1/24 dev eth0")
	l.atPeer(func() {
		ip(t, "addr add 10.9.0.2/24 dev peer0")
		ip(t, "addr add fd00::2/64 dev peer0 nodad")
	})
	k, f, s := newKernel(t), newFirewall(t), NewSysctls(testLog(t))
	defer f.Close()
	lent := VIP(prefix("fe80::ff:fe00:1/64"), "vrrp6.51")
	virtuals := []Virtual{vmac4, vmac6}
	if err := errors.Join(k.AddVirtual(vmac4, s), k.AddVirtual(vmac6, s), f.Set(virtuals, []Address{lent}, false, false)); err != nil {
		t.Fatal(err)
	}
	vips := []Address{VIP(prefix("10.9.0.100/32"), "vrrp.51"), VIP(prefix("fd00::100/64"), "vrrp6.51")}
	noErrors(t, k.AddAddresses(append([]Address{lent}, vips...)))
	eventually(t, "the group of the address", func() bool { return strings.Contains(ip(t, "maddr show dev vrrp6.51"), "ff02::1:ff00:100") })
	noErrors(t, k.DelAddresses(vips)) // this leaves the group
	asks := func(who string) map[MAC]bool {
		l.awaitIPv6()
		l.atPeer(func() {
			ip(t, "neigh flush all")
			if !ping(who, true) {
				t.Errorf("%s does not reply", who)
			}
		})
		return tp.sources()
	}
	for _, who := range []string{"10.9.0.1", "fe80::ff:fe00:1%peer0", "ff02::1%peer0"} {
		seen := asks(who)
		for _, v := range virtuals {
			if seen[v.MAC] {
				t.Errorf("%s has sent a frame when %s was pinged", v, who)
			}
		}
	}
	noErrors(t, k.AddAddresses(vips))
	for n, v := range virtuals {
		if who := vips[n].Prefix.Addr().String(); !asks(who)[v.MAC] {
			t.Errorf("%s did not answer for %s", v, who)
		}
	}
}

func TestAVirtualInterfaceOfADeadRunIsAdoptedAndPurged(t *testing.T) {
	newLAN(t)
	requireKind(t, MACVLAN)
	k, s := newKernel(t), NewSysctls(testLog(t))
	if err := errors.Join(k.AddVirtual(vmac4, s), k.AddVirtual(vmac4, s)); err != nil {
		t.Fatal(err)
	}
	vip := VIP(prefix("10.9.0.100/32"), "vrrp.51")
	noErrors(t, k.AddAddresses([]Address{vip}))
	if n, err := k.Purge([]Address{vip, VIP(prefix("10.9.0.101/32"), "eth0")}, nil); n != 2 || err != nil {
		t.Errorf("purged %d, %v; want the address and its interface", n, err)
	}
	if links := ip(t, "link"); strings.Contains(links, "vrrp.51") || !strings.Contains(links, "eth0") {
		t.Errorf("after the purge:\n%s", links)
	}
}

// On hosts that enable IPv6 only on selected interfaces, new interfaces start without it.
func TestAVirtualInterfaceHasIPv6WhereItIsOffByDefault(t *testing.T) {
	newLAN(t)
	requireKind(t, MACVLAN)
	if err := os.WriteFile("/proc/sys/net/ipv6/conf/default/disable_ipv6", []byte("1"), 0); err != nil {
		t.Fatal(err)
	}
	k := newKernel(t)
	if err := k.AddVirtual(vmac6, NewSysctls(testLog(t))); err != nil {
		t.Fatal(err)
	}
	noErrors(t, k.AddAddresses([]Address{VIP(prefix("fd00::100/64"), "vrrp6.51")}))
}

// Firewalls have rules for groups of interfaces.
func TestAVirtualInterfaceIsInTheGroupOfItsParent(t *testing.T) {
	newLAN(t)
	requireKind(t, MACVLAN)
	ip(t, "link set eth0 group 7")
	own := vmac6
	own.HasGroup = true
	k, s := newKernel(t), NewSysctls(testLog(t))
	if err := errors.Join(k.AddVirtual(vmac4, s), k.AddVirtual(own, s)); err != nil {
		t.Fatal(err)
	}
	if in7 := ip(t, "link show group 7"); !strings.Contains(in7, vmac4.Name+"@") || strings.Contains(in7, own.Name+"@") {
		t.Errorf("in the parent's group are:\n%s", in7)
	}
}

func TestAForeignInterfaceOfTheNameIsNeitherTakenNorRemoved(t *testing.T) {
	newLAN(t)
	requireKind(t, MACVLAN)
	ip(t, "link add vrrp.51 link eth0 type macvlan mode bridge")
	k := newKernel(t)
	if err := k.AddVirtual(vmac4, NewSysctls(testLog(t))); !errors.Is(err, unix.EEXIST) {
		t.Errorf("got %v, want EEXIST", err)
	}
	there, err := k.DelVirtual(vmac4)
	_, purgeErr := k.Purge([]Address{VIP(prefix("10.9.0.100/32"), "vrrp.51")}, nil)
	if there || err != nil || purgeErr != nil || !strings.Contains(ip(t, "link"), "vrrp.51") {
		t.Errorf("a foreign interface was removed: %v, %v, %v", there, err, purgeErr)
	}
}

func TestUnsupportedInterfaceKindIsReported(t *testing.T) {
	newLAN(t)
	v := Virtual{Name: "vrrp.51", Parent: "eth0", Kind: IPVLAN}
	k := newKernel(t)
	err := k.AddVirtual(v, NewSysctls(testLog(t)))
	if err == nil {
		if !strings.Contains(ip(t, "-d link show dev vrrp.51"), "ipvlan") {
			t.Errorf("made something else:\n%s", ip(t, "-d link"))
		}
		if there, err := k.DelVirtual(v); !there || err != nil {
			t.Errorf("removing: %v, %v", there, err)
		}
		return
	}
	if !errors.Is(err, unix.EOPNOTSUPP) || !strings.Contains(err.Error(), "modprobe ipvlan") {
		t.Errorf("got %v, want what is missing and what to do", err)
	}
}

// TestABlockedAddressAnswersNothing pings the address from the peer.
func TestABlockedAddressAnswersNothing(t *testing.T) {
	l := newLAN(t)
	ruleset(t)
	k, f := newKernel(t), newFirewall(t)
	defer f.Close()
	vips := []Address{VIP(prefix("10.9.0.100/24"), "eth0"), VIP(prefix("fd00::100/64"), "eth0")}
	noErrors(t, k.AddAddresses(vips))
	l.atPeer(func() {
		ip(t, "addr add 10.9.0.2/24 dev peer0")
		ip(t, "addr add fd00::2/64 dev peer0 nodad")
	})
	l.awaitIPv6()
	answers := func(vip netip.Addr, isExpected bool) (ok bool) {
		l.atPeer(func() { ok = ping(vip.String(), isExpected) })
		return ok
	}
	if err := errors.Join(f.Set(nil, nil, true, true), f.Block(vips), f.Block(vips[:1]), f.Unblock(vips[:1])); err != nil {
		t.Fatal(err)
	}
	for _, v := range vips {
		if answers(v.Prefix.Addr(), false) {
			t.Errorf("%s is blocked and answers", v)
		}
	}
	if err := f.Unblock(vips); err != nil {
		t.Fatal(err)
	}
	for _, v := range vips {
		if !answers(v.Prefix.Addr(), true) {
			t.Errorf("%s is not blocked and does not answer", v)
		}
	}
}
