package lab

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
)

// Path selects frames by the hosts they come from and go to. An empty name
// means any host. A flooded frame takes one path per receiver.
type Path struct{ From, To string }

// OneWay selects the traffic from one host to another.
func OneWay(from, to string) []Path { return []Path{{from, to}} }

// Between selects the traffic between two hosts, in both directions.
func Between(a, b string) []Path { return []Path{{a, b}, {b, a}} }

// From selects all traffic from a host.
func From(host string) []Path { return []Path{{From: host}} }

// To selects all traffic to a host.
func To(host string) []Path { return []Path{{To: host}} }

// Fault is an injected failure that can be undone.
type Fault struct {
	what string
	hits func() (uint64, error) // nil: not countable

	mu   sync.Mutex
	undo func() error // nil once undone
}

// undoTimeout bounds the undoing of a fault, which may run after a test's context is done.
const undoTimeout = 20 * time.Second

// String describes the fault.
func (f *Fault) String() string { return f.what }

// Undo heals the fault. Further calls do nothing.
func (f *Fault) Undo() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.undo == nil {
		return nil
	}
	if err := f.undo(); err != nil {
		return fmt.Errorf("healing %q: %w", f.what, err)
	}
	f.undo = nil
	return nil
}

// Hits returns how many frames the fault has matched so far. Tests check it, because a partition
// that matches nothing looks like perfect availability. Port faults cannot count and return an
// error.
func (f *Fault) Hits() (uint64, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.hits == nil || f.undo == nil {
		return 0, fmt.Errorf("fault %q has no frame counter or is already healed", f.what)
	}
	return f.hits()
}

// DropProtocol drops an IP protocol of both families, such as 112 (VRRP), on
// the given paths, or everywhere when none is given.
func (l *Lab) DropProtocol(ctx context.Context, protocol uint8, paths ...Path) (*Fault, error) {
	return l.filter(ctx, fmt.Sprintf("protocol %d dropped", protocol), paths,
		fmt.Sprintf("ip protocol %d", protocol), fmt.Sprintf("ip6 nexthdr %d", protocol))
}

// DropPort drops UDP and TCP to or from a port number on the given paths, or
// everywhere when none is given.
func (l *Lab) DropPort(ctx context.Context, number uint16, paths ...Path) (*Fault, error) {
	return l.filter(ctx, fmt.Sprintf("port %d dropped", number), paths,
		fmt.Sprintf("meta l4proto { tcp, udp } th dport %d", number), fmt.Sprintf("meta l4proto { tcp, udp } th sport %d", number))
}

// DropMulticast drops all IP multicast, as the network of a cloud does.
func (l *Lab) DropMulticast(ctx context.Context) (*Fault, error) {
	return l.filter(ctx, "multicast dropped", nil, "ip daddr 224.0.0.0/4", "ip6 daddr ff00::/8")
}

// DropAll drops every frame, ARP too, on the given paths, or everywhere when none is given.
func (l *Lab) DropAll(ctx context.Context, paths ...Path) (*Fault, error) {
	return l.filter(ctx, "everything dropped", paths, "")
}

// LossProtocol randomly drops 1 to 99 percent of the packets of an IPv4 protocol, or of all frames
// if protocol is 0.
func (l *Lab) LossProtocol(ctx context.Context, protocol uint8, percent int, paths ...Path) (*Fault, error) {
	if percent < 1 || percent > 99 {
		return nil, fmt.Errorf("invalid loss of %d%%; use 1 to 99", percent)
	}
	match := fmt.Sprintf("numgen random mod 100 < %d", percent)
	if protocol > 0 {
		match = fmt.Sprintf("ip protocol %d %s", protocol, match)
	}
	return l.filter(ctx, fmt.Sprintf("%d%% of protocol %d lost", percent, protocol), paths, match)
}

func describe(paths []Path) string {
	if len(paths) == 0 {
		return "everywhere"
	}
	var parts []string
	for _, p := range paths {
		parts = append(parts, cmp.Or(p.From, "any")+" to "+cmp.Or(p.To, "any"))
	}
	return strings.Join(parts, ", ")
}

// filter adds an nftables table to the bridges, with one counted rule per match and pair of ports.
func (l *Lab) filter(ctx context.Context, what string, paths []Path, matches ...string) (*Fault, error) {
	what += " " + describe(paths)
	if len(paths) == 0 {
		paths = []Path{{}}
	}
	table := fmt.Sprintf("fault%d", l.faultSeq.Add(1))
	err := script.Attempt(func() {
		var rules strings.Builder
		fmt.Fprintf(&rules, "table bridge %s {\n chain c {\n  type filter hook forward priority 0; policy accept;\n", table)
		for _, p := range paths {
			sides := script.Must(l.portMatch(p))
			for _, m := range matches {
				fmt.Fprintf(&rules, "  %s %s counter drop\n", sides, m)
			}
		}
		script.Check(l.nft(ctx, rules.String()+" }\n}\n"))
	})
	if err != nil {
		return nil, fmt.Errorf("%s: %w", what, err)
	}
	f := l.tableFault(what, table)
	if _, err := f.Hits(); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: the rules cannot be read back: %w", what, err), f.Undo())
	}
	l.log.Debug("fault", "what", what)
	return f, nil
}

