package api

import (
	"bufio"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

func TestMetricsListenerLimitsItsClients(t *testing.T) {
	if virtual.Real() {
		t.Skip("it needs exact timers, so it runs only in virtual time")
	}
	virtual.Test(t, testMetricsListenerLimitsItsClients)
}

func testMetricsListenerLimitsItsClients(t *testing.T) {
	cfg := &config.Mesh{
		DataDir: t.TempDir(), HTTPListen: netip.MustParseAddrPort("127.0.0.1:7980"), MetricsListen: netip.MustParseAddrPort("127.0.0.1:7981"),
	}
	defer newServer(new(fakeNode)).ListenForMetrics(cfg.MetricsListen, nil).Close()
	time.Sleep(time.Second)
	send := func(text string) net.Conn {
		conn, err := sockets.Dial(t.Context(), new(net.Dialer), "tcp", cfg.MetricsListen.String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		go func() { _, _ = io.WriteString(conn, text) }()
		time.Sleep(time.Millisecond)
		return conn
	}
	expectStatus := func(request string, want int) {
		t.Helper()
		response, err := http.ReadResponse(bufio.NewReader(send(request)), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("got status %d, want %d", response.StatusCode, want)
		}
	}
	isClosedWithin := func(conn net.Conn, limit time.Duration) bool {
		_ = conn.SetReadDeadline(time.Now().Add(limit))
		_, err := io.Copy(io.Discard, conn)
		return !errors.Is(err, os.ErrDeadlineExceeded)
	}
	const start = "GET /unknown HTTP/1.1\r\nHost: lb1\r\n"

	expectStatus(start+"Cookie: "+strings.Repeat("x", 20<<10)+"\r\n\r\n", http.StatusRequestHeaderFieldsTooLarge)

	active := send(start + "Content-Length: 9\r\n\r\n")
	var unfinished []net.Conn
	for range maxConnections + 10 {
		unfinished = append(unfinished, send(start))
	}
	expectStatus(start+"\r\n", http.StatusNotFound)
	if !isClosedWithin(unfinished[10], time.Second) {
		t.Error("the number of connections is not limited")
	}
	if isClosedWithin(active, time.Second) {
		t.Error("a connection with a request was closed first")
	}
	if !isClosedWithin(active, metricsLimits.readTimeout) {
		t.Error("an unfinished body does not time out")
	}
}
