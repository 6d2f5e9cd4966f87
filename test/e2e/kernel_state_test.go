package e2e

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/lab"
)

// everything is an instance with every address, route and rule keyword that keepalived 2.2.7
// honours on this kernel.
const everything = `
static_ipaddress {
    10.9.0.60/24 dev eth0 brd + label eth0:static scope global
    fd09::60/64 dev eth0
}
static_routes {
    172.20.0.0/16 via 10.9.0.254 dev eth0 metric 7
    blackhole 172.21.0.0/16
}
static_rules {
    from 10.9.0.60 to 172.20.0.0/16 table 99 priority 99
    from fd09::60 lookup 98 order 98
}
vrrp_instance VI_1 {
    state MASTER
    interface eth0
    virtual_router_id 51
    priority 255
    virtual_ipaddress {
        10.9.0.100/24 brd 10.9.0.255
    }
    virtual_ipaddress_excluded {
        10.9.0.101
        10.9.1.102/24 dev eth1 label eth1:v no_track
        10.9.3.103/24 brd + scope link
        10.9.0.104/24 brd -
        10.9.4.1 peer 10.9.4.2
        10.9.5.1/24 noprefixroute
        10.9.6.1/24 preferred_lft 0
        239.1.1.1/32 autojoin
        fd09::110/64
        fd09::111
        fd09::112/64 -nodad
        fd09::113/64 home
        fd09::114/64 mngtmpaddr
        fd09::115/64 preferred_lft 0
        fd09::116/128 preferred_lft forever
    }
    virtual_routes {
        default via 10.9.0.254
        to 172.16.0.0/12 gw 10.9.0.254 oif eth0
        192.168.2.0/24 dev eth1
        192.168.3.0/24 via 10.9.0.254 dev eth0 src 10.9.0.100 metric 50 table 100
        192.168.4.0/24 via 10.20.0.1 dev eth0 onlink
        blackhole 192.168.5.0/24
        unreachable 192.168.6.0/24 priority 4
        prohibit 192.168.7.0/24 preference 3
        throw 192.168.8.0/24
        192.168.9.0/24 nexthop via 10.9.0.254 weight 2 nexthop via 10.9.1.254 dev eth1 weight 3 onlink realms 4
        192.168.10.0/24 via 10.9.0.254 tos 16
        192.168.10.0/24 via 10.9.0.254 dsfield 8 scope site
        192.168.11.0/24 via 10.9.0.254 mtu lock 1400 advmss lock 1000 rtt lock 300ms rttvar 400ms reordering lock 5 window 4000 cwnd lock 8
        192.168.12.0/24 via 10.9.0.254 ssthresh lock 9 rto_min lock 300ms initcwnd 20 initrwnd 12 features ecn quickack 1 congctl lock reno hoplimit 33
        192.168.13.0/24 via 10.9.0.254 realms 5/6 fastopen_no_cookie 1
        192.168.14.0/24 dev eth0 scope link src 10.9.0.101 protocol 99 no_track
        192.168.15.5 dev eth0 table 1000
        192.168.16.0/24 encap ip id 7 dst 10.9.0.2 src 10.9.0.5 tos 8 ttl 5 dev eth0
        192.168.17.0/24 encap ip6 id 9 dst fd09::2 hoplimit 6 tc 4 flags 4 dev eth0
        192.168.18.0/24 via 10.9.0.254 table blue
        append 192.168.18.0/24 via 10.9.0.253 table blue
        prepend 192.168.18.0/24 via 10.9.0.252 table blue
        fd01::/64 via fd09::254
        fd02::/64 dev eth0 metric 77
        fd03::/64 via fd09::254 pref high
        fd03:1::/64 via fd09::254 pref low
        blackhole fd04::/64
        fd05::/64 nexthop via fd09::254 nexthop via fd09::253
        fd06::/64 via fd09::254 from fd09::/64
        fd07::/64 via fd09::254 expires 3000
        fd08::/64 via fd09::254 ttl-propagate enabled
        inet inet 192.168.20.0/24 dev eth0
        inet6 inet6 fd0a::/64 via fd09::254
        192.168.21.0/24 via 10.9.0.254 or 10.9.0.253
        192.168.22.0/24 via 10.9.0.254 as to 10.1.1.1
        192.168.23.0/24 dev eth1
        add 192.168.23.0/24 dev eth0
    }
    virtual_rules {
        from 10.9.0.98 table 100
        from 10.9.0.99 table 100
        from fd09::99 table 100
        from 10.9.0.0/24 to 10.8.0.0/16 table 100 priority 500
        fwmark 5 table 101 priority 501
        fwmark 8/15 lookup blue preference 502
        iif eth0 table 1000 priority 503
        dev eth0 oif eth1 table 1000 priority 504
        from fd09::110 table 100 priority 505
        from 10.9.0.101 blackhole priority 506
        from 10.9.0.102 unreachable priority 507
        from 10.9.0.103 prohibit priority 508
        from 10.9.0.104 nop priority 509
        not from 10.9.0.105 table 100 priority 510
        to 10.1.1.1 tos 16 table 100 priority 511
        to 10.1.1.2 dsfield 8 table 100 priority 512
        from 10.9.0.106 ipproto tcp sport 1000-2000 dport 80-81 table 100 priority 513
        from 10.9.0.107 uidrange 5-9 table 100 priority 514
        from 10.9.0.108 tunnel-id 77 table 100 priority 515
        from 10.9.0.109 suppress_ifgroup 4 table 100 priority 516
        from 10.9.0.110 suppress_prefixlength 8 table 100 priority 517
        from 10.9.0.111 sup_pl 9 sup_group 5 table 100 priority 518
        from 10.9.0.112 realms 3/4 table 100 priority 519
        from 10.9.0.113 goto 600 priority 520
        inet inet lookup 100 fwmark 11 priority 522
        inet6 inet6 lookup 100 fwmark 12 priority 523
        from 10.9.0.115 l3mdev priority 524
        from 10.9.0.116 table 100 priority 525 no_track
        from 10.9.0.114 table 100 priority 521 protocol 99 no_track
    }
}
`

