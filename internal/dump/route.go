package dump

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// protocolKeepalived is RTPROT_KEEPALIVED, which marks tracked routes and rules.
const protocolKeepalived = 18

// route writes one route as keepalived does, with numbers for the names of tables and scopes.
func (d *dumper) route(r *config.Route) string {
	var b strings.Builder
	b.WriteString(phrase.Either(slices.Contains(r.Raw, "add") || r.Type != "", "add", phrase.Either(r.Append, "append", "prepend")))
	b.WriteString(phrase.Either(r.Type != "" && r.Type != "unicast", " "+string(r.Type), ""))
	b.WriteString(" " + phrase.Either(r.Default, phrase.Either(r.Family == config.IPv6, "::/0", "0.0.0.0/0"), prefix(r.Dst)))
	word(&b, " from ", phrase.Either(r.From.IsValid(), prefix(r.From), ""))
	word(&b, " src ", addr(r.Src))
	word(&b, " tos ", r.TOS)
	word(&b, " encap ", strings.Join(r.Encap, " "))
	word(&b, " via "+inet(r.Via.Is6())+" ", addr(r.Via))
	word(&b, " dev ", r.Dev)
	word(&b, " table ", r.Table)
	b.WriteString(protocol(" proto ", r.Protocol, slices.Contains(r.Raw, "no_track")))
	word(&b, " scope ", r.Scope)
	word(&b, " metric ", given(r.Metric))
	b.WriteString(phrase.Either(r.OnLink && r.Family == config.IPv4, " onlink", ""))
	b.WriteString(realms(r.Realms))
	word(&b, " expires ", phrase.Either(r.Expires != nil, given(r.Expires)+"sec", ""))
	d.metrics(&b, r)
	for n := range r.NextHops {
		nextHop(&b, &r.NextHops[n], Weighted(r, n))
	}
	// Without an interface of its own a route cannot be tracked.
	b.WriteString(phrase.Either(r.NoTrack || r.Dev == "", " no_track", ""))
	word(&b, " track_group ", r.TrackGroup)
	return b.String()
}

// protocol formats the protocol of a route or rule. With no_track it has none unless one is given,
// but one that cannot be tracked still has keepalived's.
func protocol(label, given string, asked bool) string {
	switch {
	case given != "":
		return label + given
	case asked:
		return ""
	}
	return label + strconv.Itoa(protocolKeepalived)
}

// addr and given format a value, and return "" if it is unset.
func addr(a netip.Addr) string { return phrase.Either(a.IsValid(), a.String(), "") }

func given[T any](p *T) string {
	if p == nil {
		return ""
	}
	return fmt.Sprint(*p)
}

func inet(six bool) string { return phrase.Either(six, "inet6", "inet") }

func word(b *strings.Builder, label, value string) {
	if value != "" {
		b.WriteString(label + value)
	}
}

// number converts a number in any C notation to the given base.
func number(s string, base int) string {
	if n, err := strconv.ParseUint(s, 0, 32); err == nil {
		return strconv.FormatUint(n, base)
	}
	return s
}

func realms(s string) string {
	switch {
	case s == "":
		return ""
	case strings.Contains(s, "/"):
		return " realms " + s
	}
	return " realm " + number(s, 10)
}

// metrics writes the metrics in keepalived's order, with its placing of "lock".
func (d *dumper) metrics(b *strings.Builder, r *config.Route) {
	lock := func(name, text string) string { return phrase.Either(slices.Contains(r.Locked, name), text, "") }
	if v, ok := r.Metrics["congctl"]; ok {
		b.WriteString(" congctl " + v + lock("congctl", "lock "))
	}
	for _, t := range []struct {
		name        string
		unit, least float64
	}{{"rtt", 8, 200}, {"rttvar", 4, 200}, {"rto_min", 1, 0}} {
		if v, ok := r.Metrics[t.name]; ok {
			b.WriteString(" " + t.name + lock(t.name, " lock") + " " + milliseconds(v, t.unit, t.least))
		}
	}
	if strings.EqualFold(r.Metrics["features"], "ecn") {
		b.WriteString(" features ecn")
	}
	for _, name := range []string{"mtu", "window", "ssthresh", "cwnd", "advmss", "reordering", "hoplimit", "initcwnd", "initrwnd", "quickack"} {
		if v, ok := r.Metrics[name]; ok {
			b.WriteString(" " + name + " " + lock(name, "lock ") + number(v, 10))
		}
	}
	word(b, " pref ", r.Pref)
	if v, ok := r.Metrics["fastopen_no_cookie"]; ok {
		b.WriteString(" fastopen_no_cookie " + number(v, 10))
	}
	if v, ok := r.Metrics["ttl-propagate"]; ok {
		b.WriteString(" ttl-propagate " + phrase.Either(v == "enabled", "enabled", "disabled"))
	}
}

