// Package preflight checks whether the network lets nodes form a cluster. Each node sends test
// packets with VRRP's IP protocol to all others, and reports which ones it received.
//
//	sender: sendto ──▶ output filter ──▶ LAN ──▶ packet socket ──▶ frame and input filters ──▶ raw socket
//	        EPERM                                sees it before                                sees it after
//
// This shows on which side a packet was lost. Test packets have version 0, so no VRRP router
// mistakes them for adverts.
package preflight

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// Report is the result of one node's tests. Nodes exchange it as JSON.
type Report struct {
	Node  string    `json:"node"`
	Clock time.Time `json:"clock"`
	Sent  []Sent    `json:"sent"`  // the test packets of each interface, with any errors
	Heard []Heard   `json:"heard"` // the test packets received from other nodes
	// Rules are the node's packet filter rules that may block traffic, by direction and traffic,
	// such as "input vrrp".
	Rules map[string]string `json:"rules,omitempty"`
	// Reached has the results of the other protocols, for each other node.
	Reached []Reached `json:"reached"`
	// settings that would make a floating address unreachable on this node
	Silences []string `json:"silences,omitempty"`
	NoARP    bool     `json:"no_arp,omitempty"`   // no instance probes the LAN, so ARP was not tested
	Lacks    []string `json:"lacks,omitempty"`    // missing kernel features, with their consequences
	Agents   []string `json:"agents,omitempty"`   // cloud agents on the node that add or remove addresses
	Director bool     `json:"director,omitempty"` // the node has virtual servers
}

// Sent is one kind of test packet that a node sent from one interface.
type Sent struct {
	Interface string   `json:"interface"`
	Source    string   `json:"source"`
	MTU       int      `json:"mtu"`
	Kind      Kind     `json:"kind"`
	Peers     []string `json:"peers,omitempty"` // the addresses that should receive it; null means all
	Error     string   `json:"error,omitempty"`
	Unused    bool     `json:"unused,omitempty"` // the configuration does not need such packets to pass
}

// Kind is the kind of a test packet. From and FromMAC create further kinds.
type Kind string

// The basic kinds: to 224.0.0.18 or ff02::12, to a node's own address, and the same with the full
// MTU.
const (
	Multicast Kind = "multicast"
	Unicast   Kind = "unicast"
	Large     Kind = "large"

	Multicast6 Kind = "IPv6-multicast"
	Unicast6   Kind = "IPv6-unicast"
	Large6     Kind = "IPv6-large"
)

// Heard is a test packet from another node. Filtered means that it reached the interface, but this
// host's input filter dropped it.
type Heard struct {
	From string `json:"from"`
	// the address of the sender's interface
	Source    string `json:"source,omitempty"`
	Kind      Kind   `json:"kind"`
	Interface string `json:"interface"`
	Filtered  bool   `json:"filtered,omitempty"`
	// the kinds that the sender had received when it sent its last packet
	Echo []Kind `json:"echo,omitempty"`
	// how far the sender's clock is ahead, in nanoseconds
	Ahead time.Duration `json:"ahead,omitempty"`
}

// Reached has one node's errors in reaching another by protocols other than VRRP. An empty field
// means success.
type Reached struct {
	Node   string   `json:"node"`
	TCP    string   `json:"tcp,omitempty"`
	ARP    string   `json:"arp,omitempty"`
	Wire   []string `json:"wire,omitempty"`   // the local addresses at which the peer link is silent
	Gossip string   `json:"gossip,omitempty"` // why there is no reply by UDP
	Raft   string   `json:"raft,omitempty"`   // why the two nodes do not share a Raft log
}

// Finding is a problem that will keep the cluster from working. What names the kind of traffic.
type Finding struct {
	From string `json:"from"`
	To   string `json:"to"`
	What string `json:"what"`
	Text string `json:"text"`
}

// Verdict is the result of a preflight check across all nodes.
type Verdict struct {
	Reports  []Report          `json:"reports"`
	Silent   map[string]string `json:"silent,omitempty"` // the nodes that sent no report, and why
	Findings []Finding         `json:"findings"`
	Notes    []string          `json:"notes,omitempty"` // observations that need no action
	Pairs    int               `json:"pairs"`           // the number of directions tested
}

// gone describes a node that sends no report and that no other node can reach.
const gone = "no other node reaches it by TCP, UDP or ARP, so it is off or disconnected"

// isGone reports whether other nodes have tried to reach a node and all have failed.
func isGone(reports []Report, node string) bool {
	tried := false
	for _, r := range reports {
		for _, x := range r.Reached {
			if x.Node != node {
				continue
			}
			tried = true
			if x.TCP == "" || x.ARP == "" || x.Gossip == "" {
				return false
			}
		}
	}
	return tried
}

// largeSkew is a difference of clocks that makes logs hard to compare and certificates invalid.
const largeSkew = time.Second

