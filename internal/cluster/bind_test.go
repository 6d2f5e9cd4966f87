package cluster

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/service/host"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// changeAddress adds an address to lo, or deletes it.
func changeAddress(t *testing.T, change func(netlink.Link, *netlink.Addr) error, prefix string) {
	t.Helper()
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		t.Fatal(err)
	}
	address, err := netlink.ParseAddr(prefix)
	if err != nil {
		t.Fatal(err)
	}
	if err := change(lo, address); err != nil {
		t.Fatal(err)
	}
}

// A holder whose DHCP lease has ended has only the virtual address left in its subnet. With that
// address, the next failover would take its cluster connections away.
func TestRunningNodeNeverRebindsToAVirtualAddress(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	synctest.Test(t, func(t *testing.T) {
		virtual := []netip.Addr{netip.MustParseAddr("10.9.0.100")}
		cfg := &config.Mesh{DataDir: t.TempDir(), BindTo: []config.BindTarget{{Subnet: netip.MustParsePrefix("10.9.0.0/24")}}}
		changeAddress(t, netlink.AddrAdd, "10.9.0.1/32")
		changeAddress(t, netlink.AddrAdd, "10.9.0.100/32")
		b, err := newBinding(t.Context(), cfg, virtual)
		if err != nil {
			t.Fatal(err)
		}
		m := &Member{ctx: t.Context(), cfg: host.SessionConfigOf(cfg), binding: b, manager: NewManager(Options{})}
		m.manager.SetFloating(virtual)
		rebinds := func() bool {
			time.Sleep(idleBindCheckInterval)
			m.mustRebind() // the first check only notes a difference
			time.Sleep(idleBindCheckInterval)
			return m.mustRebind()
		}

		changeAddress(t, netlink.AddrDel, "10.9.0.1/32")
		if rebinds() {
			t.Fatal("the node rebinds to the virtual address")
		}
		changeAddress(t, netlink.AddrAdd, "10.9.0.2/32")
		if !rebinds() {
			t.Error("the node does not rebind to its new address")
		}
	})
}