// milliseconds formats a time as iproute2 reads it. A bare number is in the kernel's unit, of which
// unit make a millisecond. The result is clamped between least and two minutes.
func milliseconds(s string, unit, least float64) string {
	scale := 1 / unit
	switch {
	case strings.HasSuffix(s, "ms"):
		s, scale = strings.TrimSuffix(s, "ms"), 1
	case strings.HasSuffix(s, "s"):
		s, scale = strings.TrimSuffix(s, "s"), 1000
	}
	v, err := strconv.ParseFloat(s, 64)
	if err != nil {
		return s
	}
	if v = min(max(v*scale, least), 120_000); v >= 1000 {
		return general(v/1000) + "s"
	}
	return general(v) + "ms"
}

// Weighted says whether a weight was given for the nth nexthop of a route.
func Weighted(r *config.Route, n int) bool {
	for _, w := range r.Raw {
		switch {
		case w == "nexthop":
			n--
		case w == "weight" && n == -1:
			return true
		}
	}
	return false
}

func nextHop(b *strings.Builder, n *config.NextHop, weighted bool) {
	b.WriteString(" nexthop")
	word(b, " via "+inet(n.Via.Is6())+" ", addr(n.Via))
	word(b, " dev ", n.Dev)
	word(b, " weight ", phrase.Either(weighted, fmt.Sprint(n.Weight), ""))
	b.WriteString(phrase.Either(n.OnLink, " onlink", ""))
	b.WriteString(realms(n.Realms))
	word(b, " encap ", strings.Join(n.Encap, " "))
}

// rule writes one routing rule as keepalived does.
func (d *dumper) rule(r *config.Rule) string {
	var b strings.Builder
	if !r.From.IsValid() && !r.To.IsValid() && r.Family == config.IPv6 {
		b.WriteString("inet6 ")
	}
	b.WriteString(phrase.Either(r.Not, "not ", ""))
	b.WriteString("from " + cmp.Or(selected(r, "from", r.From), "all"))
	word(&b, " to ", selected(r, "to", r.To))
	word(&b, " priority ", given(r.Priority))
	b.WriteString(" tos 0x" + number(cmp.Or(r.TOS, "0"), 16))
	if r.FwMark != "" {
		mark, mask, masked := strings.Cut(r.FwMark, "/")
		b.WriteString(" fwmark 0x" + number(mark, 16))
		if masked && number(mask, 16) != "ffffffff" {
			b.WriteString("/0x" + number(mask, 16))
		}
	}
	word(&b, " iif ", r.IIF)
	word(&b, " oif ", r.OIF)
	word(&b, " suppress_prefixlen ", given(r.SuppressPrefixLen))
	word(&b, " suppress_ifgroup ", r.SuppressIfGroup)
	word(&b, " tunnel-id ", r.TunnelID)
	word(&b, " uidrange ", r.UIDRange)
	b.WriteString(phrase.Either(r.L3MDev, " l3mdev", ""))
	b.WriteString(protocol(" protocol ", r.Protocol, r.NoTrack))
	word(&b, " ipproto ", r.IPProto)
	word(&b, " sport ", ports(r.SPort))
	word(&b, " dport ", ports(r.DPort))
	if r.Realms != "" {
		b.WriteString(" realms " + phrase.Either(strings.Contains(r.Realms, "/"), "", "0/") + r.Realms)
	}
	switch r.Action {
	case "":
		b.WriteString(" lookup " + cmp.Or(r.Table, "0"))
	case "goto":
		fmt.Fprintf(&b, " goto %d", r.Goto)
	case "nop":
		b.WriteString(" nop")
	default:
		b.WriteString(" type " + r.Action)
	}
	b.WriteString(phrase.Either(r.NoTrack, " no_track", ""))
	word(&b, " track_group ", r.TrackGroup)
	return b.String()
}

// selected formats a rule's address selector. keepalived treats "all" as a prefix too, and an
// absent selector is empty.
func selected(r *config.Rule, by string, p netip.Prefix) string {
	switch {
	case p.IsValid():
		return prefix(p)
	case slices.Contains(r.Raw, by):
		return "0.0.0.0/0"
	}
	return ""
}

func ports(s string) string {
	if s == "" || strings.Contains(s, "-") {
		return s
	}
	return s + "-" + s
}
