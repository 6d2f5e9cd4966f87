package api

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/service/hosttest"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestListenerIsOnLoopbackByDefault(t *testing.T) {
	if got := meshWith(t, "").HTTPListen.String(); got != "127.0.0.1:7980" {
		t.Errorf("http_listen is %s", got)
	}
}

func TestChangeIsRecordedWithTheClientsNameAndAddress(t *testing.T) {
	cfg := config.Mesh{DataDir: t.TempDir()}
	writeTokens(t, cfg.DataDir, threeTokens)
	n := &fakeNode{store: hosttest.NewStore()}
	codeOf(listening(newServer(n), cfg), "PUT /v1/kv?key=k", tokenOf(mayOperate))
	if len(n.events) != 1 || !strings.HasSuffix(n.events[0], "ops from 192.0.2.1:1234 wrote the value k") {
		t.Errorf("the events are %q", n.events)
	}
}

func TestAPIListenerLimitsItsClients(t *testing.T) {
	if virtual.Real() {
		t.Skip("it needs exact timers, so it runs only in virtual time")
	}
	virtual.Test(t, func(t *testing.T) {
		cfg := &config.Mesh{
			DataDir: t.TempDir(), HTTPListen: netip.MustParseAddrPort("127.0.0.1:7980"), MetricsListen: netip.MustParseAddrPort("127.0.0.1:7981"),
		}
		defer newServer(new(fakeNode)).Listen(cfg, t.TempDir()).Close()
		defer newServer(new(fakeNode)).ListenForMetrics(cfg.MetricsListen, nil).Close()
		time.Sleep(time.Second)
		send := func(to netip.AddrPort, headers string) net.Conn {
			conn, err := sockets.Dial(t.Context(), new(net.Dialer), "tcp", to.String())
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { conn.Close() })
			go io.WriteString(conn, "GET /unknown HTTP/1.1\r\nHost: localhost\r\n"+headers)
			time.Sleep(time.Millisecond)
			return conn
		}
		isClosedWithin := func(conn net.Conn, limit time.Duration) bool {
			conn.SetReadDeadline(time.Now().Add(limit))
			_, err := io.Copy(io.Discard, conn)
			return !errors.Is(err, os.ErrDeadlineExceeded)
		}

		var unfinished []net.Conn
		for range 257 {
			unfinished = append(unfinished, send(cfg.HTTPListen, ""))
		}
		if !isClosedWithin(unfinished[0], time.Second) || isClosedWithin(unfinished[1], time.Second) {
			t.Error("the listener does not keep exactly the newest 256 connections")
		}
		for size, want := range map[int]string{63 << 10: " 404 ", 72 << 10: " 431 "} {
			conn := send(cfg.HTTPListen, "Cookie: "+strings.Repeat("x", size)+"\r\n\r\n")
			if line, err := bufio.NewReader(conn).ReadString('\n'); !strings.Contains(line, want) {
				t.Errorf("a header of %d bytes gets %q, %v", size, line, err)
			}
		}
		for listener, limit := range map[netip.AddrPort]time.Duration{cfg.HTTPListen: time.Minute, cfg.MetricsListen: 10 * time.Second} {
			conn := send(listener, "Content-Length: 9\r\n\r\n")
			if isClosedWithin(conn, limit-time.Second) || !isClosedWithin(conn, 2*time.Second) {
				t.Errorf("%s does not wait %s for a body", listener, limit)
			}
		}
	})
}
