package cluster

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/internal/util/atomicfile"
	"github.com/keepmesh/keepmesh/mesh/link"
)

// Witness is one of several daemons on a host that each vote in another cluster. Its paths match
// those in keepmesh-witness@.service.
type Witness struct {
	Name string // the instance of the unit
	Port uint16 // its cluster port; the next is for the peer link and, on loopback, for HTTP
}

// firstWitnessPort follows the ports of the host's main daemon.
const firstWitnessPort = link.DefaultPort + 2

// WitnessAt returns the name of the witness whose run directory or mesh.conf is at a path, or "".
func WitnessAt(path string) string {
	path = filepath.Clean(path)
	for _, name := range []string{filepath.Base(path), filepath.Base(filepath.Dir(path))} {
		w := Witness{Name: name}
		if config.IsMeshName(name) && (path == w.RunDir() || path == w.MeshFile()) {
			return name
		}
	}
	return ""
}

// Unit returns the name of the witness's systemd unit.
func (w *Witness) Unit() string { return "keepmesh-witness@" + w.Name + ".service" }

// RunDir returns the directory of its API socket.
func (w *Witness) RunDir() string { return "/run/keepmesh/witness/" + w.Name }

// MeshFile returns the path of its mesh.conf.
func (w *Witness) MeshFile() string { return "/etc/keepmesh/witness/" + w.Name + "/mesh.conf" }

// ConfigFile returns the path of its keepalived.conf, which is empty.
func (w *Witness) ConfigFile() string { return filepath.Dir(w.MeshFile()) + "/keepalived.conf" }

// DataDir returns its data_dir, or for nil that of the main daemon.
func (w *Witness) DataDir() string {
	if w == nil {
		return config.DefaultDataDir
	}
	return config.DefaultDataDir + "/witness/" + w.Name
}

// Join redeems an invitation and writes the witness's files. If Port is 0, it chooses a free one.
func (w *Witness) Join(ctx context.Context, q client.Join) error {
	if err := checkNames(w.Name); err != nil {
		return err
	}
	if _, err := os.Stat(w.MeshFile()); err == nil {
		return fmt.Errorf("%s exists already; start that witness with `systemctl enable --now %s`, or choose another name", w.MeshFile(), w.Unit())
	}
	port, err := portTest{reserved: configuredPorts()}.choose(w.Port, firstWitnessPort)
	if err != nil {
		return err
	}
	w.Port = port
	// The user of an earlier witness of this name must not swap files while root writes them.
	for _, dir := range []string{filepath.Dir(w.MeshFile()), w.DataDir()} {
		if err := os.Chown(dir, os.Geteuid(), os.Getegid()); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	if err := (&enrolment{path: w.MeshFile(), witness: w}).join(ctx, q); err != nil {
		return err
	}
	return atomicfile.WriteWithMode(w.ConfigFile(), []byte("# A witness runs no instance.\n"), 0o644)
}
