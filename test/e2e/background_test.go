package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// A caller that reads the output until EOF continues once the daemon is ready, finds its options in
// the command line of each pid file's process, and can unmount its working directory. Neutron's
// agent does the first two: see _execute_process in neutron/agent/linux/utils.py and
// ProcessManager.active in external_process.py.
func TestDaemonInTheBackground(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Keepalived)
	for _, program := range []string{"keepalived", binary + " keepalived -G"} {
		w := newWorld(t)
		h := w.host("n1", "eth0", "10.9.0.1/24")
		w.write(h, "/run/router-7/keepalived.conf", 0o644, alertInstance(1, ""))
		w.run(h, "sh", "-c", "cd /run/router-7 && exec "+program+" -l -D -f keepalived.conf -p /run/k.pid -r /run/v.pid -c /run/router-7/c.pid")
		w.holds("10.9.0.101", "n1")
		for _, file := range []string{"/run/k.pid", "/run/v.pid"} {
			pid := strings.TrimSpace(w.text(h, file, "^[0-9]+\n"))
			if line := w.run(h, "cat", "/proc/"+pid+"/cmdline").Stdout; !strings.Contains(line, "router-7") {
				t.Errorf("%s: the process of %s has the command line %q", program, file, line)
			}
			if dir := w.run(h, "readlink", "/proc/"+pid+"/cwd").Stdout; dir != "/\n" {
				t.Errorf("%s: the process of %s has the working directory %s", program, file, dir)
			}
		}
	}
}
