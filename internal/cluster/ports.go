package cluster

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"path/filepath"
	"syscall"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/lan"
)

// A node tests its ports before it writes mesh.conf. Its daemon would otherwise keep retrying, and take
// the port as soon as the other program restarts.

// lastChosenPort is the highest cluster port that is chosen automatically. The next pair has the
// default of http_listen.
const lastChosenPort = 7978

var defaultHTTPListen = netip.MustParseAddrPort(config.DefaultHTTPListen)

// portTest finds out which ports a new member can use.
type portTest struct {
	bind        netip.Addr      // an invalid one stands for all addresses
	reserved    map[uint16]bool // by other daemons, which may be stopped
	ownPeerLink uint16          // still open in this daemon after it has left a cluster; 0 if none is
}

// choose returns wanted or, if that is 0, the first usable cluster port from first on.
func (t portTest) choose(wanted, first uint16) (uint16, error) {
	if wanted != 0 {
		return wanted, t.check(wanted)
	}
	for port := first; port <= lastChosenPort; port += 2 {
		if err := t.check(port); !errors.Is(err, errPortInUse) {
			return port, err
		}
	}
	return 0, fmt.Errorf("the ports %d to %d are in use on this host; choose another with --port", first, lastChosenPort)
}

var errPortInUse = errors.New("is in use on this host")

// check tests a cluster port and the next one, which the peer link uses.
func (t portTest) check(port uint16) error {
	if port == math.MaxUint16 {
		return fmt.Errorf("port %d has no next one for the peer link; choose another with --port", port)
	}
	ports := []uint16{port}
	if port+1 != t.ownPeerLink {
		ports = append(ports, port+1)
	}
	for _, p := range ports {
		err := tryPort(netip.AddrPortFrom(t.bind, p))
		switch {
		case t.reserved[p] || errors.Is(err, syscall.EADDRINUSE):
			return fmt.Errorf("port %d %w; choose two other consecutive ports, and give the first with --port", p, errPortInUse)
		case t.bind.IsValid() && !lan.MayBeOwn(t.bind):
			return fmt.Errorf("%s is not an address of this host; give one with --bind", t.bind)
		case errors.Is(err, syscall.EADDRNOTAVAIL):
			return fmt.Errorf("the cluster cannot use %s, which is in a VRF or still tentative; give another address with --bind", t.bind)
		case err != nil:
			return fmt.Errorf("cannot use port %d (%w); choose another with --port", p, err)
		}
	}
	return nil
}

// tryPort binds a TCP and a UDP socket, and closes them again.
func tryPort(at netip.AddrPort) error {
	tcp, err := net.ListenTCP("tcp", net.TCPAddrFromAddrPort(at))
	if err != nil {
		return err
	}
	defer tcp.Close()
	udp, err := net.ListenUDP("udp", net.UDPAddrFromAddrPort(at))
	if err != nil {
		return err
	}
	return udp.Close()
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