// tableFault returns the fault that an nftables table of the switch causes.
func (l *Lab) tableFault(what, table string) *Fault {
	f := &Fault{what: what, hits: func() (uint64, error) { return l.counted(table) }}
	f.undo = func() error {
		ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
		defer cancel()
		return l.nft(ctx, "delete table bridge "+table+"\n")
	}
	return f
}

func (l *Lab) portMatch(p Path) (string, error) {
	var sides []string
	for _, side := range []struct{ key, host string }{{"iifname", p.From}, {"oifname", p.To}} {
		if side.host == "" {
			continue
		}
		var names []string
		for _, p := range *l.ports.Load() {
			if p.host == side.host && !slices.Contains(names, strconv.Quote(p.name)) { // each boot creates new ports
				names = append(names, strconv.Quote(p.name))
			}
		}
		if names == nil {
			return "", fmt.Errorf("no host %q with an interface", side.host)
		}
		sides = append(sides, side.key+" { "+strings.Join(names, ", ")+" }")
	}
	return strings.Join(sides, " "), nil
}

// nft applies rules in the namespace of the switch, in one transaction.
func (l *Lab) nft(ctx context.Context, rules string) error {
	file := fmt.Sprintf("/run/rules%d", l.faultSeq.Add(1))
	err := l.sw.WriteFile(file, 0o600, []byte(rules))
	if err == nil {
		_, err = l.sw.Run(ctx, "nft", "-f", file)
	}
	return err
}

var counter = regexp.MustCompile(`counter packets (\d+)`)

// counted returns the sum of a table's packet counters.
func (l *Lab) counted(table string) (uint64, error) {
	ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
	defer cancel()
	res, err := l.sw.Run(ctx, "nft", "list", "table", "bridge", table)
	counters := counter.FindAllStringSubmatch(res.Stdout, -1)
	if err == nil && counters == nil {
		err = fmt.Errorf("table %s has no counter", table)
	}
	sum := uint64(0)
	for _, c := range counters {
		n, _ := strconv.ParseUint(c[1], 10, 64) // digits
		sum += n
	}
	return sum, err
}

// CarrierDown takes the carrier from an interface, as a pulled cable does.
func (h *Host) CarrierDown(iface string) (*Fault, error) {
	i, err := h.ifaceIndex(iface)
	if err != nil {
		return nil, err
	}
	set := func(up bool) error {
		if err := h.setPort(i, up); err != nil {
			return err
		}
		return h.use(func(nl *netlink.Handle) {
			if link := script.Must(nl.LinkByName(iface)); (link.Attrs().RawFlags&unix.IFF_LOWER_UP != 0) != up {
				script.Check(fmt.Errorf("the carrier of %s did not follow its port", iface))
			}
		})
	}
	f := &Fault{what: h.name + " " + iface + " without carrier", undo: func() error { return set(true) }}
	if err := set(false); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", f.what, err), f.Undo())
	}
	return f, nil
}

// Blackhole drops all frames on an interface's port but keeps the carrier, like a switch that has
// lost its configuration.
func (h *Host) Blackhole(ctx context.Context, iface string) (*Fault, error) {
	name, err := h.Port(iface)
	if err != nil {
		return nil, err
	}
	set := func(ctx context.Context, state, word string) error {
		sw := h.lab.sw
		if _, err := sw.Run(ctx, "bridge", "link", "set", "dev", name, "state", state); err != nil {
			return err
		}
		res, err := sw.Run(ctx, "bridge", "link", "show", "dev", name)
		if err == nil && !strings.Contains(res.Stdout, "state "+word) {
			err = fmt.Errorf("port %s is not %s: %s", name, word, strings.TrimSpace(res.Stdout))
		}
		return err
	}
	if err := set(ctx, "0", "disabled"); err != nil {
		return nil, err
	}
	return &Fault{what: h.name + " " + iface + " blackholed", undo: func() error {
		ctx, cancel := context.WithTimeout(context.Background(), undoTimeout)
		defer cancel()
		return set(ctx, "3", "forwarding")
	}}, nil
}

// DeleteAddress removes an address from an interface, as an operator might. Undo restores it.
func (h *Host) DeleteAddress(dev string, prefix netip.Prefix) (*Fault, error) {
	change := func(op func(*netlink.Handle, netlink.Link, *netlink.Addr) error) error {
		return h.use(func(nl *netlink.Handle) {
			script.Check(op(nl, script.Must(nl.LinkByName(dev)), &netlink.Addr{IPNet: ipNet(prefix)}))
		})
	}
	if err := change((*netlink.Handle).AddrDel); err != nil {
		return nil, fmt.Errorf("host %s: deleting %s from %s: %w", h.name, prefix, dev, err)
	}
	return &Fault{
		what: fmt.Sprintf("%s deleted from %s %s", prefix, h.name, dev),
		undo: func() error { return change((*netlink.Handle).AddrReplace) },
	}, nil
}

func (h *Host) ifaceIndex(iface string) (int, error) {
	for i, f := range h.opts.Interfaces {
		if f.Name == iface {
			return i, nil
		}
	}
	return 0, fmt.Errorf("host %s has no interface %q", h.name, iface)
}
