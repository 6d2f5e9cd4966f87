package guest

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// tutorial reads one of the tutorials' configurations.
func tutorial(t *testing.T, name string) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("..", "..", "..", "config", "testdata", "tutorials", name+".conf"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Tutorial 001: two directors, each the master of one address and the backup of the other, in front
// of two real servers with DR.
func TestTwoCrossedMastersBalanceByDR(t *testing.T) {
	t.Parallel()
	const one, two = "192.168.1.198", "192.168.1.197"
	f := newFarm(t)
	var directors [2]*lab.Host
	for i := range directors {
		directors[i] = f.host(machine{name: fmt.Sprintf("node%d", i+1), ports: []string{fmt.Sprintf("ens34=%s 192.168.1.%d/24", outside, 200+i)}})
		script := "#!/bin/sh\necho $1 >>/run/noted-vrrp\n"
		if err := directors[i].WriteFile("/etc/keepalived/notify.sh", 0o755, []byte(script)); err != nil {
			t.Fatal(err)
		}
	}
	client := f.host(machine{name: "client", ports: []string{outside + " 192.168.1.50/24"}})
	var sites [2]*site
	for i := range sites {
		h := f.host(machine{name: fmt.Sprintf("node%d", i+3), sysctls: quiet, ports: []string{fmt.Sprintf("%s 192.168.1.%d/24", outside, 202+i)}})
		for _, address := range []string{one, two} {
			f.run(h, "ip", "addr", "add", address+"/32", "dev", "lo")
		}
		sites[i] = f.serve(h, "0.0.0.0:80")
	}
	conf := tutorial(t, "001-double-master")
	crossed := edit(t, conf, "router_id node1", "router_id node2", "state MASTER", "state X", "state BACKUP", "state MASTER", "state X", "state BACKUP",
		"priority 100", "priority X", "priority 98", "priority 100", "priority X", "priority 98")
	tables := func(f *farm, tape *tape, want string, of ...*lab.Host) {
		f.t.Helper()
		for _, h := range of {
			f.table(h, tape, "TCP "+two+":80 wrr"+want+"TCP "+one+":80 wrr"+want)
		}
	}
	const both, last = `
		-> 192.168.1.202:80 Route 1
		-> 192.168.1.203:80 Route 1
	`, `
		-> 192.168.1.203:80 Route 1
	`
	f.asKeepalived(func(f *farm, p program, tape *tape) {
		n1, n2 := directors[0], directors[1]
		f.start(p, n1, conf)
		f.start(p, n2, crossed)
		f.holder(one, n1, n2)
		f.holder(two, n2, n1)
		tables(f, tape, both, n1, n2)
		for _, address := range []string{one, two} {
			f.answered(client, "http://"+address+"/index.html", map[string]int{"node3": 3, "node4": 3})
		}

		sites[0].stop()
		tables(f, tape, last, n1, n2)
		for _, address := range []string{one, two} {
			f.answered(client, "http://"+address+"/index.html", map[string]int{"node4": 3})
		}
		sites[0].start()
		tables(f, tape, both, n1, n2)

		if err := n1.Kill(); err != nil {
			f.t.Fatal(err)
		}
		f.holder(one, n2)
		f.holder(two, n2)
		for _, address := range []string{one, two} {
			f.answered(client, "http://"+address+"/index.html", map[string]int{"node3": 3, "node4": 3})
		}
		if err := n1.Boot(deadline(f.t)); err != nil {
			f.t.Fatal(err)
		}
	})
}

// gatewayConf is the load balancing of tutorial 000: one network, whose virtual address is both the
// service's address and the real servers' gateway.
func gatewayConf(kind string, priority int) string {
	return fmt.Sprintf(`vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 94
    priority %d
    advert_int 1
    virtual_ipaddress {
        10.67.15.94/24
        10.9.0.94/24 dev eth1
    }
}
virtual_server 10.67.15.94 80 {
    delay_loop 1
    lb_algo rr
    lb_kind %s
    protocol TCP
    real_server 10.67.15.11 80 {
        TCP_CHECK {
            connect_timeout 2
        }
    }
    real_server 10.67.15.12 80 {
        TCP_CHECK {
            connect_timeout 2
        }
    }
}
`, priority, kind)
}

// Tutorial 000: with NAT, the real servers' default route is the virtual address that the client's
// requests come through. With DR, a rule on each real server redirects requests for the virtual
// address to itself.
func TestVirtualAddressIsTheGateway(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"NAT", "DR"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			f := newFarm(t)
			var directors [2]*lab.Host
			for i := range directors {
				directors[i] = f.host(machine{name: fmt.Sprintf("host%d", 95+i), sysctls: map[string]string{"net.ipv4.ip_forward": "1"},
					ports: []string{fmt.Sprintf("%s 10.67.15.%d/24", inside, 95+i), fmt.Sprintf("%s 10.9.0.%d/24", outside, 95+i)}})
			}
			word := "Masq"
			caller := machine{name: "client", ports: []string{outside + " 10.9.0.100/24"}}
			if kind == "DR" {
				// The answers do not pass the director.
				word, caller.ports[0] = "Route", inside+" 10.67.15.100/24"
			}
			client := f.host(caller)
			if kind == "NAT" {
				f.run(client, "ip", "route", "add", "10.67.15.0/24", "via", "10.9.0.94")
			}
			for i := 1; i <= 2; i++ {
				h := f.host(machine{name: fmt.Sprintf("s%d", i), gateway: "10.67.15.94", ports: []string{fmt.Sprintf("%s 10.67.15.%d/24", inside, 10+i)}})
				if kind == "DR" {
					f.run(h, "nft", "add table ip nat; add chain ip nat pre { type nat hook prerouting priority dstnat; }; "+
						"add rule ip nat pre ip daddr 10.67.15.94 tcp dport 80 redirect")
				}
				f.serve(h, "0.0.0.0:80")
			}
			table := fmt.Sprintf(`
				TCP 10.67.15.94:80 rr
				-> 10.67.15.11:80 %s 1
				-> 10.67.15.12:80 %[1]s 1`, word)
			f.asKeepalived(func(f *farm, p program, tape *tape) {
				a, b := directors[0], directors[1]
				f.start(p, a, gatewayConf(kind, 200))
				f.holder("10.67.15.94", a)
				f.start(p, b, gatewayConf(kind, 100))
				f.table(a, tape, table)
				f.table(b, tape, table)
				f.answered(client, "http://10.67.15.94/", map[string]int{"s1": 3, "s2": 3})
				if err := a.Kill(); err != nil {
					f.t.Fatal(err)
				}
				f.holder("10.67.15.94", b)
				f.answered(client, "http://10.67.15.94/", map[string]int{"s1": 3, "s2": 3})
				if err := a.Boot(deadline(f.t)); err != nil {
					f.t.Fatal(err)
				}
			})
		})
	}
}
