package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// Daemons with their own files start with keepalived's options alone, and leave each other's addresses
// in place.
func TestSeveralDaemonsShareAHost(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	start := func(file, text string, options ...string) *lab.Proc {
		w.write(h, file, 0o644, text)
		p, err := h.Start(lab.Cmd{Argv: append([]string{binary, "keepalived", "-n", "-l", "-G", "-f", file}, options...)})
		p = w.started(h, p, err)
		w.says(p, "Startup complete")
		return p
	}
	app := start("/etc/keepalived/app.conf", alertInstance(2, ""), "-p", "/run/app.pid", "-r", "/run/app-vrrp.pid", "-c", "/run/app-checks.pid")
	red := start("/etc/keepalived/red.conf", "instance red\n"+alertInstance(3, ""))
	start(lab.KeepalivedConf, alertInstance(1, ""))
	for _, vip := range []string{"10.9.0.101", "10.9.0.102", "10.9.0.103"} {
		w.holds(vip, "n1")
	}
	if _, out := w.code(h, binary, "status"); !strings.Contains(out, "10.9.0.101") {
		t.Errorf("status does not reach the daemon for the default file:\n%s", out)
	}
	w.run(h, binary, "reload", "-f", "/etc/keepalived/red.conf")
	w.says(red, "configuration reloaded")
	w.stop(app)
	w.stop(red)
	w.holds("10.9.0.102")
	w.holds("10.9.0.103")
	w.still("10.9.0.101", "n1")
}
