package e2e

import (
	"fmt"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// checks waits until status --check on h exits with the code and prints the text.
func (w *world) checks(h *lab.Host, code int, text string) {
	w.t.Helper()
	var got int
	var out string
	w.eventually(fmt.Sprintf("status --check to exit with %d and %q", code, text), func() bool {
		got, out = w.code(h, binary, "status", "--check", "--run-dir", lab.RunDir)
		return got == code && strings.Contains(strings.Join(strings.Fields(out), " "), text)
	}, func() string { return fmt.Sprintf("exit code %d\n%s", got, out) })
}

// An error that drops or degrades something at startup fails status --check until a reload fixes it.
func TestStartupErrorsStayInStatus(t *testing.T) {
	t.Parallel()
	with := func(body string) string { return quick("VI_1", 51, 100, body, "10.9.0.100/24") }
	good := with("")
	server := func(body string) string {
		return good + "virtual_server 10.9.0.100 80 {\n protocol TCP\n lvs_method NAT\n real_server 10.9.0.7 80 {\n }\n" + body + "\n}\n"
	}
	for _, c := range []struct{ name, conf, says string }{
		{"misspelt block", good + edit(t, quick("VI_2", 52, 100, "", "10.9.0.101/24"), "vrrp_instance", "vrrp_instanse"), "vrrp_instanse"},
		{"missing include", good + "include /etc/absent.conf\n", "/etc/absent.conf"},
		{"executable include", good + "include /etc/executable.conf\n", "is executable"},
		{"insecure script", "global_defs {\n enable_script_security\n script_user root\n}\nvrrp_script x {\n script /etc/writable\n}\n" + with("track_script {\n x\n }"), "the script is disabled"},
		{"missing notify script", with("notify_master /etc/absent"), "/etc/absent"},
		{"route that the kernel refuses", with("virtual_routes {\n 10.50.0.0/16 via 10.60.0.1 dev eth0\n }"), "without its route"},
		{"static route that the kernel refuses", good + "static_routes {\n 10.50.0.0/16 via 10.60.0.1 dev eth0\n}\n", "static route"},
		{"real server of another family", server("real_server fd00::1 80 {\n }"), "fd00::1"},
		{"check that cannot run", server("real_server 10.9.0.8 80 {\n MISC_CHECK {\n misc_path /etc/absent\n }\n }"), "MISC_CHECK"},
		{"many errors", good + "~SEQ(i,2000) vrrp_instance X${i} { interface eth0 }\n", "more errors"},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			h := w.host("n1", "eth0", "10.9.0.1/24")
			w.write(h, "/etc/executable.conf", 0o755, "# empty\n")
			w.write(h, "/etc/writable", 0o755, "#!/bin/sh\n")
			w.run(h, "chmod", "777", "/etc/writable")
			p := w.balancing(h, c.conf)
			w.holds("10.9.0.100", "n1")
			w.checks(h, 1, c.says)
			w.code(h, binary, "reload", "--run-dir", lab.RunDir)
			w.checks(h, 1, c.says)
			w.reload(h, p, good)
			w.checks(h, 0, "")
		})
	}
}

// An instance whose socket the kernel refuses hears no adverts.
func TestRefusedSocketStaysInStatus(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	const memberships = "/proc/sys/net/ipv4/igmp_max_memberships"
	w.run(h, "sh", "-c", "echo 0 >"+memberships)
	conf := quick("VI_1", 51, 100, "", "10.9.0.100/24")
	p := w.keepmesh(h, conf)
	w.checks(h, 1, "cannot send or receive adverts on eth0")
	w.run(h, "sh", "-c", "echo 20 >"+memberships)
	w.reload(h, p, conf)
	w.checks(h, 0, "")
}

func TestHarmlessWarningsPassTheCheck(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.write(h, "/etc/conf.d/old/x", 0o644, "")
	body := "notify_master /bin/true\n authentication {\n auth_type PASS\n auth_pass longer-than-eight\n }\n track_interface {\n eth0\n late0 weight -10\n }"
	p, err := h.Keepmesh(binary, quick("VI_1", 51, 100, body, "10.9.0.100/24")+"include /etc/conf.d/*\ninclude /etc/conf.d/*.conf\n", "")
	w.started(h, p, err)
	w.holds("10.9.0.100", "n1")
	w.checks(h, 1, "there is no interface late0") // which needs no reload
	w.run(h, "ip", "link", "add", "late0", "type", "veth", "peer", "name", "late1")
	w.checks(h, 0, "")
}

// Other nodes show a node's startup error, also after its control process was replaced.
func TestStartupErrorIsSeenByTheCluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	m := f.node(2)
	good := m.conf
	m.conf += "include /etc/absent.conf\n"
	f.startAll()
	f.checks(f.node(1).Host, 1, "n2: /etc/keepalived/keepalived.conf:")
	f.killPID(m, f.pid(m, pidMesh))
	f.says(m.proc, "Respawning")
	f.checks(m.Host, 1, "/etc/absent.conf")
	f.reload(m.Host, m.proc, good)
	f.cluster(f.node(1), "drop the warning", func(s *statusOf) bool {
		return f.settled(s) && !contains(s.Warnings, "absent.conf")
	})
}
