package netif

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"
)

// connected returns both ends of a connection from the peer to an IPv6 socket of ours.
func (l *lan) connected(to string) (server, client net.Conn) {
	l.t.Helper()
	listener, err := net.Listen("tcp", ":0")
	if err != nil {
		l.t.Fatal(err)
	}
	defer listener.Close()
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	l.atPeer(func() { client, err = net.DialTimeout("tcp", net.JoinHostPort(to, port), waitTimeout) })
	if err == nil {
		server, err = listener.Accept()
	}
	if err != nil {
		l.t.Fatal(err)
	}
	for _, c := range []net.Conn{server, client} {
		l.t.Cleanup(func() { c.Close() })
		_ = c.SetDeadline(time.Now().Add(waitTimeout))
		_ = c.(*net.TCPConn).SetKeepAlive(false)
	}
	return server, client
}

func TestSocketsAreListedClosedAndTickled(t *testing.T) {
	for ours, theirs := range map[string]string{"10.0.0.1/24": "10.0.0.2/24", "fd00::1/64": "fd00::2/64"} {
		t.Run(ours, func(t *testing.T) {
			l, addr := newLAN(t), ZonedAddr{IP: netip.MustParsePrefix(ours).Addr()}
			setLocal := func(verb string, want bool) {
				ip(t, "addr "+verb+" "+ours+" dev eth0")
				eventually(t, "the address to change", func() bool { local, err := addr.IsLocal(); return err == nil && local == want })
			}
			setLocal("add", true)
			l.atPeer(func() {
				ip(t, "addr add "+theirs+" dev peer0")
				eventually(t, "the peer's address", func() bool { local, _ := ZonedAddr{IP: netip.MustParsePrefix(theirs).Addr()}.IsLocal(); return local })
			})
			server, client := l.connected(addr.IP.String())
			sockets, err := OpenSockets()
			require(t, "needs sock_diag", err)
			defer sockets.Close()
			require(t, "needs CONFIG_INET_DIAG_DESTROY", sockets.CanDestroy())
			var all []Socket
			if err := sockets.List(func(s *Socket) { all = append(all, *s) }); err != nil || len(all) != 1 {
				t.Fatalf("%d sockets, %v", len(all), err)
			}
			s := all[0]
			if s.Local().String() != client.RemoteAddr().String() || s.Remote().String() != client.LocalAddr().String() {
				t.Fatalf("listed as %v to %v", s.Local(), s.Remote())
			}
			tickle := func() {
				tickler, err := OpenTickler(addr)
				if err != nil {
					t.Fatal(err)
				}
				defer tickler.Close()
				if err := tickler.Tickle(s.Local().Port(), s.Remote()); err != nil {
					t.Fatal(err)
				}
			}

			tickle()
			other := s
			other.id[diagIDSize-8]++ // the cookie
			if n, err := sockets.Destroy([]Socket{other}); n != 0 || err != nil {
				t.Errorf("another cookie closes %d sockets, %v", n, err)
			}
			_, _ = server.Write([]byte{0})
			if _, err := client.Read(make([]byte, 1)); err != nil {
				t.Fatalf("a working connection has ended: %v", err)
			}

			setLocal("del", false)
			if n, err := sockets.Destroy([]Socket{s, s}); n != 1 || err != nil {
				t.Errorf("closed %d sockets, %v", n, err)
			}
			if _, err := server.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNABORTED) {
				t.Errorf("the server reads %v", err)
			}
			setLocal("add", true)
			eventually(t, "the client's reset", func() bool {
				tickle() // repeated, because the client replies at most twice a second
				_ = client.SetDeadline(time.Now().Add(100 * time.Millisecond))
				_, err := client.Read(make([]byte, 1))
				return errors.Is(err, syscall.ECONNRESET)
			})
		})
	}
}

func TestWhichAddressesAreLocal(t *testing.T) {
	l := newLAN(t)
	l.cable("eth1", "peer1")
	ip(t, "addr add fe80::1/64 dev eth0 nodad")
	ip(t, "route add local 10.1.0.0/24 dev lo")
	ip(t, "route add blackhole 10.2.0.0/24")
	for _, c := range []struct {
		ip, dev string
		want    bool
	}{{"fe80::1", "eth0", true}, {"fe80::1", "eth1", false}, {"10.1.0.1", "eth0", true}, {"10.2.0.1", "eth0", false}, {"fd00::1", "eth0", false}} {
		addr, err := ZonedOn(netip.MustParseAddr(c.ip), c.dev)
		if err != nil {
			t.Fatal(err)
		}
		eventually(t, c.ip+" on "+c.dev, func() bool { local, err := addr.IsLocal(); return err == nil && local == c.want })
	}
}
