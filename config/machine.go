package config

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/account"
	"github.com/keepmesh/keepmesh/netif/nlattr"
)

// Machine returns the options that check a configuration against this machine's interfaces, users,
// script files and resolver.
func Machine() Options {
	dir, _ := os.Getwd() // without one, relative commands are looked for in /
	links := sync.OnceValues(net.Interfaces)
	return Options{
		Dir: dir,
		Interfaces: func() ([]string, error) {
			list, err := links()
			if err != nil {
				return nil, fmt.Errorf("listing interfaces: %w", err)
			}
			return each(list, func(l net.Interface) string { return l.Name }), nil
		},
		LinkKind: linkKind,
		MTU: func(name string) int {
			list, _ := links()
			if n := slices.IndexFunc(list, func(l net.Interface) bool { return l.Name == name }); n >= 0 {
				return list[n].MTU
			}
			return 0
		},
		First:   firstAddresses,
		CPUs:    runtime.NumCPU(),
		Scripts: os.DirFS("/"),
		Names:   os.DirFS("/"),
		User:    lookupUser,
		Resolve: func(host string) bool {
			_, err := net.LookupHost(host)
			return err == nil
		},
	}
}

// firstAddresses returns the machine's primary addresses on an interface.
func firstAddresses(name string) []netip.Addr {
	l, err := net.InterfaceByName(name)
	if err != nil {
		return nil
	}
	// on an error the result is empty
	answer, _ := syscall.NetlinkRIB(syscall.RTM_GETADDR, syscall.AF_UNSPEC)
	messages, _ := syscall.ParseNetlinkMessage(answer)
	return firstOf(messages, l.Index)
}

// firstOf parses the kernel's address dump, which lists an interface's oldest IPv4 address first
// and its oldest IPv6 address last. Virtual addresses are skipped. They have keepalived's protocol
// number or, before Linux 5.18, the nodad flag.
func firstOf(messages []syscall.NetlinkMessage, index int) []netip.Addr {
	const proto, keepalived = 11, 18 // IFA_PROTO, RTPROT_KEEPALIVED
	var v4, v6 netip.Addr
	for _, m := range messages {
		if m.Header.Type != syscall.RTM_NEWADDR || len(m.Data) < syscall.SizeofIfAddrmsg || int(binary.NativeEndian.Uint32(m.Data[4:])) != index {
			continue
		}
		of := maps.Collect(nlattr.All(m.Data[syscall.SizeofIfAddrmsg:]))
		text := of[syscall.IFA_LOCAL]
		if text == nil {
			text = of[syscall.IFA_ADDRESS]
		}
		a, ok := netip.AddrFromSlice(text)
		floats := slices.Equal(of[proto], []byte{keepalived}) || a.Is6() && m.Data[2]&unix.IFA_F_NODAD != 0
		switch {
		case !ok || floats || a.IsLinkLocalUnicast():
		case a.Is6():
			v6 = a
		case !v4.IsValid():
			v4 = a
		}
	}
	return slices.DeleteFunc([]netip.Addr{v4, v6}, func(a netip.Addr) bool { return !a.IsValid() })
}

func linkKind(name string) string {
	l, _ := netlink.LinkByName(name) // nil with an error
	if v, ok := l.(*netlink.Macvlan); ok && v.Mode == netlink.MACVLAN_MODE_PRIVATE {
		return "private macvlan"
	}
	if v, ok := l.(*netlink.IPVlan); ok && v.Mode == netlink.IPVLAN_MODE_L2 {
		return "l2 ipvlan"
	}
	return ""
}

func lookupUser(name, group string) error {
	_, err := account.Lookup(name, group)
	return err
}

// ReceiveBuffer returns the size in bytes that NAME_rcv_bufs requests, or 0 if it is unset. Without
// NAME_rcv_bufs_force it is capped at this machine's limit.
func (g *Global) ReceiveBuffer(name string) int {
	size := int(g.RcvBufs[name+"_rcv_bufs"])
	if g.RcvBufs[name+"_rcv_bufs_force"] != 0 {
		return size
	}
	text, _ := os.ReadFile("/proc/sys/net/core/rmem_max")
	if limit, err := strconv.Atoi(strings.TrimSpace(string(text))); err == nil {
		return min(size, limit)
	}
	return size
}
