package e2e

import (
	"fmt"
	"net"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// The nodes drop invalid packets, track strictly, and translate ports of the address: to a local
// proxy, and to another host. Some clients run on the successor itself.
func TestConnectionsEndBehindFirewallsAndTranslations(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Nftables)
	const each = 3
	f := newFleet(t, fleetOptions{advert: "0.3", conf: withEndConnections("virtual_ipaddress_excluded {", ipv6VIP+"/64", "}")})
	n1, n2, client := f.node(1), f.node(2), f.hostNamed("client")
	var server echoServer
	for n, m := range f.nodes {
		f.run(m.Host, "nft", `table inet host {
			chain in { type filter hook input priority 0; ct state invalid drop; }
			chain out { type filter hook output priority 0; ct state invalid drop; }
			chain ports { type nat hook prerouting priority -100;
				tcp dport 443 redirect to :4000
				ip daddr `+fleetVIP+` tcp dport 444 dnat ip to `+fleetVIP+`:4000
				ip daddr `+fleetVIP+` tcp dport 445 dnat ip to 10.7.0.200:4000
			}
			chain source { type nat hook postrouting priority 100; ip daddr 10.7.0.200 tcp dport 4000 masquerade; }
		}`)
		f.run(m.Host, "sysctl", "-qw", "net.netfilter.nf_conntrack_tcp_loose=0", "net.ipv4.ip_forward=1", "net.ipv6.conf.eth0.disable_ipv6=0")
		f.run(m.Host, "ip", "addr", "add", fmt.Sprintf("fd00:7::%d/64", n+1), "dev", "eth0", "nodad")
		f.echo(m.Host, "tcp", ":4000", &server)
	}
	f.run(client, "ip", "addr", "replace", "10.7.0.200/24", "dev", "eth0")
	f.echo(client, "tcp", ":4000", &echoServer{})
	f.startAll()
	remote := []*waiters{
		f.waiters(client, fleetVIP+":4000", each), f.waiters(client, fleetVIP+":443", each),
		f.waiters(client, fleetVIP+":444", each), f.waiters(client, fleetVIP+":445", each),
	}
	local := []*waiters{f.waiters(n2.Host, fleetVIP+":4000", each), f.waiters(n2.Host, net.JoinHostPort(ipv6VIP, "4000"), each)}
	f.shares(n1, fleetName, 6*each, "n2", "n3")
	f.mustRun(t, n1, "failover VI_1 --to n2")
	for _, x := range remote {
		x.areReset()
	}
	for _, x := range local {
		f.eventually(x.name+" to be released", func() bool { return x.reset.Load()+x.failed.Load() == each }, x.String)
	}
	f.aborted(&server, 5*each)

	f.mustRun(t, n1, "failover VI_1 --to n1")
	f.waiters(client, fleetVIP+":443", 1)
	f.shares(n1, fleetName, 1, "n2", "n3") // no translation of the first tenure is left
}