// Judge compares what was sent with what was heard, in both directions.
func Judge(reports []Report, silent map[string]string, now time.Time) Verdict {
	v := Verdict{Reports: reports, Silent: silent, Findings: []Finding{}}
	add := func(from, to, what, format string, args ...any) {
		v.Findings = append(v.Findings, Finding{from, to, what, fmt.Sprintf(format, args...)})
	}
	for node := range silent {
		if isGone(reports, node) {
			silent[node] = gone
		}
	}
	lacks := map[string][]string{}
	for _, r := range reports {
		for _, text := range slices.Concat(r.Lacks, r.Agents) {
			lacks[text] = append(lacks[text], r.Node)
		}
	}
	for _, text := range slices.Sorted(maps.Keys(lacks)) {
		v.Notes = append(v.Notes, strings.Join(lacks[text], ", ")+": "+text)
	}
	for _, from := range reports {
		if d := now.Sub(from.Clock); !from.Clock.IsZero() && d.Abs() > largeSkew {
			add(from.Node, "", "clock", "the clock of %s is off by %s", from.Node, d.Round(time.Second))
		}
		for _, s := range from.Sent {
			if s.Kind.spoofed() || s.Unused {
				continue
			}
			method := cmp.Or(map[Kind]Kind{Large: "full-size unicast", Large6: "full-size IPv6-unicast"}[s.Kind], s.Kind)
			if s.Error == ownFilter {
				add(from.Node, "", "vrrp "+string(s.Kind), "%s cannot send VRRP by %s on %s, because %s%s", from.Node, method, s.Interface, s.Error, from.rule("output vrrp"))
			} else if s.Error != "" {
				add(from.Node, "", "vrrp "+string(s.Kind), "%s cannot send VRRP by %s on %s: %s", from.Node, method, s.Interface, s.Error)
			}
		}
		for _, to := range reports {
			if from.Node == to.Node {
				continue
			}
			v.Pairs++
			v.checkVRRP(&from, &to, add)
		}
		v.checkVIPSources(&from, add)
		v.checkMACSources(&from, add)
		for _, text := range from.Silences {
			add(from.Node, "", "address", "%s: %s", from.Node, text)
		}
		for _, r := range from.Reached {
			if v.Silent[r.Node] == gone {
				continue
			}
			var other Report
			if at := slices.IndexFunc(reports, func(x Report) bool { return x.Node == r.Node }); at >= 0 {
				other = reports[at]
			}
			for _, x := range []struct{ what, problem string }{{"tcp", r.TCP}, {"arp", r.ARP}, {"gossip", r.Gossip}, {"raft", r.Raft}} {
				what := "mesh"
				if x.what == "arp" {
					what = "arp"
				}
				if x.problem != "" {
					add(from.Node, r.Node, x.what, "%s -> %s, %s: %s%s", from.Node, r.Node, x.what, x.problem, blockingRule(&from, &other, what))
				}
			}
			for _, local := range r.Wire {
				add(r.Node, from.Node, "peer link", "%s -> %s, peer link: nothing arrives at %s (UDP, the cluster port plus one)%s", r.Node, from.Node, local, blockingRule(&other, &from, "peer link"))
			}
		}
	}
	if v.hasNoVRRP() {
		v.Notes = append(v.Notes, noVRRPNote)
	}
	return v
}

// DropLosses removes the findings about one kind of test packet between a node and the others, when their
// cause is known.
func (v *Verdict) DropLosses(kind Kind, node string) {
	v.Findings = slices.DeleteFunc(v.Findings, func(f Finding) bool {
		isBetweenNodes := f.To != "" && f.What == "vrrp "+string(kind)
		return isBetweenNodes && (f.From == node || f.To == node)
	})
	v.Notes = slices.DeleteFunc(v.Notes, func(note string) bool { return note == noVRRPNote })
}

// rule names the node's rule that blocks some traffic, if one is known.
func (r *Report) rule(what string) string {
	if r.Rules[what] == "" {
		return ""
	}
	return ". The likely cause is " + r.Rules[what]
}

// blockingRule names such a rule on the receiver, or else on the sender. Most firewalls filter only their
// input, and the sender's candidate may be in a chain that these packets never reach.
func blockingRule(from, to *Report, what string) string {
	if to.Rules["input "+what] != "" {
		return ". " + to.Node + " has the rule " + to.Rules["input "+what]
	}
	if from.Rules["output "+what] != "" {
		return ". " + from.Node + " has the rule " + from.Rules["output "+what]
	}
	return ""
}

// expected reports whether a node should receive the packet, because it has an address on that LAN.
func (s *Sent) expected(to *Report) bool {
	return s.Peers == nil || slices.ContainsFunc(to.Sent, func(x Sent) bool { return slices.Contains(s.Peers, x.Source) })
}

// spoofed reports whether the packet has another source than the port's own addresses. Such packets
// are judged separately.
func (k Kind) spoofed() bool {
	_, vip := k.vip()
	_, mac := k.mac()
	return vip || mac
}

