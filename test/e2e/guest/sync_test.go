package guest

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// pairConf configures one of two directors that share a virtual address and, with a sync daemon,
// their connections.
func pairConf(n int, globals string) string {
	return fmt.Sprintf(`global_defs {
    %s
}
vrrp_instance VI_1 {
    state BACKUP
    interface eth0
    virtual_router_id 51
    priority %d
    advert_int 1
    virtual_ipaddress {
        %s/32
    }
}
%s`, globals, 300-100*n, vip, service("DR", ""))
}

// echo echoes each line prefixed with the host's name, on port 80 of all the host's addresses.
func (f *farm) echo(h *lab.Host) {
	f.t.Helper()
	l, err := h.Listen("tcp", "0.0.0.0:80")
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			f.t.Cleanup(func() { c.Close() })
			go func() {
				defer c.Close()
				in := bufio.NewScanner(c)
				for in.Scan() {
					fmt.Fprintf(c, "%s: %s\n", h.Name(), in.Text())
				}
			}()
		}
	}()
}

// say sends a line and returns the reply.
func say(c net.Conn, line string, within time.Duration) (string, error) {
	if err := c.SetDeadline(time.Now().Add(within)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(c, line+"\n"); err != nil {
		return "", err
	}
	answer, err := bufio.NewReader(c).ReadString('\n')
	return strings.TrimSpace(answer), err
}

// pair is two directors in front of two echo servers, with DR on one network.
type pair struct {
	*farm
	directors [2]*lab.Host
	client    *lab.Host
}

func newPair(t *testing.T) *pair {
	t.Helper()
	f := newFarm(t)
	c := &pair{farm: f}
	for i := range c.directors {
		c.directors[i] = f.host(machine{name: fmt.Sprintf("d%d", i+1), ports: []string{
			fmt.Sprintf("%s 10.1.0.%d/24", outside, i+1), fmt.Sprintf("%s 10.2.0.%d/24", inside, i+1),
		}})
	}
	c.client = f.host(machine{name: "client", ports: []string{outside + " 10.1.0.100/24"}})
	for i := 1; i <= 2; i++ {
		h := f.host(machine{name: fmt.Sprintf("s%d", i), sysctls: quiet, ports: []string{
			fmt.Sprintf("%s 10.2.0.%d/24", inside, 10+i), fmt.Sprintf("%s 10.1.0.%d/24", outside, 10+i),
		}})
		f.run(h, "ip", "addr", "add", vip+"/32", "dev", "lo")
		f.echo(h)
	}
	return c
}

const bothRoute = `
	TCP 10.1.0.10:80 rr
	-> 10.2.0.11:80 Route 1
	-> 10.2.0.12:80 Route 1`

// TestConnectionSurvivesFailover powers the holder off in the middle of a connection, for each
// combination of daemons.
func TestConnectionSurvivesFailover(t *testing.T) {
	t.Parallel()
	const globals = "lvs_sync_daemon eth1 VI_1 id 7"
	for _, mix := range [][2]program{{keepalived, keepalived}, {keepmesh, keepmesh}, {keepalived, keepmesh}, {keepmesh, keepalived}} {
		t.Run(mix[0].name+"-"+mix[1].name, func(t *testing.T) {
			t.Parallel()
			c := newPair(t)
			d1, d2 := c.directors[0], c.directors[1]
			c.start(mix[0], d1, pairConf(1, globals))
			c.holder(vip, d1, d2)
			c.start(mix[1], d2, pairConf(2, globals))
			c.table(d1, nil, bothRoute)
			c.table(d2, nil, bothRoute)
			c.syncs(d1, "master sync daemon (mcast=eth1, syncid=7")
			c.syncs(d2, "backup sync daemon (mcast=eth1, syncid=7")

			conn := c.dial(c.client, vip+":80")
			who := c.chat(conn, 6)
			// The backup's kernel knows the connection once the master has synced it.
			var known string
			c.eventually("the backup to know the connection", func() bool {
				known = c.run(d2, "ipvsadm", "-Lnc")
				return strings.Contains(known, "ESTABLISHED 10.1.0.100:")
			}, func() string { return known })

			if err := d1.Kill(); err != nil {
				t.Fatal(err)
			}
			c.holder(vip, d2, d1)
			c.syncs(d2, "master sync daemon (mcast=eth1, syncid=7")
			if answer, err := say(conn, "after", waitTimeout); err != nil || answer != who+": after" {
				t.Errorf("after the failover the connection to %s reports %q, %v", who, answer, err)
			}
		})
	}
}

// Without a sync daemon the same connection dies, which shows that the test above can fail.
func TestConnectionIsLostWithoutSyncDaemon(t *testing.T) {
	t.Parallel()
	c := newPair(t)
	d1, d2 := c.directors[0], c.directors[1]
	c.start(keepalived, d1, pairConf(1, ""))
	c.holder(vip, d1, d2)
	c.start(keepalived, d2, pairConf(2, ""))
	c.table(d1, nil, bothRoute)
	c.table(d2, nil, bothRoute)
	conn := c.dial(c.client, vip+":80")
	c.chat(conn, 6)
	if err := d1.Kill(); err != nil {
		t.Fatal(err)
	}
	c.holder(vip, d2, d1)
	if answer, err := say(conn, "after", 5*time.Second); err == nil {
		t.Errorf("the second director, which never heard of the connection, passes it on: %q", answer)
	}
}

// chat exchanges lines and returns the server's name. A connection is synced to the backup after
// its third packet.
func (f *farm) chat(conn net.Conn, lines int) (who string) {
	f.t.Helper()
	for i := range lines {
		line := fmt.Sprint("line ", i)
		answer, err := say(conn, line, waitTimeout)
		name, rest, _ := strings.Cut(answer, ": ")
		if err != nil || rest != line || i > 0 && name != who {
			f.t.Fatalf("%q is answered %q, %v", line, answer, err)
		}
		who = name
	}
	return who
}

// syncs waits until a director's list of sync daemons contains want.
func (f *farm) syncs(h *lab.Host, want string) {
	f.t.Helper()
	var got string
	f.eventually("the sync daemon of "+h.Name(), func() bool {
		got = f.run(h, "ipvsadm", "-Ln", "--daemon")
		return strings.Contains(got, want)
	}, func() string { return got })
}

// TestSyncDaemonSettingsMatchKeepalived compares the kernel's sync daemon settings for every form of the
// keyword.
func TestSyncDaemonSettingsMatchKeepalived(t *testing.T) {
	t.Parallel()
	const instance = "virtual_router_id 51"
	f := newFarm(t)
	h := f.directorOnly()
	for _, form := range []struct {
		name, global, instance string
		follows                bool // the state of the instance
	}{
		{"plain", "lvs_sync_daemon eth1 VI_1", "", true},
		{"everything", "lvs_sync_daemon eth1 inst VI_1 id 9 maxlen 1000 port 9999 ttl 3 group 224.0.0.99", "", true},
		{"IPv6 group", "lvs_sync_daemon eth1 VI_1 id 9 group ff02::99", "", true},
		{"without an instance", "lvs_sync_daemon eth1", "", false},
		{"older", "", "\n    lvs_sync_daemon_interface eth1", true},
	} {
		t.Run(form.name, func(t *testing.T) {
			conf := edit(t, pairConf(1, form.global), instance, instance+form.instance)
			f.during(t).asKeepalived(func(f *farm, p program, tape *tape) {
				proc := f.start(p, h, conf)
				f.syncs(h, "sync daemon")
				f.holder(vip, h)
				if form.follows {
					f.syncs(h, "master sync daemon")
				}
				*tape = append(*tape, f.run(h, "ipvsadm", "-Ln", "--daemon"))
				f.stop(proc)
				*tape = append(*tape, f.run(h, "ipvsadm", "-Ln", "--daemon"))
			})
		})
	}
}
