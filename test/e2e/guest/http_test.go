package guest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// vip is the virtual address of the farms with one director.
const vip = "10.1.0.10"

// quiet holds the sysctls of a DR or TUN real server. It has the virtual address, but neither
// answers ARP requests for it nor uses it in its own.
var quiet = map[string]string{
	"net.ipv4.conf.all.arp_ignore":    "1",
	"net.ipv4.conf.all.arp_announce":  "2",
	"net.ipv4.conf.all.rp_filter":     "0",
	"net.ipv4.conf.default.rp_filter": "0",
}

// crew is a director, two real servers and a client.
type crew struct {
	*farm
	director, client *lab.Host
	sites            [2]*site
}

// newCrew creates the hosts for a forwarding method. The director is between the client's network
// and the servers'. With DR and TUN, the servers have a second interface for replying to the client
// directly.
func newCrew(t *testing.T, kind string) *crew {
	t.Helper()
	f := newFarm(t)
	c := &crew{farm: f}
	c.director = f.host(machine{name: "director", ports: []string{outside + " 10.1.0.1/24 " + vip + "/32", inside + " 10.2.0.1/24"},
		sysctls: map[string]string{"net.ipv4.ip_forward": "1"}})
	c.client = f.host(machine{name: "client", ports: []string{outside + " 10.1.0.100/24"}})
	for i := range c.sites {
		m := machine{name: fmt.Sprintf("s%d", i+1), ports: []string{fmt.Sprintf("%s 10.2.0.%d/24", inside, 11+i)}}
		address := fmt.Sprintf("10.2.0.%d:80", 11+i)
		if kind == "NAT" {
			m.gateway = "10.2.0.1"
		} else {
			m.ports = append(m.ports, fmt.Sprintf("%s 10.1.0.%d/24", outside, 11+i))
			m.sysctls = quiet
			address = "0.0.0.0:80"
		}
		h := f.host(m)
		for _, command := range receive(kind, fmt.Sprintf("10.2.0.%d", 11+i)) {
			f.run(h, strings.Fields(command)...)
		}
		c.sites[i] = f.serve(h, address)
	}
	return c
}

// receive returns the commands that make a real server accept packets for the virtual address with
// a forwarding method.
func receive(kind, own string) []string {
	tunnel := func(of string) []string {
		return []string{
			"ip link add decap type " + of + " local " + own,
			"ip addr add " + vip + "/32 dev decap", "ip link set decap up",
		}
	}
	switch kind {
	case "DR":
		return []string{"ip addr add " + vip + "/32 dev lo"}
	case "TUN":
		return tunnel("ipip")
	case "TUN type gre":
		return tunnel("gre")
	case "TUN type gue port 6080 csum":
		return append([]string{"modprobe fou", "ip fou add port 6080 gue"}, tunnel("ipip")...)
	}
	return nil
}

// service is a virtual server with two TCP-checked real servers.
func service(kind, more string) string {
	return fmt.Sprintf(`virtual_server %s 80 {
    delay_loop 1
    lb_algo rr
    lvs_method %s
    protocol TCP
    %s
    real_server 10.2.0.11 80 {
        weight 1
        TCP_CHECK {
            connect_timeout 2
            retry 1
            delay_before_retry 1
        }
    }
    real_server 10.2.0.12 80 {
        weight 1
        TCP_CHECK {
            connect_timeout 2
            retry 1
            delay_before_retry 1
        }
    }
}
`, vip, kind, more)
}

func TestHTTPFlows(t *testing.T) {
	t.Parallel()
	for _, way := range [][2]string{{"NAT", "Masq"}, {"DR", "Route"}, {"TUN", "Tunnel"}, {"TUN type gre", "Tunnel"}, {"TUN type gue port 6080 csum", "Tunnel"}} {
		kind, word := way[0], way[1]
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			c := newCrew(t, kind)
			both := strings.ReplaceAll(`
				-> 10.2.0.11:80 KIND 1
				-> 10.2.0.12:80 KIND 1
			`, "KIND", word)
			c.asKeepalived(func(f *farm, p program, tape *tape) {
				if answer, err := f.get(c.client, "http://"+vip+"/"); err == nil {
					f.t.Errorf("without a daemon %s answers", answer)
				}
				proc := f.start(p, c.director, service(kind, ""))
				f.table(c.director, tape, "TCP "+vip+":80 rr"+both)
				f.answered(c.client, "http://"+vip+"/", map[string]int{"s1": 3, "s2": 3})

				f.reload(c.director, proc, service(kind, "persistence_timeout 60"))
				f.table(c.director, tape, "TCP "+vip+":80 rr persistent 60"+both)
				if got := f.answers(c.client, "http://"+vip+"/", 6); got["s1"] != 6 && got["s2"] != 6 {
					f.t.Errorf("a persistent client is answered by %v", got)
				}
				f.stop(proc)
				f.table(c.director, tape, "")
			})
		})
	}
}
