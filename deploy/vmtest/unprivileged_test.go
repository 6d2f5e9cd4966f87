package vmtest

import (
	"os"
	"strings"
)

const virtualServer = `virtual_server 10.9.0.100 80 {
 lvs_sched wrr
 lvs_method NAT
 protocol TCP
 persistence_timeout 60
 real_server 10.9.0.21 80 {
 }
 real_server 10.9.0.22 80 {
 }
}
`

// ordinaryUserControlsIPVS leaves the drop-ins installed, so it is the last step.
func ordinaryUserControlsIPVS(h *host) {
	h.run("systemctl", "stop", "keepmesh", "keepalived")
	h.run("sh", "-c", "echo keepmesh:x:991:991::/:/bin/false >>/etc/passwd; echo keepmesh:x:991: >>/etc/group; rm -f /etc/keepmesh/mesh.conf")
	h.run("ipvsadm", "-Ln") // loads the module
	if err := os.WriteFile(confFile, []byte(virtualServer), 0o644); err != nil {
		h.t.Fatal(err)
	}
	copyTo(h.t, unitDir+"/keepmesh.service.d", "../systemd/keepmesh.service.d/unprivileged.conf")
	h.installHardening()
	if _, err := h.try("systemctl", "start", "keepmesh"); err != nil {
		h.t.Fatalf("%v:\n%s", err, h.run("journalctl", "--no-pager", "-n", "30"))
	}
	h.run("grep", "^Uid:.991", "/proc/"+h.property("keepmesh", "MainPID")+"/status")
	shows := func(command, want string) {
		h.eventually(command+" shows "+want, func() (bool, string) {
			out := h.run("sh", "-c", command)
			return strings.Contains(out, want), out
		})
	}
	shows("ipvsadm -Sn", "10.9.0.21:80 -m -w 1")
	h.run("keepmesh", "lvs", "drain", "10.9.0.21:80")
	shows("ipvsadm -Sn", "10.9.0.21:80 -m -w 0")
	shows("cat /proc/sys/net/ipv4/vs/expire_quiescent_template", "1")
	h.run("systemctl", "stop", "keepmesh")
	if left := h.run("ipvsadm", "-Sn"); left != "" {
		h.t.Errorf("after the stop, IPVS has:\n%s", left)
	}
}