// kernelState returns what ip(8) shows on a host, without the parts that vary between runs.
func (w *world) kernelState(h *lab.Host) map[string][]string {
	w.t.Helper()
	out := map[string][]string{}
	for _, ask := range []string{"addr show dev eth0", "addr show dev eth1", "-4 route show table all", "-6 route show table all", "-4 rule", "-6 rule"} {
		text := w.run(h, append([]string{"ip", "-d", "-N"}, strings.Fields(ask)...)...).Stdout
		for line := range strings.SplitSeq(text, "\n") {
			line = volatile.ReplaceAllString(strings.TrimSpace(line), "")
			if strings.HasPrefix(ask, "addr") {
				line = addressMark.ReplaceAllString(line, "")
			}
			keep := strings.HasPrefix(ask, "addr") && strings.HasPrefix(line, "inet") || strings.Contains(line, "proto 18") || strings.Contains(line, "proto 99") ||
				strings.HasSuffix(ask, "rule") && line != "" && !usualRule.MatchString(line)
			switch {
			case keep:
				out[ask] = append(out[ask], line)
			case strings.HasPrefix(line, "nexthop") && len(out[ask]) > 0:
				out[ask][len(out[ask])-1] += " " + line
			}
		}
		if strings.Contains(ask, "route") {
			sortEqualTables(out[ask])
		}
	}
	return out
}

// usualRule matches the kernel's default rules.
var usualRule = regexp.MustCompile(`^(0|32766|32767):`)

// volatile matches the volatile parts of ip's output: lifetimes and link-local addresses.
var volatile = regexp.MustCompile(`\b\d+sec|inet6 fe80\S* .*`)

// sortEqualTables sorts routes by destination. It keeps the order of routes to the same
// destination, which determines the one that is used.
func sortEqualTables(lines []string) {
	slices.SortStableFunc(lines, func(a, b string) int { return strings.Compare(destination(a), destination(b)) })
}

func destination(line string) string {
	f := strings.Fields(line)
	return strings.Join(f[:min(2, len(f))], " ")
}

// The same configuration gives exactly the same kernel state under both programs, and none of it is
// left after a stop.
func TestKernelStateOfAllKeywordsMatchesKeepalived(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
	seen := map[string]map[string][]string{}
	w := newWorld(t, "a", "b", "c", "d")
	for n, program := range []string{"keepalived", "keepmesh"} {
		switches := []string{"ac"[n : n+1], "bd"[n : n+1]}
		h := w.hostWith(program, lab.HostOptions{
			Sysctls: map[string]string{"net.ipv6.conf.default.accept_dad": "0", "net.ipv6.conf.all.disable_ipv6": "0"},
			Interfaces: []lab.Iface{
				{Name: "eth0", Addr: mustPrefix("10.9.0.5/24"), Switch: switches[0]}, {Name: "eth1", Addr: mustPrefix("10.9.1.5/24"), Switch: switches[1]},
			},
		})
		w.run(h, "sh", "-c", "mkdir -p /etc/iproute2 && mount -t tmpfs none /etc/iproute2 && printf '255 local\\n254 main\\n253 default\\n200 blue\\n' >/etc/iproute2/rt_tables")
		before := w.kernelState(h)
		p := programs[program](w, h, everything)
		w.eventually("the last rule of "+program, func() bool { return strings.Contains(w.run(h, "ip", "rule").Stdout, "521:") }, p.Output)
		seen[program] = w.kernelState(h)
		w.stop(p)
		after := w.kernelState(h)
		if program == "keepmesh" {
			if d := cmp.Diff(before, after); d != "" {
				t.Errorf("%s leaves behind (-before +after):\n%s", program, d)
			}
		}
	}
	if d := cmp.Diff(seen["keepalived"], seen["keepmesh"]); d != "" {
		t.Errorf("(-keepalived +keepmesh):\n%s", d)
	}
	if n := len(seen["keepmesh"]["-4 route show table all"]); n < 20 {
		t.Errorf("only %d routes were seen", n)
	}
}

// addressMark is the protocol of an address that keepmesh has added. Only newer versions of ip show it,
// and keepalived 2.2.7 sets none.
var addressMark = regexp.MustCompile(` proto (0x12|18|keepalived)\b`)
