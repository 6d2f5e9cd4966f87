package link

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// connectFrom opens a TCP connection from the nth loopback address. The listeners have the first.
func connectFrom(t *testing.T, n int, to *Listener) net.Conn {
	t.Helper()
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, byte(n>>8), byte(n))}}
	conn, err := sockets.Dial(t.Context(), dialer, "tcp", to.Addrs()[0].String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { conn.Close() })
	return conn
}

// roundTrip checks a stream to echo.
func roundTrip(conn net.Conn) error {
	conn.SetDeadline(time.Now().Add(4 * handshakeTimeout))
	if _, err := conn.Write([]byte{1}); err != nil {
		return err
	}
	_, err := conn.Read(make([]byte, 1))
	return err
}

func countOpen(conns []net.Conn) (open int) {
	time.Sleep(100 * time.Millisecond)
	for _, conn := range conns {
		conn.SetReadDeadline(time.Now().Add(5 * time.Millisecond))
		if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
			open++
		}
	}
	return open
}

func memberAndServer(t *testing.T) (member, server *Listener) {
	server, _ = listen(t, identity(t, "edge", "lb1", keyA))
	member, _ = listen(t, identity(t, "edge", "lb2", keyA))
	echo(t, server, Raft)
	return member, server
}

// A distant member's handshake is still in progress while the others connect.
func TestIdleConnectionsKeepNoMemberOut(t *testing.T) {
	for name, hosts := range map[string]int{"one host and a new member": 1, "many hosts and a known member": 300} {
		virtual.Run(t, name, func(t *testing.T) {
			member, server := memberAndServer(t)
			connect := func() net.Conn { return tls.Client(connectFrom(t, 1, server), member.config(Raft)) }
			if hosts > 1 {
				if err := roundTrip(connect()); err != nil {
					t.Fatal(err)
				}
			}
			early := connect()
			var idle []net.Conn
			for n := range 300 {
				idle = append(idle, connectFrom(t, 2+n%hosts, server))
			}
			if err := errors.Join(roundTrip(connect()), roundTrip(early)); err != nil {
				t.Errorf("the member is locked out: %v", err)
			}
			if open := countOpen(idle[:8]); open == 8 {
				t.Error("the oldest connections are still open")
			}
		})
	}
}

func TestJoinsWithoutAnInvitationAreLimited(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		host, server := memberAndServer(t)
		arrived := make(chan context.Context)
		server.Welcome(func(ctx context.Context, request []byte) (any, error) {
			if string(request) == "valid" {
				MarkInvited(ctx)
			}
			arrived <- ctx
			<-ctx.Done()
			return nil, ctx.Err()
		})
		join := func(request string) context.Context {
			if err := WriteMessage(tls.Client(connectFrom(t, 2, server), host.config(Join)), []byte(request)); err != nil {
				t.Fatal(err)
			}
			return <-arrived
		}
		invited, oldest := join("valid"), join("invalid")
		for range maxPending {
			join("invalid")
		}
		if invited.Err() != nil || oldest.Err() == nil {
			t.Errorf("the invited host got %v and the oldest other one %v, want only the latter to end", invited.Err(), oldest.Err())
		}
	})
}

func TestDataBeforeAuthenticationIsLimited(t *testing.T) {
	c := &incomingConn{Conn: &recordedConn{in: bytes.NewReader(make([]byte, 3*maxPendingBytes))}, pending: new(pendingConns)}
	if n, err := io.Copy(io.Discard, c); n != maxPendingBytes || !errors.Is(err, errTooMuchData) {
		t.Errorf("before authentication: %d bytes, %v", n, err)
	}
	c.markAuthenticated()
	if _, err := io.Copy(io.Discard, c); err != nil {
		t.Errorf("after authentication: %v", err)
	}
}

func TestRefusedHostsShareOneLogLine(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		server, log := listen(t, identity(t, "edge", "lb1", keyA))
		echo(t, server, Raft)
		for n := range 5 {
			other, _ := listen(t, identity(t, "edge", fmt.Sprint("host", n), keyB))
			if roundTrip(tls.Client(connectFrom(t, 2+n, server), other.config(Raft))) == nil {
				t.Fatal("a host with another key was admitted")
			}
		}
		waitForLine(t, log, "node refused")
		if strings.Count(log.String(), "\n") != 1 {
			t.Errorf("the log has:\n%s", log)
		}
	})
}

// flippingConn flips one bit of the stream that is written to it.
type flippingConn struct {
	net.Conn
	bit     int
	written int
	// isIgnored is set if the bit is in the version of an unencrypted record; see RFC 8446, section 5.1.
	isIgnored bool
}

func (c *flippingConn) Write(b []byte) (int, error) {
	if at := c.bit/8 - c.written; at >= 0 && at < len(b) {
		c.isIgnored = at == 1 || at == 2
		b = bytes.Clone(b)
		b[at] ^= 1 << (c.bit % 8)
	}
	c.written += len(b)
	return c.Conn.Write(b)
}

func TestFlippedBitsOfAStreamAreRefused(t *testing.T) { flipBitsOfAStream(t, 61) }

func TestEveryFlippedBitOfAStreamIsRefused(t *testing.T) {
	slow.Test(t)
	flipBitsOfAStream(t, 1)
}

// flipBitsOfAStream damages a member's handshake and first message, at every stride-th bit.
func flipBitsOfAStream(t *testing.T, stride int) {
	if virtual.Real() {
		stride = 997 // a damaged length takes the whole timeout
	}
	virtual.Test(t, func(t *testing.T) {
		member, server := memberAndServer(t)
		config := member.config(Raft)
		config.CurvePreferences = []tls.CurveID{tls.X25519} // the shortest handshake
		for bit := 0; ; bit += stride {
			conn := &flippingConn{Conn: connectFrom(t, 1, server), bit: bit}
			err := roundTrip(tls.Client(conn, config))
			conn.Close()
			if isIntact := bit/8 >= conn.written; isIntact {
				if err != nil {
					t.Errorf("an intact stream fails: %v", err)
				}
				return
			}
			if err == nil && !conn.isIgnored {
				t.Errorf("bit %d flipped: accepted", bit)
			}
		}
	})
}

// Whatever a host without the key sends, before or inside TLS, its connection ends and members are served.
func FuzzClusterPort(f *testing.F) {
	hello := &recordedConn{in: new(bytes.Buffer)}
	_ = tls.Client(hello, &tls.Config{ServerName: "lb1", NextProtos: []string{Raft}}).Handshake() // it gets no reply
	f.Add(append(hello.out.Bytes(), "no record"...), "")
	f.Add([]byte("\x00\x00\x00\x02{}"), Join)
	f.Add([]byte{1}, Raft)
	f.Fuzz(func(t *testing.T, data []byte, protocol string) {
		virtual.Test(t, func(t *testing.T) {
			member, server := memberAndServer(t)
			server.Welcome(func(context.Context, []byte) (any, error) { return nil, ErrNotInvited })
			conn := connectFrom(t, 2, server)
			if protocol != "" {
				other, _ := listen(t, identity(t, "edge", "other", keyB))
				conn = tls.Client(conn, other.config(protocol))
			}
			conn.SetDeadline(time.Now().Add(2 * welcomeTime))
			_, _ = conn.Write(data) // the server may have closed
			if _, err := io.Copy(io.Discard, conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the connection stays open")
			}
			if err := roundTrip(tls.Client(connectFrom(t, 1, server), member.config(Raft))); err != nil {
				t.Errorf("a member is not served: %v", err)
			}
		})
	})
}
