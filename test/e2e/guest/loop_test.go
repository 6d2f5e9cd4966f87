package guest

import (
	"fmt"
	"net"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// Two directors are also the real servers. The manual's rule ends their packet loop, and one of
// them is then drained by a maintenance.
func TestDirectorsThatAreRealServers(t *testing.T) {
	if os.Getenv("KEEPMESH_SOAK") == "" {
		t.Skip("it takes a minute; make soak runs it")
	}
	t.Parallel()
	f := newFarm(t)
	client := f.host(machine{name: "client", ports: []string{outside + " 10.1.0.100/24"}})
	conf := func(n int, virtual string) string {
		return fmt.Sprintf("vrrp_instance VI_1 {\ninterface eth0\nvirtual_router_id 51\npriority %d\nvirtual_ipaddress {\n%s/32\n}\n}\n", 250-50*n, vip) +
			"virtual_server " + virtual + " {\nlvs_sched rr\nlvs_method DR\nprotocol TCP\nreal_server 10.1.0.1 80 {\n}\nreal_server 10.1.0.2 80 {\n}\n}\n"
	}
	var nodes []*lab.Host
	var procs []*lab.Proc
	for n := 1; n <= 2; n++ {
		h := f.host(machine{name: fmt.Sprint("d", n), sysctls: quiet, ports: []string{fmt.Sprintf("%s 10.1.0.%d/24", outside, n)}})
		f.run(h, "ip", "addr", "add", vip+"/32", "dev", "lo")
		f.echo(h)
		if err := h.WriteFile("/etc/keepmesh/gossip.key", 0o600, []byte("q83vASNFZ4mrze8BI0VniavN7wEjRWeJq83vASNFZ4k=\n")); err != nil {
			t.Fatal(err)
		}
		mesh := fmt.Sprintf("mesh {\ncluster_name edge\nnode_name d%d\nbind 10.1.0.%[1]d\njoin { 10.1.0.1 10.1.0.2 }\nbootstrap_expect 2\nencrypt_key_file /etc/keepmesh/gossip.key\n}\n", n)
		member := program{keepmesh.name, func(h *lab.Host, conf string) (*lab.Proc, error) { return h.Keepmesh(binary, conf, mesh) }}
		nodes, procs = append(nodes, h), append(procs, f.start(member, h, conf(n, vip+" 80")))
	}
	d1, d2 := nodes[0], nodes[1]
	prints := func(h *lab.Host, command, want string, isWanted bool) {
		t.Helper()
		var text string
		f.eventually(fmt.Sprintf("%q in %s: %v", want, command, isWanted), func() bool {
			text = strings.Join(strings.Fields(f.run(h, "sh", "-c", binary+" "+command+" 2>&1 || true")), " ")
			return strings.Contains(text, want) == isWanted
		}, func() string { return text })
	}
	const alarm = "d1 and d2 are both directors and real servers of [10.1.0.10]:tcp:80"
	prints(d2, "status", alarm, true)
	prints(d2, "preflight", alarm, true)

	for n, h := range nodes {
		f.run(h, "nft", fmt.Sprintf(`add table ip balance; add chain ip balance prerouting { type filter hook prerouting priority mangle; }
			add rule ip balance prerouting ether saddr { %s, %s } return
			add rule ip balance prerouting ip daddr %s tcp dport 80 meta mark set 80`, d1.MAC(0), d2.MAC(0), vip))
		f.reload(h, procs[n], conf(n+1, "fwmark 80"))
		prints(h, "lvs --local", "FWM 80", true)
	}
	prints(d2, "lvs", "served by d1", true)
	prints(d2, "status", "both directors", false)
	prints(d2, "status", "quorum held", true)
	open := map[string][]net.Conn{}
	for range 10 {
		conn := f.dial(client, vip+":80")
		server := f.chat(conn, 1)
		open[server] = append(open[server], conn)
	}
	if len(open["d1"]) != 5 {
		t.Fatalf("d1 has %d of 10 connections", len(open["d1"]))
	}

	f.run(d1, binary, "maintenance", "on", "d2", "--drain")
	prints(d1, "lvs drain 10.1.0.1", "last healthy real server", true)
	for range 6 {
		if server := f.chat(f.dial(client, vip+":80"), 1); server != "d1" {
			t.Errorf("a new client reaches %s", server)
		}
	}
	wait, err := d2.Start(lab.Cmd{Argv: []string{binary, "lvs", "drain", "10.1.0.2", "--wait"}})
	if err != nil {
		t.Fatal(err)
	}
	f.says(wait, `(?m)^5 active and \d+ inactive connections on d1`)
	for _, conn := range open["d2"] {
		f.chat(conn, 1)
		conn.Close()
	}
	f.says(wait, "the drain is complete")
	f.run(d2, binary, "maintenance", "off")
	prints(d1, "lvs", "draining", false)
}
