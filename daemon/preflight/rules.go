package preflight

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// rule is a filter rule, or a chain's policy, that drops packets.
type rule struct {
	place   string // "table inet f, chain i"
	family  string // of its table: ip, inet, arp, bridge, netdev
	hook    string // input or output; empty: a chain that others jump to
	text    string // without its counter
	packets uint64
	counted bool
	policy  bool
}

// traffic is what may be dropped: VRRP, ARP, or a port of the mesh.
type traffic struct {
	hook string
	port int // 0: VRRP
	arp  bool
	// frames restricts the search to filters below IP, whose drops are not visible anywhere else on
	// the host.
	frames bool
}

// hooks maps a chain's hook to the direction of the host's own traffic. Forwarding hooks do not
// concern it.
var hooks = map[string]string{
	"input": "input", "ingress": "input", "prerouting": "input", "output": "output", "egress": "output", "postrouting": "output",
	"INPUT": "input", "PREROUTING": "input", "OUTPUT": "output", "POSTROUTING": "output",
}

// concerns says whether a table of that family sees some traffic.
func (t traffic) concerns(family string) bool {
	frames := family == "bridge" || family == "netdev"
	return frames || t.arp && family == "arp" || !t.arp && !t.frames && family != "arp"
}

// Rules are the packet filters of this host, before and after a run.
type Rules struct{ before, now []rule }

// ReadRules reads the host's packet filters before a run. Filters that cannot be read are ignored.
func ReadRules(ctx context.Context) *Rules { return &Rules{before: readRules(ctx)} }

// Again reads the filters after the run, to find the counters that rose.
func (r *Rules) Again(ctx context.Context) { r.now = readRules(ctx) }

func readRules(ctx context.Context) []rule {
	// The run may have used up its time.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*time.Second)
	defer cancel()
	text, _ := exec.CommandContext(ctx, "nft", "-nn", "list", "ruleset").Output()
	out := parseNFT(string(text))
	for _, x := range []struct{ program, family string }{
		{"iptables-legacy-save", "iptables"}, {"ip6tables-legacy-save", "iptables"}, {"arptables-legacy-save", "arp"}, {"ebtables-legacy-save", "bridge"},
	} {
		text, _ := exec.CommandContext(ctx, x.program, "-c").Output()
		out = append(out, parseIPTables(string(text), x.family)...)
	}
	return out
}

// lazily defers compiling a pattern, so that the daemon does not pay for it at startup.
func lazily(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	verdictWord = lazily(`(^|[\s:,{])(drop|reject)($|[\s;,}])`) // not within a name, such as that of the chain ufw-reject-output
	counterText = lazily(` ?counter packets (\d+) bytes \d+`)
	hookText    = lazily(`\bhook (\w+) `)
	savedRule   = lazily(`^(?:\[(\d+):\d+\] )?(-A (\S+) .*-j (?:DROP|REJECT).*)$`)
	savedPolicy = lazily(`^:(\S+) DROP \[(\d+):`)
	vrrpWord    = lazily(`(?i)(protocol|l4proto|nexthdr|-p) (\{[^}]*)?(vrrp|112)\b`)
	otherWord   = lazily(`(?i)\b(tcp|udp|icmp|icmpv6|arp|protocol|l4proto|nexthdr|dport)\b|-p `)
	// another protocol than TCP or UDP, unless portedWord matches too
	protocolWord = lazily(`(?i)\b(icmp|icmpv6|arp|protocol|l4proto|nexthdr)\b|-p `)
	portedWord   = lazily(`(?i)\b(tcp|udp)\b`)
	// the tables of keepmesh and keepalived themselves (nftables_name)
	ownTable  = lazily(` (keepmesh\S*|keepalived\S*)$`)
	arpWord   = lazily(`(?i)\barp\b`)
	layerWord = lazily(`(?i)\b(ip6?|tcp|udp|icmp|icmpv6|vrrp|vlan)\b`)
	// a rule's addresses, with any negation
	addressText = lazily(`(! ?|!= ?)?(\{[^}]*\.[^}]*\}|\d+\.\d+\.\d+\.\d+(?:/\d+)?)`)
	portWords   = lazily(`(?:dport|--dports?) (\{[^}]*\}|\S+)`)
	portRange   = lazily(`(\d+)(?:[-:](\d+))?`)
)

// parseNFT reads what `nft list ruleset` prints.
func parseNFT(text string) []rule {
	var out []rule
	var table, family, chain, hook string
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		f := strings.Fields(line)
		switch {
		case len(f) > 2 && f[0] == "table":
			table, _, _ = strings.Cut(line, " {")
			family = f[1]
		case len(f) > 1 && f[0] == "chain":
			chain, hook = f[1], ""
		case len(f) > 1 && f[0] == "type":
			if m := hookText().FindStringSubmatch(line); m != nil {
				if hook = hooks[m[1]]; hook == "" {
					hook = m[1]
				}
			}
			if strings.Contains(line, "policy drop") {
				out = append(out, rule{place: table + ", chain " + chain, family: family, hook: hook, text: "policy drop", policy: true})
			}
		case verdictWord().MatchString(line) && !ownTable().MatchString(table):
			r := rule{place: table + ", chain " + chain, family: family, hook: hook, text: counterText().ReplaceAllString(line, "")}
			if m := counterText().FindStringSubmatch(line); m != nil {
				r.packets, _ = strconv.ParseUint(m[1], 10, 64)
				r.counted = true
			}
			out = append(out, r)
		}
	}
	return out
}

