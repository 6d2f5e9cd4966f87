package guest

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"time"
)

func TestIPv6ThroughNAT(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	director := f.host(machine{name: "director", sysctls: map[string]string{"net.ipv6.conf.all.forwarding": "1"},
		ports: []string{outside + " fd00:1::1/64 fd00:1::10/128", inside + " fd00:2::1/64"}})
	client := f.host(machine{name: "client", ports: []string{outside + " fd00:1::100/64"}})
	for i := 1; i <= 2; i++ {
		h := f.host(machine{name: fmt.Sprintf("s%d", i), gateway: "fd00:2::1", ports: []string{fmt.Sprintf("%s fd00:2::1%d/64", inside, i)}})
		f.serve(h, "[::]:80")
	}
	const conf = `virtual_server fd00:1::10 80 {
    delay_loop 1
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server fd00:2::11 80 {
        HTTP_GET {
            url {
                path /
                status_code 200
            }
        }
    }
    real_server fd00:2::12 80 {
        TCP_CHECK {
            connect_timeout 2
        }
    }
}
`
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, director, conf)
		f.table(director, tape, `
			TCP [fd00:1::10]:80 rr
			-> [fd00:2::11]:80 Masq 1
			-> [fd00:2::12]:80 Masq 1`)
		f.answered(client, "http://[fd00:1::10]/", map[string]int{"s1": 3, "s2": 3})
		f.stop(proc)
	})
}

// A firewall mark makes one service of two ports: a persistent client has the
// same server on both.
func TestMarkJoinsPorts(t *testing.T) {
	t.Parallel()
	c := newCrew(t, "NAT")
	for _, s := range c.sites {
		c.serve(s.host, "0.0.0.0:8080")
	}
	c.run(c.director, "nft", "add table ip sorter; add chain ip sorter pre { type filter hook prerouting priority mangle; }; "+
		"add rule ip sorter pre ip daddr "+vip+" tcp dport { 80, 8080 } meta mark set 7")
	const conf = `virtual_server fwmark 7 {
    delay_loop 1
    lb_algo rr
    lb_kind NAT
    persistence_timeout 60
    real_server 10.2.0.11 {
        TCP_CHECK {
            connect_port 80
            connect_timeout 2
        }
    }
    real_server 10.2.0.12 {
        TCP_CHECK {
            connect_port 80
            connect_timeout 2
        }
    }
}
`
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, conf)
		f.table(c.director, tape, `
			FWM 7 rr persistent 60
			-> 10.2.0.11:0 Masq 1
			-> 10.2.0.12:0 Masq 1`)
		first, err := f.get(c.client, "http://"+vip+"/")
		if err != nil {
			f.t.Fatal(err)
		}
		f.answered(c.client, "http://"+vip+"/", map[string]int{first: 3})
		f.answered(c.client, "http://"+vip+":8080/", map[string]int{first: 3})
		f.stop(proc)
	})
}

// With one-packet scheduling, each datagram of a socket is scheduled separately.
func TestEachDatagramIsScheduled(t *testing.T) {
	t.Parallel()
	c := newCrew(t, "NAT")
	for _, s := range c.sites {
		c.replies(s.host, "0.0.0.0:53", func([]byte) []byte { return []byte(s.host.Name()) })
	}
	conf := `virtual_server 10.1.0.10 53 {
    delay_loop 1
    lb_algo rr
    ops
    lb_kind NAT
    protocol UDP
    real_server 10.2.0.11 53 {
        UDP_CHECK {
            require_reply
        }
    }
    real_server 10.2.0.12 53 {
        UDP_CHECK {
            require_reply
        }
    }
}
`
	c.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, conf)
		f.table(c.director, tape, `
			UDP 10.1.0.10:53 rr ops
			-> 10.2.0.11:53 Masq 1
			-> 10.2.0.12:53 Masq 1`)
		socket, err := c.client.ListenPacket("udp", "10.1.0.100:0")
		if err != nil {
			f.t.Fatal(err)
		}
		defer socket.Close()
		got := map[string]int{}
		for range 6 {
			if _, err := socket.WriteTo([]byte("who"), &net.UDPAddr{IP: net.ParseIP(vip), Port: 53}); err != nil {
				f.t.Fatal(err)
			}
			buf := make([]byte, 64)
			if err := socket.SetReadDeadline(time.Now().Add(waitTimeout)); err != nil {
				f.t.Fatal(err)
			}
			n, _, err := socket.ReadFrom(buf)
			if err != nil {
				f.t.Fatalf("no answer, so far %v: %v", got, err)
			}
			got[string(buf[:n])]++
		}
		if got["s1"] != 3 || got["s2"] != 3 {
			f.t.Errorf("the datagrams were answered by %v", got)
		}
		f.stop(proc)
	})
}

// net_namespace_ipvs puts the table into another network namespace than that of
// the checks.
func TestTableInAnotherNamespace(t *testing.T) {
	t.Parallel()
	f := newFarm(t)
	h := f.host(machine{name: "director", ports: []string{outside + " 10.1.0.1/24"}})
	f.serve(h, "10.1.0.1:80")
	// IPVS accepts only real servers that it has a route to.
	f.run(h, "sh", "-c", "ip netns add balance && ip -n balance link set lo up && ip -n balance addr add 10.1.0.7/24 dev lo")
	const conf = `net_namespace_ipvs balance
virtual_server 10.1.0.10 80 {
    delay_loop 1
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 10.1.0.1 80 {
        TCP_CHECK {
            connect_timeout 2
        }
    }
}
`
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		proc := f.start(p, h, conf)
		var there string
		f.eventually("the table of the other namespace", func() bool {
			there = counters.ReplaceAllString(f.run(h, "ip", "netns", "exec", "balance", "ipvsadm", "-Ln"), "$1")
			return strings.Contains(there, "-> 10.1.0.1:80")
		}, func() string { return there })
		*tape = append(*tape, there)
		f.table(h, tape, "")
		f.stop(proc)
	})
}

// A real server with a BFD_CHECK is in the table while its session is Up.
func TestServerFollowsItsSession(t *testing.T) {
	t.Parallel()
	c := newCrew(t, "NAT")
	session := func(self, peer string) string {
		return fmt.Sprintf("bfd_instance near {\n neighbor_ip %s\n source_ip %s\n min_rx 400\n min_tx 400\n multiplier 5\n}\n", peer, self)
	}
	const balanced = `virtual_server 10.1.0.10 80 {
    delay_loop 1
    lb_algo rr
    lb_kind NAT
    protocol TCP
    real_server 10.2.0.11 80 {
        BFD_CHECK {
            name near
        }
    }
    real_server 10.2.0.12 80 {
        TCP_CHECK {
            connect_timeout 2
        }
    }
}
`
	const alone = "TCP 10.1.0.10:80 rr\n-> 10.2.0.12:80 Masq 1\n"
	const both = "TCP 10.1.0.10:80 rr\n-> 10.2.0.11:80 Masq 1\n-> 10.2.0.12:80 Masq 1\n"
	c.inTurn(func(f *farm, p program, tape *tape) {
		proc := f.start(p, c.director, session("10.2.0.1", "10.2.0.11")+balanced)
		f.table(c.director, tape, alone)
		near := f.start(keepmesh, c.sites[0].host, session("10.2.0.11", "10.2.0.1"))
		f.table(c.director, tape, both)
		f.answered(c.client, "http://"+vip+"/", map[string]int{"s1": 2, "s2": 2})
		f.stop(near)
		f.table(c.director, tape, alone)
		f.stop(proc)
	})
}
