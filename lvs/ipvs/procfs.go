package ipvs

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"

	"github.com/vishvananda/netns"

	"github.com/keepmesh/keepmesh/lvs"
)

// Sysctl is a setting of the table's network namespace, by its path below /proc/sys/net.
type Sysctl string

// The settings of IPVS that are read or changed; see Documentation/networking/ipvs-sysctl.rst.
const (
	// ExpireQuiescentTemplate ends the persistence of a client whose server has weight 0.
	ExpireQuiescentTemplate Sysctl = "ipv4/vs/expire_quiescent_template"
	// ExpireNodestConn ends the connections to a server that has left the table. It also schedules
	// a new connection afresh if it reuses the port of an old one to a server of weight 0.
	ExpireNodestConn Sysctl = "ipv4/vs/expire_nodest_conn"
	// Conntrack keeps the connections of IPVS in connection tracking, which source NAT needs.
	Conntrack Sysctl = "ipv4/vs/conntrack"
	// BackupOnly turns balancing off while the backup sync daemon runs.
	BackupOnly Sysctl = "ipv4/vs/backup_only"
)

// String returns the name that sysctl(8) uses, in which dots and slashes change places.
func (s Sysctl) String() string {
	return "net." + strings.NewReplacer("/", ".", ".", "/").Replace(string(s))
}

// Sysctl implements [Kernel].
func (c *Conn) Sysctl(name Sysctl) (string, error) {
	f, err := openIn(c.netNS, "/proc/sys/net/"+string(name), os.O_RDONLY)
	if err != nil {
		return "", err
	}
	defer f.Close()
	value, err := io.ReadAll(f)
	return strings.TrimSpace(string(value)), err
}

// SetSysctl implements [Kernel].
func (c *Conn) SetSysctl(name Sysctl, value string) error {
	// Root restores names from the state file of a daemon that may have run as an ordinary user.
	if !filepath.IsLocal(string(name)) {
		return fmt.Errorf("%q is not a network sysctl", string(name))
	}
	f, err := openIn(c.netNS, "/proc/sys/net/"+string(name), os.O_WRONLY)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}

// openIn opens a file of /proc as the network namespace with the path ns sees it, or the present
// one if ns is empty. The file stays bound to that namespace.
func openIn(ns, path string, flag int) (f *os.File, err error) {
	if ns == "" {
		return os.OpenFile(path, flag, 0)
	}
	target, err := netns.GetFromPath(ns)
	if err != nil {
		return nil, fmt.Errorf("opening the network namespace %s: %w", ns, err)
	}
	defer target.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread is only reused if it has returned to its namespace
		var own netns.NsHandle
		if own, err = netns.Get(); err != nil {
			return
		}
		defer own.Close()
		if err = netns.Set(target); err != nil {
			return
		}
		f, err = os.OpenFile(path, flag, 0)
		if netns.Set(own) == nil {
			runtime.UnlockOSThread()
		}
	}()
	<-done
	return f, err
}

// Flow is an open entry of the kernel's connection table: an established TCP or SCTP connection, or
// a UDP flow that has not timed out.
type Flow struct {
	Protocol      lvs.Protocol
	Virtual, Real netip.AddrPort
}

// Flows implements [Kernel].
func (c *Conn) Flows(ctx context.Context) (map[Flow]uint32, error) {
	f, err := openIn(c.netNS, "/proc/thread-self/net/ip_vs_conn", os.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return countFlows(ctx, f)
}

// countFlows reads the format of ip_vs_conn_seq_show in net/netfilter/ipvs/ip_vs_conn.c.
func countFlows(ctx context.Context, table io.Reader) (map[Flow]uint32, error) {
	protocols := map[string]lvs.Protocol{"TCP": lvs.TCP, "UDP": lvs.UDP, "SCTP": lvs.SCTP}
	counts := map[Flow]uint32{}
	lines := bufio.NewScanner(table)
	for lines.Scan() {
		if err := ctx.Err(); err != nil {
			return counts, fmt.Errorf("listing the IPVS connections: %w", err)
		}
		// Pro FromIP FPrt ToIP TPrt DestIP DPrt State Expires
		columns := strings.Fields(lines.Text())
		if len(columns) < 8 {
			continue
		}
		isOpen, isTemplate := columns[7] == "ESTABLISHED" || columns[7] == "UDP", columns[2] == "0000"
		if isOpen && !isTemplate {
			counts[Flow{protocols[columns[0]], parseEndpoint(columns[3], columns[4]), parseEndpoint(columns[5], columns[6])}]++
		}
	}
	return counts, lines.Err()
}

// parseEndpoint parses an IPv6 address, or an IPv4 address in hexadecimal, and a hexadecimal port.
func parseEndpoint(address, port string) netip.AddrPort {
	addr, err := netip.ParseAddr(address)
	if err != nil {
		n, _ := strconv.ParseUint(address, 16, 32) // an unreadable address matches no server
		addr, _ = netip.AddrFromSlice(binary.BigEndian.AppendUint32(nil, uint32(n)))
	}
	n, _ := strconv.ParseUint(port, 16, 16)
	return netip.AddrPortFrom(addr, uint16(n))
}