// parseIPTables reads what `iptables-save -c` prints, and those of ARP and bridges.
func parseIPTables(text, family string) []rule {
	program := cmp.Or(map[string]string{"arp": "arptables", "bridge": "ebtables"}[family], "iptables")
	var out []rule
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		if m := savedRule().FindStringSubmatch(line); m != nil {
			n, _ := strconv.ParseUint(m[1], 10, 64)
			out = append(out, rule{place: program, family: family, hook: hooks[m[3]], text: m[2], packets: n, counted: m[1] != ""})
		}
		if m := savedPolicy().FindStringSubmatch(line); m != nil && hooks[m[1]] != "" {
			n, _ := strconv.ParseUint(m[2], 10, 64)
			out = append(out, rule{place: program + ", chain " + m[1], family: family, hook: hooks[m[1]], text: "policy DROP", packets: n, counted: true, policy: true})
		}
	}
	return out
}

// named reports whether a rule's text mentions the traffic t, or else some other traffic.
func (r *rule) named(t traffic) (named, other bool) {
	if t.arp {
		if addressText().MatchString(r.text) {
			return false, true // it affects only that address; see silenced
		}
		named = r.family == "arp" || arpWord().MatchString(r.text)
		return named, !named && layerWord().MatchString(r.text)
	}
	if t.port == 0 {
		named = vrrpWord().MatchString(r.text)
		return named, !named && otherWord().MatchString(r.text)
	}
	for _, m := range portWords().FindAllStringSubmatch(r.text, -1) {
		for _, x := range portRange().FindAllStringSubmatch(m[1], -1) {
			from, _ := strconv.Atoi(x[1])
			to, err := strconv.Atoi(x[2])
			if err != nil {
				to = from
			}
			if from <= t.port && t.port <= to {
				return true, false
			}
		}
		other = true
	}
	return false, other || protocolWord().MatchString(r.text) && !portedWord().MatchString(r.text)
}

// blocking names the rule that most likely dropped t, or returns "". It prefers rules whose counter
// rose, and rules over policies.
func (r *Rules) blocking(t traffic) string {
	before := map[string]uint64{}
	for _, x := range r.before {
		before[x.place+x.text] = x.packets
	}
	best, points := "", 0
	for _, x := range r.now {
		if !t.concerns(x.family) {
			continue
		}
		named, other := x.named(t)
		rose := x.counted && x.packets > before[x.place+x.text]
		p := 0
		switch {
		case x.hook != "" && x.hook != t.hook, other, x.counted && !rose:
		case named && rose:
			p = 4
		case named:
			p = 3
		case rose:
			p = 2
		default:
			p = 1 // nothing in it exempts this traffic
		}
		if x.policy {
			p = min(p, 1)
		}
		if p > points || p == points && p == 1 && !x.policy {
			best, points = "`"+x.text+"` ("+x.place+")", p
		}
	}
	return best
}

// Blocks returns the rules on this host that may block each kind of traffic. They are meaningful
// only for traffic that was lost.
func (r *Rules) Blocks(meshPort int) map[string]string {
	out := map[string]string{}
	for what, t := range map[string]traffic{"vrrp": {}, "vrrp frames": {frames: true}, "arp": {arp: true}, "mesh": {port: meshPort}, "peer link": {port: meshPort + 1}} {
		for _, t.hook = range []string{"input", "output"} {
			if text := r.blocking(t); text != "" {
				out[t.hook+" "+what] = text
			}
		}
	}
	return out
}

// InTheWay checks this host's filters and sysctls after a run. drops is for Report.Rules, and
// silences for Report.Silences.
func InTheWay(r *Rules, meshPort int, ports []Port) (drops map[string]string, silences []string) {
	drops = r.Blocks(meshPort)
	for n := range ports {
		reason, more := ports[n].Settings()
		if reason != "" {
			drops["input vrrp"] = reason
		}
		silences = append(append(silences, r.silenced(ports[n].VIPs)...), more...)
	}
	return drops, silences
}

// silenced names the rules that drop ARP for a floating address, as is common on real servers. They
// have no visible effect until the host holds the address.
func (r *Rules) silenced(vips []netip.Addr) []string {
	var out []string
	for _, vip := range vips {
		for _, x := range r.now {
			if x.hook != "" && x.hook != "input" && x.hook != "output" || x.family != "arp" && !arpWord().MatchString(x.text) {
				continue
			}
			for _, m := range addressText().FindAllStringSubmatch(x.text, -1) {
				if among(vip, m[2]) == (m[1] == "") {
					out = append(out, fmt.Sprintf("%s would be unreachable there, because `%s` (%s) drops its ARP", vip, x.text, x.place))
					break
				}
			}
		}
	}
	return out
}

// among reports whether a is one of the addresses, or in one of the networks, that a text lists.
func among(a netip.Addr, text string) bool {
	for word := range strings.FieldsFuncSeq(text, func(r rune) bool { return strings.ContainsRune("{}, ", r) }) {
		if !strings.Contains(word, "/") {
			word += "/32"
		}
		if p, err := netip.ParsePrefix(word); err == nil && p.Contains(a) {
			return true
		}
	}
	return false
}
