package api

import (
	"context"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"strings"
	"testing"
)

func TestPanicOfAHandlerIsLogged(t *testing.T) {
	file, err := os.Create(t.TempDir() + "/log")
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	s := &Server{log: slog.New(slog.NewTextHandler(file, nil))}
	server := newLimitedServer(s.log, http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic("a bug") }), apiLimits)
	defer server.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	address := make(chan string, 1)
	report := func(l net.Listener) net.Listener {
		address <- l.Addr().String()
		return l
	}
	go s.keepServing(ctx, server, netip.MustParseAddrPort("127.0.0.1:0"), report, func(error) {})
	client := http.Client{Transport: new(http.Transport)}
	if res, err := client.Get("http://" + <-address); err == nil {
		res.Body.Close()
		t.Fatal("the request has succeeded")
	}
	if log, _ := os.ReadFile(file.Name()); !strings.Contains(string(log), "a bug") {
		t.Errorf("the log is %q, want the panic", log)
	}
}
