package netif

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/internal/util/nlattr"
)

// tablePrint holds a table's handle and flags, and the handles of its rules. The kernel never
// reuses a handle, so loading a saved copy changes the print even if the text is the same.
type tablePrint string

// fingerprint returns the print of a table, or an error that wraps ENOENT if there is none.
func (c *nfConn) fingerprint(t *nfTable) (tablePrint, error) {
	var b []byte
	err := c.read(t.query(unix.NFT_MSG_GETTABLE), func(typ uint16, v []byte) {
		if typ == nftaTableHandle || typ == unix.NFTA_TABLE_FLAGS {
			b = append(b, v...)
		}
	})
	if err != nil {
		return "", err
	}
	err = c.dump(t.query(unix.NFT_MSG_GETRULE), func(typ uint16, v []byte) {
		if typ == unix.NFTA_RULE_HANDLE {
			b = append(b, v...)
		}
	})
	return tablePrint(b), err
}

// Damaged reports whether another program has removed or changed a table, as `nft flush
// ruleset` and loading a saved ruleset do. A table that this Firewall does not need counts as
// damage if it blocks one of the given addresses: it is a stale copy from an earlier
// configuration. Any other table of that name may belong to another daemon.
func (f *Firewall) Damaged(own map[netip.Addr]bool) (bool, error) {
	for i := range f.families {
		if damaged, err := f.damaged(&f.families[i], own); damaged || err != nil {
			return damaged, err
		}
	}
	return false, nil
}

// Repair rebuilds or removes each table that Damaged would report.
func (f *Firewall) Repair(own map[netip.Addr]bool) error {
	var errs []error
	for i := range f.families {
		t := &f.families[i]
		damaged, err := f.damaged(t, own)
		if damaged {
			if err = f.rebuild(t, t.exists); err != nil {
				err = fmt.Errorf("nftables table %s: %w", f.name, err)
			}
		}
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}

func (f *Firewall) damaged(t *firewallFamily, own map[netip.Addr]bool) (damaged bool, err error) {
	now, err := f.conn.fingerprint(&t.nfTable)
	switch {
	case errors.Is(err, unix.ENOENT):
		return t.exists, nil
	case err == nil && t.exists:
		damaged = now != t.print
	case err == nil:
		damaged, err = f.blocksAny(t, own)
	}
	if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) { // the next check will see the result
		return false, fmt.Errorf("reading the nftables table %s: %w", f.name, err)
	}
	return damaged, nil
}

// blocksAny reports whether the kernel's copy of a table blocks one of the addresses.
func (f *Firewall) blocksAny(t *firewallFamily, addrs map[netip.Addr]bool) (found bool, err error) {
	size := 4
	if t.family == unix.NFPROTO_IPV6 {
		size = 16
	}
	for _, set := range []string{"vips", "vips_link_local"} {
		request := t.query(unix.NFT_MSG_GETSETELEM, nfString(unix.NFTA_SET_ELEM_LIST_SET, set))
		err := f.conn.dump(request, func(typ uint16, elements []byte) {
			if typ != unix.NFTA_SET_ELEM_LIST_ELEMENTS {
				return
			}
			for _, element := range nlattr.All(elements) {
				key := nested(nested(element, unix.NFTA_SET_ELEM_KEY), unix.NFTA_DATA_VALUE)
				a, _ := netip.AddrFromSlice(key[:min(size, len(key))])
				found = found || addrs[a]
			}
		})
		if err != nil && !errors.Is(err, unix.ENOENT) {
			return false, err
		}
	}
	return found, nil
}

// nested returns the value of an attribute inside another one, or nil.
func nested(attrs []byte, want uint16) []byte {
	for typ, v := range nlattr.All(attrs) {
		if typ == want {
			return v
		}
	}
	return nil
}

// NetfilterLoaded reports whether the kernel has loaded netfilter's netlink interface. Without
// it no nftables table can exist, and NewFirewall would load kernel modules.
func NetfilterLoaded() bool {
	sockets, err := os.ReadFile("/proc/thread-self/net/netlink")
	if err != nil {
		return false
	}
	protocol := strconv.Itoa(unix.NETLINK_NETFILTER)
	for line := range strings.Lines(string(sockets)) {
		if fields := strings.Fields(line); len(fields) > 1 && fields[1] == protocol {
			return true
		}
	}
	return false
}

// RemoveTables removes the IPv4 and IPv6 tables of a name, if they exist.
func RemoveTables(name string) error {
	if !NetfilterLoaded() {
		return nil
	}
	c, err := dialNFTables()
	if err != nil {
		return err
	}
	defer c.close()
	for _, family := range markFamilies {
		t := &nfTable{conn: c, family: family, name: name}
		if _, err := c.fingerprint(t); !errors.Is(err, unix.ENOENT) {
			t.remove()
		}
	}
	if err := c.commit(); err != nil {
		return fmt.Errorf("removing the nftables table %s: %w", name, err)
	}
	return nil
}
