package takeover

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Under vrrp_strict keepmesh always drops the traffic to the virtual addresses, but a keepalived may not:
// its build may lack firewall support, or its rules may have been flushed. This file probes for that.

const (
	probeTime = 2 * time.Second // for all probes together
	// maxOpenProbes keeps the probes within the limits for open files and neighbours.
	maxOpenProbes = 256
	// maxProbeRounds limits the parts into which probeTime is divided if there are more probes.
	maxProbeRounds = 8
)

// droppedAddress is a virtual address whose traffic keepmesh would drop.
type droppedAddress struct {
	addr     netip.Addr // with its zone if it is link-local
	instance string
	ports    []uint16 // to probe, the most promising first; empty if a probe would prove nothing
	answers  atomic.Bool
}

// probeDropped returns the addresses whose traffic keepmesh would drop, divided by whether they answer today.
func (t takeover) probeDropped(h hostState) (answered, silent []string) {
	c := t.activeConfig(h)
	all := droppedAddresses(c)
	if len(all) > 0 && h.options.Namespace == "" && c.Global.NetNamespace == "" { // otherwise this process is in the wrong namespace
		t.choosePorts(h, c, all)
		t.probe(all)
	}
	for _, a := range all {
		if text := fmt.Sprintf("%s (%s)", a.addr.WithZone(""), a.instance); a.answers.Load() {
			answered = append(answered, text)
		} else {
			silent = append(silent, text)
		}
	}
	return answered, silent
}

// droppedAddresses accepts a nil configuration.
func droppedAddresses(c *config.Config) (all []*droppedAddress) {
	if c == nil {
		return nil
	}
	for _, i := range c.Instances {
		if !i.DropsTrafficImplicitly() {
			continue
		}
		for _, a := range i.Addresses() {
			addr := a.Prefix.Addr()
			if addr.IsLinkLocalUnicast() {
				addr = addr.WithZone(cmp.Or(a.Dev, i.Interface))
			}
			all = append(all, &droppedAddress{addr: addr, instance: i.Name})
		}
	}
	return all
}

// choosePorts gives each address the ports of its virtual servers and of this host's listeners. An address
// that a backup has locally, as for direct routing, gets none, because this host would answer. Neither does a
// link-local one on its holder, because keepalived drops only the traffic that arrives on its interface.
func (t takeover) choosePorts(h hostState, c *config.Config, all []*droppedAddress) {
	masters := sync.OnceValue(func() map[string]bool {
		text, _ := t.dumps(h.pid, c) // without a dump, this host counts as a backup
		return mastersIn(text)
	})
	var listeners []uint16
	for _, table := range []string{"tcp", "tcp6", "udp", "udp6"} { // TCP to the port of a UDP service gets a reset
		listeners = append(listeners, listeningPorts(t.root+"/proc/net/"+table)...)
	}
	for _, a := range all {
		isLinkLocal := a.addr.Zone() != ""
		if t.hasIP(a.addr.WithZone("")) && (isLinkLocal || !masters()[a.instance]) {
			continue
		}
		isListed := map[uint16]bool{0: true} // a virtual server may be for all ports
		for _, port := range slices.Concat(virtualPorts(c, a.addr.WithZone("")), listeners) {
			if !isListed[port] {
				isListed[port] = true
				a.ports = append(a.ports, port)
			}
		}
	}
}

// virtualPorts returns the ports of the virtual servers on an address.
func virtualPorts(c *config.Config, addr netip.Addr) (ports []uint16) {
	for _, v := range c.VirtualServers {
		if v.Addr == addr {
			ports = append(ports, uint16(v.Port))
		}
	}
	for _, g := range c.VirtualServerGroups {
		for _, e := range g.Entries {
			isInRange := e.First.Compare(addr) <= 0 && addr.Compare(e.Last) <= 0
			if e.First == addr || isInRange || e.Prefix.Contains(addr) {
				ports = append(ports, uint16(e.Port))
			}
		}
	}
	return ports
}

// listeningPorts reads a table such as /proc/net/tcp. For TCP the kernel lists the listeners first, so the
// connections of a busy host are not read.
func listeningPorts(table string) (ports []uint16) {
	const addressField, stateField = 1, 3
	isTCP := strings.HasPrefix(filepath.Base(table), "tcp")
	listenState := "07" // TCP_CLOSE, for a UDP socket without a peer
	if isTCP {
		listenState = "0A" // TCP_LISTEN
	}
	f, err := os.Open(table)
	if err != nil {
		return nil // the host has no IPv6
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	lines.Scan() // the heading
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) <= stateField || fields[stateField] != listenState {
			if isTCP {
				break
			}
			continue
		}
		_, hex, _ := strings.Cut(fields[addressField], ":")
		if port, err := strconv.ParseUint(hex, 16, 16); err == nil {
			ports = append(ports, uint16(port))
		}
	}
	return ports
}

// probe records which addresses answer within probeTime.
func (t takeover) probe(all []*droppedAddress) {
	type target struct {
		*droppedAddress
		rank int // of the port
	}
	var targets []target
	for _, a := range all {
		for rank := range a.ports {
			targets = append(targets, target{a, rank})
		}
	}
	slices.SortStableFunc(targets, func(a, b target) int { return a.rank - b.rank })
	rounds := min((len(targets)+maxOpenProbes-1)/maxOpenProbes, maxProbeRounds)
	for round := range rounds {
		ctx, cancel := context.WithTimeout(context.Background(), probeTime/time.Duration(rounds))
		var probes sync.WaitGroup
		for _, x := range targets[round*maxOpenProbes : min((round+1)*maxOpenProbes, len(targets))] {
			probes.Go(func() {
				if !x.answers.Load() && t.answers(ctx, netip.AddrPortFrom(x.addr, x.ports[x.rank])) {
					x.answers.Store(true)
				}
			})
		}
		probes.Wait()
		cancel()
	}
}

// answersTCP reports whether a connection to the address is accepted or reset.
func answersTCP(ctx context.Context, to netip.AddrPort) bool {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", to.String())
	if err == nil {
		_ = conn.Close()
	}
	return err == nil || errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}

func writeProbeResults(w io.Writer, answered, silent []string) {
	if len(answered) > 0 {
		fmt.Fprintf(w, "error: TCP to %s is answered today, but keepmesh would drop all that traffic because of vrrp_strict, unless the holder forwards it. "+
			"On a gateway, also one that forwards the address by NAT, add no_accept to the instance; otherwise remove vrrp_strict and strict_mode on all hosts\n", phrase.Abridged(answered))
	}
	if len(silent) > 0 {
		fmt.Fprintf(w, "warning: could not tell whether clients reach %s today. keepmesh will drop all that traffic because of vrrp_strict, "+
			"which only a gateway can afford\n", phrase.Abridged(silent))
	}
}
