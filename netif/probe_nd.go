package netif

import (
	"bufio"
	"encoding/hex"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

const neighbourSolicit = 135 // RFC 4861

// ndFilter passes Neighbour Solicitations and Advertisements. It misses those with an extension
// header, which hosts do not send.
var ndFilter = []bpf.Instruction{
	bpf.LoadAbsolute{Off: ipv6Next, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: unix.IPPROTO_ICMPV6, SkipTrue: 4},
	bpf.LoadAbsolute{Off: icmpv6Type, Size: 1},
	bpf.JumpIf{Cond: bpf.JumpEqual, Val: neighbourSolicit, SkipTrue: 1},
	bpf.JumpIf{Cond: bpf.JumpNotEqual, Val: neighbourAdvert, SkipTrue: 1},
	bpf.RetConstant{Val: claimCapture},
	bpf.RetConstant{Val: 0},
}

const (
	ndFlags         = icmpv6Type + 4
	ndFlagSolicited = 0x40
	ndFlagOverride  = 0x20
)

// errNoLinkLocal wraps EADDRNOTAVAIL: IPv6 is switched off on the interface, or
// its address is not ready.
var errNoLinkLocal = fmt.Errorf("the interface has no link-local address to probe from: %w", unix.EADDRNOTAVAIL)

// linkLocal returns a usable link-local address of an interface, in the namespace of the calling
// thread. It avoids addresses without duplicate address detection. Those are probably virtual, and
// a solicitation from one would look like a claim to it.
func linkLocal(index int) (netip.Addr, error) {
	f, err := os.Open("/proc/thread-self/net/if_inet6")
	if errors.Is(err, os.ErrNotExist) {
		return netip.Addr{}, errNoLinkLocal
	}
	if err != nil {
		return netip.Addr{}, fmt.Errorf("listing IPv6 addresses: %w", err)
	}
	defer f.Close()
	const tentativeOrFailed = unix.IFA_F_TENTATIVE | unix.IFA_F_DADFAILED
	var last netip.Addr
	for lines := bufio.NewScanner(f); lines.Scan(); {
		// address, index, prefix length, scope, flags, name; all but the last in hex
		w := strings.Fields(lines.Text())
		if len(w) != 6 {
			continue
		}
		raw, _ := hex.DecodeString(w[0])
		a, _ := netip.AddrFromSlice(raw)
		n, _ := strconv.ParseUint(w[1], 16, 32)
		flags, _ := strconv.ParseUint(w[4], 16, 32)
		if int(n) == index && flags&tentativeOrFailed == 0 && a.Is6() && a.IsLinkLocalUnicast() {
			if last = a; flags&unix.IFA_F_NODAD == 0 {
				break
			}
		}
	}
	if !last.IsValid() {
		return last, errNoLinkLocal
	}
	return last, nil
}
