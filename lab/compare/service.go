package compare

import (
	"io"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	webPort     = 80   // checked by the daemons; replies with the node's name
	idlePort    = 9100 // for connections that stay open
	discardPort = 9
)

// service is the software of a node besides the daemon. It runs in this process, with sockets in
// the host.
type service struct {
	host    *lab.Host
	name    Node
	backend netip.Addr // gets a datagram every second; the zero value if there is none
	ends    *serverEnds

	mu      sync.Mutex
	web     net.Listener // nil while the web service is stopped
	sockets []io.Closer  // open until the host goes down
}

// boot starts the parts that run as long as the host does.
func (s *service) boot() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	idle, err := s.listen(idlePort, func(c net.Conn) { s.ends.add(s.name, c) })
	if err != nil {
		return err
	}
	s.sockets = append(s.sockets, idle)
	if !s.backend.IsValid() {
		return nil
	}
	socket, err := s.host.ListenPacket("udp4", "0.0.0.0:0")
	if err != nil {
		return err
	}
	s.sockets = append(s.sockets, socket)
	go s.talkToBackend(socket)
	return nil
}

// talkToBackend keeps the backend in the node's ARP cache until the socket is closed.
func (s *service) talkToBackend(socket net.PacketConn) {
	to := net.UDPAddrFromAddrPort(netip.AddrPortFrom(s.backend, discardPort))
	for socket.SetWriteDeadline(time.Now().Add(time.Second)) == nil {
		_, _ = socket.WriteTo([]byte(s.name), to) // fails during outages
		time.Sleep(time.Second)
	}
}

// start starts the web service, unless it is running.
func (s *service) start() (err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.web != nil {
		return nil
	}
	s.web, err = s.listen(webPort, func(c net.Conn) {
		_, _ = io.WriteString(c, string(s.name)) // a check has hung up already
		c.Close()
	})
	return err
}

// stop stops the web service.
func (s *service) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.web == nil {
		return
	}
	// Close alone leaves the port open while a child of this process is between fork and exec.
	if raw, err := s.web.(*net.TCPListener).SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.Shutdown(int(fd), syscall.SHUT_RDWR) }) // stopService verifies the effect
	}
	s.web.Close()
	s.web = nil
}

// shutDown closes all sockets of a host that is off.
func (s *service) shutDown() {
	s.stop()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, socket := range s.sockets {
		socket.Close()
	}
	s.sockets = nil
}

func (s *service) listen(port uint16, handle func(net.Conn)) (net.Listener, error) {
	listener, err := s.host.Listen("tcp4", netip.AddrPortFrom(netip.IPv4Unspecified(), port).String())
	if err != nil {
		return nil, err
	}
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			handle(c)
		}
	}()
	return listener, nil
}
