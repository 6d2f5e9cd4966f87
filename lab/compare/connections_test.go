package compare

import (
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/lab/script"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

func TestResetConnectionsAreNotConfusedWithLaterOnes(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	// The ephemeral ports are enough for one batch but not for two, so the kernel would reuse some.
	const firstPort = 40000
	testnet.RequireSysctls(t)
	script.Check(os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", fmt.Append(nil, firstPort, firstPort+batchSize), 0))
	loopback := script.Must(netlink.LinkByName("lo"))
	script.Check(netlink.AddrAdd(loopback, &netlink.Addr{IPNet: netlink.NewIPNet(floating.AsSlice())}))
	listener := script.Must(net.ListenTCP("tcp4", &net.TCPAddr{Port: idlePort}))
	defer listener.Close()
	deadline := time.Now().Add(settleTimeout)
	script.Check(listener.SetDeadline(deadline))

	servers := &serverEnds{}
	clients := &clientEnds{dialer: &idleDialer{inNetwork: func(dial func() error) error { return dial() }}}
	connectTo := func(n Node) {
		clients.openWithin(t.Context(), settleTimeout)
		for range batchSize {
			servers.add(n, script.Must(listener.Accept()))
		}
	}
	connectTo(LB1)
	firstBatch := clients.opened()
	servers.closeOn(LB1)
	for _, conn := range firstBatch {
		script.Check(conn.SetReadDeadline(deadline))
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
			t.Fatalf("the client reads %v, want a reset", err)
		}
	}
	connectTo(LB2)
	want := Connections{Opened: 2 * batchSize, Lost: batchSize, LostFromBefore: batchSize}
	if got := clients.judge(servers, LB2); got != want {
		t.Errorf("after a clean move: got %+v, want %+v", got, want)
	}

	closeSilently(clients.opened()[batchSize])
	want = Connections{Opened: 2 * batchSize, Lost: batchSize + 1, LostFromBefore: batchSize, Orphaned: 1, LostOnHolder: 1}
	if got := clients.judge(servers, LB2); got != want {
		t.Errorf("after a client vanished: got %+v, want %+v", got, want)
	}
}

// closeSilently closes a connection in repair mode, which sends nothing to the other end.
func closeSilently(conn net.Conn) {
	raw := script.Must(conn.(*net.TCPConn).SyscallConn())
	script.Check(raw.Control(func(fd uintptr) {
		script.Check(unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_REPAIR, unix.TCP_REPAIR_ON))
	}))
	script.Check(conn.Close())
}
