package main

import (
	"context"
	"encoding/pem"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const (
	// scriptCheck is the check of deploy/examples/check-script.conf.
	scriptCheck = "global_defs {\n script_user root\n}\nvrrp_script chk {\n" +
		" script \"/usr/bin/curl -fsS -o /dev/null -m 1 http://127.0.0.1/health\"\n interval 2\n timeout 2\n fall 2\n rise 2\n weight -60\n}\n"
	// tunedCheck is the fastest script of keepalived 2.2.7, whose intervals are whole seconds. Without a
	// weight, the first failure makes the holder resign.
	tunedCheck = "global_defs {\n script_user root\n}\nvrrp_script chk {\n" +
		" script \"/usr/bin/curl -fsS -o /dev/null -m 1 http://127.0.0.1/health\"\n interval 1\n timeout 1\n fall 1\n rise 2\n}\n"
	builtInCheck = "vrrp_script chk {\n url http://127.0.0.1/health\n interval 0.2\n fall 2\n rise 2\n}\n"
)

// serviceDies measures for how long a client is not served after the holder's web server dies.
func serviceDies(ctx context.Context, b *bench, s setup) {
	atOnce([]string{keepalived, tuned, unfenced, meshed, speedQuick}, func(name string) {
		s := s
		switch name {
		case keepalived:
			s.check = scriptCheck
		case tuned:
			s.check = tunedCheck
		default:
			s.check = builtInCheck
		}
		b.with(ctx, name, s, []int{150, 100, 50}, func(y *system) { y.losesService(ctx) })
	})
}

func (y *system) losesService(ctx context.Context) {
	holder, client := y.nodes[0], y.client(ctx)
	for _, n := range y.nodes[1:] {
		defer n.serveHTTP().Close()
	}
	server := holder.serveHTTP()
	defer func() { server.Close() }()
	y.settled(ctx)

	row, want := y.row("service dies on the holder: client is served again after", "ms"), y.times(3, 20, 40)
	for n := 0; len(row.Samples) < want && n < 2*want; n++ {
		within(ctx, 2*waitTimeout, func(ctx context.Context) {
			until(ctx, 0, func() (bool, string) { return y.steady(ctx) == holder, "the first node does not hold" })
			y.whole(ctx, holder)
			awaitService(ctx, client)
			sleep(ctx, rand.N(2*time.Second)) // any phase of the checks and adverts

			window, from := watch(), lab.Now()
			check(server.Close())
			awaitService(ctx, client)
			took := lab.Now() - from
			if y.isKeepalived() {
				row.note(ms(took)) // hardly any window of several seconds is free of stolen time
			} else {
				row.take(window(), ms(took))
			}
			server = holder.serveHTTP()
		})
	}
}

func (n *node) serveHTTP() *http.Server {
	server := &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Second}
	listener := must(n.host.Listen("tcp4", "0.0.0.0:80"))
	go func() { _ = server.Serve(listener) }() // it returns when the server is closed
	return server
}

// awaitService sends requests to the address until one succeeds. Their timeout is short, so that a
// lost SYN does not add TCP's retransmission time to the result.
func awaitService(ctx context.Context, client *lab.Host) {
	until(ctx, 5*time.Millisecond, func() (bool, string) {
		ctx, cancel := context.WithTimeout(ctx, 25*time.Millisecond)
		defer cancel()
		err := client.Get(ctx, "http://"+vip(0).String()+"/", io.Discard)
		return err == nil, fmt.Sprint("the client is not served: ", err)
	})
}

// checkCost measures the CPU time of a node with ten built-in checks a second, and without any.
func checkCost(ctx context.Context, b *bench, s setup) {
	for _, url := range []string{"", "tcp://127.0.0.1:80", "http://127.0.0.1/health", "https://127.0.0.1/health"} {
		label := "no check"
		if url != "" {
			label = "10/s " + url
			s.check = "vrrp_script chk {\n url " + url + "\n interval 0.1\n timeout 1\n"
			if strings.HasPrefix(url, "https") {
				s.check += " tls_ca /etc/ca.pem\n"
			}
			s.check += "}\n"
		}
		b.with(ctx, keepmesh, s, []int{150}, func(y *system) {
			n := y.nodes[0]
			defer n.serveHTTP().Close()
			defer n.serveHTTPS("/etc/ca.pem").Close()
			y.settled(ctx)
			pids := n.pids()
			for range b.times(1, 5, 10) {
				used, from := cpu(pids), lab.Now()
				sleep(ctx, 10*time.Second)
				y.row("CPU of a node, "+label, "% of a core").note(100 * float64(cpu(pids)-used) / float64(lab.Now()-from))
			}
		})
	}
}

// serveHTTPS serves with a self-signed certificate, which it writes to the host's caFile.
func (n *node) serveHTTPS(caFile string) *httptest.Server {
	server := &httptest.Server{
		Listener: must(n.host.Listen("tcp4", "127.0.0.1:443")),
		Config:   &http.Server{Handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), ReadHeaderTimeout: time.Second},
	}
	server.StartTLS()
	check(n.host.WriteFile(caFile, 0o644, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
	return server
}
