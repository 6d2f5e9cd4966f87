package cluster

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/cluster/clonecheck"
	"github.com/keepmesh/keepmesh/internal/util/clock"
)

// maxCards limits the MAC addresses that other nodes store for a container with many interfaces.
const maxCards = 64

// thisMachine collects the facts that tell this machine from a clone of its disk.
func thisMachine(dataDir string) clonecheck.Machine {
	product, _ := os.ReadFile("/sys/class/dmi/id/product_uuid")
	m := clonecheck.Machine{Boot: clock.Now().Boot, Network: networkNamespaceID(), Product: strings.ToLower(strings.TrimSpace(string(product)))}
	var st unix.Stat_t
	if unix.Stat(dataDir, &st) == nil {
		m.Folder = fmt.Sprintf("%x:%x", st.Dev, st.Ino)
	}
	ifaces, _ := net.Interfaces() // without interfaces, the other facts decide
	for _, physical := range []bool{true, false} {
		for _, i := range ifaces {
			ethernet := len(i.HardwareAddr) == 6 && i.Flags&net.FlagLoopback == 0
			if len(m.Cards) == maxCards {
				break
			}
			if ethernet && hasSysfsEntry(i.Name, "device") == physical && !isGeneratedMAC(i.Name, i.HardwareAddr) {
				m.Cards = append(m.Cards, i.HardwareAddr.String())
			}
		}
		if len(m.Cards) > 0 {
			break // virtual interfaces count only in a container, which has no others
		}
	}
	return m
}

// networkNamespaceID identifies the network namespace. Its cookie (SO_NETNS_COOKIE, Linux 5.14) is
// never reused until the next boot; the inode, which older kernels have to use, may be.
func networkNamespaceID() string {
	if fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0); err == nil {
		defer unix.Close(fd)
		if cookie, err := unix.GetsockoptUint64(fd, unix.SOL_SOCKET, unix.SO_NETNS_COOKIE); err == nil {
			return fmt.Sprint("cookie ", cookie)
		}
	}
	name, _ := os.Readlink("/proc/self/ns/net")
	return name
}

// hasSysfsEntry reports whether sysfs has the given entry for an interface. Physical ones have
// "device".
func hasSysfsEntry(name, file string) bool {
	_, err := os.Lstat(filepath.Join("/sys/class/net", name, file))
	return err == nil
}

// isGeneratedMAC reports whether a MAC address says nothing about the machine: that of a virtual
// router, or one that systemd derives from the machine ID, which clones share
// (MACAddressPolicy=persistent in systemd.link(5)).
func isGeneratedMAC(name string, mac net.HardwareAddr) bool {
	return mac[0] == 0 && mac[1] == 0 && mac[2] == 0x5e || hasSysfsEntry(name, "bridge") || hasSysfsEntry(name, "bonding") || hasSysfsEntry(name, "tun_flags")
}
