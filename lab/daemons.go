package lab

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/keepmesh/keepmesh/lab/script"
)

// The paths of the daemons' files in a host.
const (
	KeepalivedConf = "/etc/keepalived/keepalived.conf"
	MeshConf       = "/etc/keepmesh/mesh.conf"
	RunDir         = "/run/keepmesh"
)

// asKeepalived are keepalived's flags, with pid files in the host's own /run.
var asKeepalived = []string{
	"-n", "-l", "-D", "-f", KeepalivedConf,
	"-p", "/run/keepalived/keepalived.pid", "-r", "/run/keepalived/vrrp.pid", "-c", "/run/keepalived/checkers.pid",
}

// Keepalived writes the configuration and starts the real keepalived in the foreground. It logs in
// detail to its output and not to syslog, because each line to a missing syslog would cost several
// system calls.
func (h *Host) Keepalived(conf string, flags ...string) (*Proc, error) {
	return h.daemon("keepalived", conf, "", asKeepalived, []string{"-G"}, flags)
}

// KeepmeshAsKeepalived runs `BIN keepalived` with keepalived's flags, as
// Keepalived runs the original.
func (h *Host) KeepmeshAsKeepalived(bin, conf string, flags ...string) (*Proc, error) {
	return h.daemon(bin, conf, "", []string{"keepalived"}, asKeepalived, flags)
}

// Keepmesh writes both configurations and starts `BIN run`. Without a mesh
// configuration (empty text) it is plain VRRP.
func (h *Host) Keepmesh(bin, conf, mesh string, flags ...string) (*Proc, error) {
	own := []string{"run", "-f", KeepalivedConf, "--run-dir", RunDir}
	if mesh != "" {
		own = append(own, "--mesh", MeshConf)
	}
	return h.daemon(bin, conf, mesh, own, flags)
}

func (h *Host) daemon(bin, conf, mesh string, args ...[]string) (p *Proc, err error) {
	err = script.Attempt(func() {
		if strings.Contains(bin, "/") {
			bin = script.Must(filepath.Abs(bin))
		}
		// keepalived refuses a configuration that is executable.
		script.Check(h.WriteFile(KeepalivedConf, 0o644, []byte(conf)))
		script.Check(h.inRoot("/run/keepalived", func(root *os.Root, dir string) error { return root.MkdirAll(dir, 0o755) }))
		if mesh != "" {
			script.Check(h.WriteFile(MeshConf, 0o600, []byte(mesh)))
		}
		p = script.Must(h.Start(Cmd{Argv: append([]string{bin}, slices.Concat(args...)...)}))
	})
	return p, err
}
