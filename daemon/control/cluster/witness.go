package cluster

import (
	"context"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/client"
)

// Witness is one of several daemons on a host that each vote in another cluster. Its paths match
// those in keepmesh-witness@.service.
type Witness struct {
	Name string // the instance of the unit
	Port uint16 // its cluster port; the next is for the peer link and, on loopback, for HTTP
}

// The cluster ports that Join chooses from. They lie between the main daemon's and its HTTP port.
const firstWitnessPort, lastWitnessPort = 7948, 7978

// Unit returns the name of the witness's systemd unit.
func (w *Witness) Unit() string { return "keepmesh-witness@" + w.Name + ".service" }

// RunDir returns the directory of its API socket.
func (w *Witness) RunDir() string { return "/run/keepmesh/witness/" + w.Name }

// MeshFile returns the path of its mesh.conf.
func (w *Witness) MeshFile() string { return "/etc/keepmesh/witness/" + w.Name + "/mesh.conf" }

// ConfigFile returns the path of its keepalived.conf, which is empty.
func (w *Witness) ConfigFile() string { return filepath.Dir(w.MeshFile()) + "/keepalived.conf" }

// dataDir returns its data_dir, or for nil that of the main daemon.
func (w *Witness) dataDir() string {
	if w == nil {
		return config.DefaultDataDir
	}
	return config.DefaultDataDir + "/witness/" + w.Name
}

func (w *Witness) httpListen() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), w.Port+1)
}

// Join redeems an invitation and writes the witness's files. If Port is 0, it chooses a free one.
func (w *Witness) Join(ctx context.Context, q client.Join) error {
	if err := checkNames(w.Name); err != nil {
		return err
	}
	if _, err := os.Stat(w.MeshFile()); err == nil {
		return fmt.Errorf("%s exists already; start that witness with `systemctl enable --now %s`, or choose another name", w.MeshFile(), w.Unit())
	}
	if err := w.choosePort(); err != nil {
		return err
	}
	if err := (&enrolment{path: w.MeshFile(), witness: w}).join(ctx, q); err != nil {
		return err
	}
	return os.WriteFile(w.ConfigFile(), []byte("# A witness runs no instance.\n"), 0o644)
}

func (w *Witness) choosePort() error {
	reserved := configuredPorts()
	isUsable := func(port uint16) bool {
		return port < math.MaxUint16 && !reserved[port] && !reserved[port+1] && isFreePort(port) && isFreePort(port+1)
	}
	if w.Port != 0 {
		if !isUsable(w.Port) {
			return fmt.Errorf("port %d or the next one is not available on this host; choose another, or leave out --port", w.Port)
		}
		return nil
	}
	for w.Port = firstWitnessPort; w.Port <= lastWitnessPort; w.Port += 2 {
		if isUsable(w.Port) {
			return nil
		}
	}
	return fmt.Errorf("the ports %d to %d are in use on this host; choose another with --port", firstWitnessPort, lastWitnessPort)
}

// configuredPorts returns the ports of this host's daemons, including the stopped ones.
func configuredPorts() map[uint16]bool {
	ports := map[uint16]bool{}
	files, _ := filepath.Glob((&Witness{Name: "*"}).MeshFile()) // the pattern is valid
	for _, file := range append(files, config.DefaultMeshFile) {
		if m, _ := config.LoadMesh(file); m != nil {
			ports[uint16(m.Port)] = true
			ports[uint16(m.Port)+1] = true
			ports[m.HTTPListen.Port()] = true
			ports[m.MetricsListen.Port()] = true
		}
	}
	return ports
}

func isFreePort(port uint16) bool {
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{Port: int(port)})
	if err != nil {
		return false
	}
	defer tcp.Close()
	udp, err := net.ListenUDP("udp", &net.UDPAddr{Port: int(port)})
	return err == nil && udp.Close() == nil
}
