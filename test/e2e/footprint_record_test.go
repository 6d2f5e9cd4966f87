package e2e

import (
	endian "encoding/binary"
	"fmt"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/link"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab"
)

// trace is something that a daemon does to its host, such as {"port", "udp 7946"}.
type trace struct{ kind, item string }

// rate is in packets per second, sent by the busiest node.
type rate struct {
	rest float64 // the average at rest
	peak float64 // the most in any second from startup to stop
}

func (r rate) String() string { return fmt.Sprintf("%.1f / %.0f", r.rest, r.peak) }

// footprint is what the daemons of one scenario did.
type footprint struct {
	traces  map[trace]bool
	packets map[string]rate // by packetType
}

// hostProbes are shell commands that print one item per line, by kind.
var hostProbes = map[string]string{
	"port":      `ss -Hlntu | awk '{ sub(/^10[.0-9]*/, "ADDRESS", $5); print $1, $5 }'`,
	"socket":    `ss -Hanw | awk '{ sub(/.*:/, "", $4); print "raw", $4 }'; awk 'NR > 1 { print "packet 0x" $4 }' /proc/net/packet`,
	"sysctl":    `cd /proc/sys/net && grep -rs '' ipv4 ipv6 core netfilter | grep -v _count: | tr : = | tr / .`,
	"nftables":  `nft list tables | cut -d ' ' -f 2-`,
	"interface": `ip -o link | awk -F '[:@] *' '{ print $2 }'`,
	"route":     `ip rule; ip route show table all | grep -v '^local\|^broadcast'`,
	"file":      `find /run /tmp /var/tmp /dev/shm /etc /var/lib -path /run/.lab -prune -o -newer /run/footprint ! -type d -print 2>/dev/null`,
	"process": `for p in $(pgrep ^keep); do
		grep -q '^VmLck:[[:space:]]*[1-9]' /proc/$p/status && echo locked memory
		ps -L -o cls=,rtprio=,ni= -p $p | awk '$1 != "TS" { print "SCHED_" $1, $2 } $1 == "TS" && $3 != 0 { print "nice", $3 }'
		adj=$(cat /proc/$p/oom_score_adj); [ $adj = $(cat /proc/self/oom_score_adj) ] || echo oom_score_adj $adj
	done`,
}

// transient matches what exists for a moment only, so that a snapshot finds it by chance: the
// boost of a takeover, and files that are about to be renamed.
var transient = regexp.MustCompile(`^SCHED_FF 1$|/\.[^/]*$`)

// snapshot records the state of a host.
func (w *world) snapshot(h *lab.Host) map[trace]bool {
	w.t.Helper()
	var script strings.Builder
	for kind, probe := range hostProbes {
		fmt.Fprintf(&script, "(%s) | sed 's/^/%s /'\n", probe, kind)
	}
	r := w.run(h, "sh", "-c", script.String())
	if r.Stderr != "" {
		w.t.Fatalf("recording the state of %s: %s", h.Name(), r.Stderr)
	}
	traces := map[trace]bool{}
	for line := range strings.Lines(r.Stdout) {
		if kind, item, _ := strings.Cut(strings.TrimSpace(line), " "); !transient.MatchString(item) {
			traces[trace{kind, item}] = true
		}
	}
	for _, dev := range w.interfacesWithBPF(h) {
		traces[trace{"BPF", dev}] = true
	}
	return traces
}

// interfacesWithBPF lists the interfaces that have a program at tcx, tc or XDP.
func (w *world) interfacesWithBPF(h *lab.Host) (names []string) {
	w.t.Helper()
	path, err := h.NetNS()
	if err != nil {
		w.t.Fatal(err)
	}
	done := make(chan error)
	go func() {
		runtime.LockOSThread() // never unlocked, so the thread ends in the host's namespace
		ns, err := netns.GetFromPath(path)
		if err == nil {
			defer ns.Close()
			err = netns.Set(ns)
		}
		var links []netlink.Link
		if err == nil {
			links, err = netlink.LinkList()
		}
		for _, l := range links {
			if hasBPF(l) {
				names = append(names, l.Attrs().Name)
			}
		}
		done <- err
	}()
	if err := <-done; err != nil {
		w.t.Fatal(err)
	}
	return names
}

func hasBPF(l netlink.Link) bool {
	for side, parent := range map[ebpf.AttachType]uint32{ebpf.AttachTCXIngress: netlink.HANDLE_MIN_INGRESS, ebpf.AttachTCXEgress: netlink.HANDLE_MIN_EGRESS} {
		tcx, err := link.QueryPrograms(link.QueryOptions{Target: l.Attrs().Index, Attach: side}) // fails before Linux 6.6
		filters, _ := netlink.FilterList(l, parent)                                              // fails without a qdisc
		if err == nil && len(tcx.Programs) > 0 || len(filters) > 0 {
			return true
		}
	}
	return l.Attrs().Xdp != nil && l.Attrs().Xdp.Attached
}

// packetType names a frame as the manual does.
func packetType(frame []byte) string {
	if arp, ok := lab.DecodeARP(frame); ok {
		if arp.Gratuitous() {
			return "gratuitous ARP"
		}
		return "other ARP"
	}
	const ethernet = 14
	ip := frame[ethernet:]
	var protocol byte
	var payload []byte
	switch etherType := endian.BigEndian.Uint16(frame[12:]); etherType {
	case unix.ETH_P_IP:
		protocol, payload = ip[9], ip[4*(ip[0]&0xf):]
	case unix.ETH_P_IPV6:
		protocol, payload = ip[6], ip[40:]
	default:
		return fmt.Sprintf("EtherType %#04x", etherType)
	}
	names := map[byte]string{
		lab.ProtoVRRP: "VRRP", unix.IPPROTO_TCP: "TCP", unix.IPPROTO_UDP: "UDP", unix.IPPROTO_ICMP: "ICMP", unix.IPPROTO_ICMPV6: "ND",
		unix.IPPROTO_IGMP: "IGMP, MLD", unix.IPPROTO_HOPOPTS: "IGMP, MLD",
	}
	name, known := names[protocol]
	switch {
	case !known:
		return fmt.Sprintf("IP protocol %d", protocol)
	case name == "TCP" || name == "UDP":
		return fmt.Sprintf("%s %d", name, min(endian.BigEndian.Uint16(payload), endian.BigEndian.Uint16(payload[2:])))
	}
	return name
}

// rates evaluates a capture. The nodes were at rest between the two instants.
func rates(packets []lab.Packet, from, to time.Time) map[string]rate {
	type flow struct{ host, kind string }
	sent := map[flow][]time.Time{}
	for _, p := range packets {
		f := flow{p.Host, packetType(p.Raw)}
		sent[f] = append(sent[f], p.Time)
	}
	out := map[string]rate{}
	for f, times := range sent {
		slices.SortFunc(times, time.Time.Compare)
		between := func(from, to time.Time) float64 {
			i, _ := slices.BinarySearchFunc(times, from, time.Time.Compare)
			j, _ := slices.BinarySearchFunc(times, to, time.Time.Compare)
			return float64(j - i)
		}
		r := out[f.kind]
		r.rest = max(r.rest, between(from, to)/to.Sub(from).Seconds())
		for _, at := range times {
			r.peak = max(r.peak, between(at, at.Add(time.Second)))
		}
		out[f.kind] = r
	}
	return out
}