// smaller maps the kinds of large packets to their small counterparts.
var smaller = map[Kind]Kind{Large: Unicast, Large6: Unicast6}

func (v *Verdict) checkVRRP(from, to *Report, add func(from, to, what, format string, args ...any)) {
	for _, s := range from.Sent {
		if s.Kind.spoofed() || s.Error != "" {
			continue
		}
		at, small := to.heard(from, &s, s.Kind), smaller[s.Kind]
		what := "vrrp " + string(s.Kind)
		switch {
		case at < 0 && small != "" && to.heard(from, &s, small) >= 0:
			cause := fmt.Sprintf("The MTU of %s on %s exceeds the path MTU", s.Interface, from.Node)
			dev := to.Heard[to.heard(from, &s, small)].Interface
			if n := slices.IndexFunc(to.Sent, func(x Sent) bool { return x.Interface == dev && x.MTU > 0 && x.MTU < s.MTU }); n >= 0 {
				cause = fmt.Sprintf("The MTU of %s on %s is only %d. Use the same MTU on all nodes of a LAN", dev, to.Node, to.Sent[n].MTU)
			}
			add(from.Node, to.Node, "mtu", "%s -> %s: small packets pass, but those of %d bytes do not. %s", from.Node, to.Node, s.MTU, cause)
		case s.Unused:
		case at < 0 && small == "" && s.expected(to) && to.hearsOnlyUnicast(from, &s):
			add(from.Node, to.Node, what, "%s", noMulticastText)
		case at < 0 && small == "" && s.expected(to):
			add(from.Node, to.Node, what, "%s -> %s, VRRP by %s: sent on %s but never arrived. Check switches, security groups and IGMP "+
				"snooping between them for IP protocol 112%s", from.Node, to.Node, s.Kind, s.Interface, blockingRule(from, to, "vrrp frames"))
		case at >= 0 && to.Heard[at].Filtered && small == "":
			add(from.Node, to.Node, what, "%s -> %s, VRRP by %s: arrives on %s, but the input filter of %s drops it. Accept IP protocol 112 there%s", from.Node, to.Node, s.Kind, to.Heard[at].Interface, to.Node, to.rule("input vrrp"))
		}
	}
}

// noMulticastText is the same for all directions, so that it is printed once.
const noMulticastText = "VRRP by multicast does not arrive, although unicast does. Between subnets and in clouds, " +
	"add `advert_transport udp` to each instance. On one LAN, check IGMP snooping on the switches"

// noVRRPNote follows the findings if VRRP passes in no form.
const noVRRPNote = "if this network cannot carry IP protocol 112, add `advert_transport udp` to each instance"

// hearsOnlyUnicast reports whether the network, and not a known rule, loses the multicast of s but
// passes the unicast of the same interface.
func (r *Report) hearsOnlyUnicast(from *Report, s *Sent) bool {
	f := familyOf(s.Source)
	return s.Kind == f.multicast && r.heard(from, s, f.unicast) >= 0 && blockingRule(from, r, "vrrp frames") == ""
}

// hasNoVRRP reports whether the configuration needs VRRP packets, and none has arrived anywhere.
func (v *Verdict) hasNoVRRP() bool {
	isNeeded := slices.ContainsFunc(v.Reports, Report.needsVRRP)
	return v.Pairs > 0 && isNeeded && !slices.ContainsFunc(v.Reports, func(r Report) bool { return len(r.Heard) > 0 })
}

func (r Report) needsVRRP() bool {
	return slices.ContainsFunc(r.Sent, func(s Sent) bool { return !s.Unused })
}

// Write prints the findings and notes, or one line if all checks passed.
func (v *Verdict) Write(w io.Writer) {
	for node, reason := range v.Silent {
		fmt.Fprintf(w, "! %s sent no report: %s\n", node, reason)
	}
	var lost []string // the directions without multicast
	for _, f := range v.Findings {
		if f.Text == noMulticastText {
			lost = append(lost, f.From+" -> "+f.To)
		} else {
			fmt.Fprintf(w, "! %s\n", f.Text)
		}
	}
	if len(lost) > 0 {
		const maxListed = 6
		fmt.Fprintf(w, "! %s: %s\n", phrase.FirstOf(slices.Compact(lost), maxListed), noMulticastText)
	}
	for _, n := range v.Notes {
		fmt.Fprintf(w, "note: %s\n", n)
	}
	if len(v.Findings)+len(v.Silent) == 0 {
		lan := ""
		if slices.ContainsFunc(v.Reports, Report.needsVRRP) {
			lan = "VRRP, "
		}
		if slices.ContainsFunc(v.Reports, func(r Report) bool { return !r.NoARP }) {
			lan += "ARP, "
		}
		fmt.Fprintf(w, "All checks passed for %d nodes, %d directions: %sgossip, Raft, streams, the peer link and the clocks\n", len(v.Reports), v.Pairs, lan)
	}
}
