package guest

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"strings"

	"github.com/keepmesh/keepmesh/lab"
)

// pages serves the web pages that the verdicts request.
func (f *farm) pages(h *lab.Host, address string, secret *tls.Config) {
	f.t.Helper()
	l, err := h.Listen("tcp", address)
	if err != nil {
		f.t.Fatal(err)
	}
	if secret != nil {
		l = tls.NewListener(l, secret)
	}
	s := &http.Server{Handler: http.HandlerFunc(answer), ErrorLog: log.New(io.Discard, "", 0)}
	go s.Serve(l)
	f.t.Cleanup(func() { s.Close() })
}

func answer(w http.ResponseWriter, r *http.Request) {
	const host = "www.example.org"
	code := http.StatusOK
	switch {
	case r.URL.Path == "/503":
		code = http.StatusServiceUnavailable
	case r.URL.Path == "/302":
		w.Header().Set("Location", "/ok")
		code = http.StatusFound
	case r.URL.Path == "/host" && r.Host != host,
		r.URL.Path == "/proto" && r.ProtoMinor != 1,
		r.URL.Path == "/sni" && (r.TLS == nil || r.TLS.ServerName != host):
		code = http.StatusNotFound
	}
	w.WriteHeader(code)
	fmt.Fprint(w, greeting)
}

// greeter is an SMTP server that accepts only HELO names that start with "good.".
func (f *farm) greeter(h *lab.Host, address string) {
	f.t.Helper()
	l, err := h.Listen("tcp", address)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go greet(c)
		}
	}()
}

func greet(c net.Conn) {
	defer c.Close()
	fmt.Fprint(c, "220 mail.example.org\r\n")
	in := bufio.NewScanner(c)
	for in.Scan() {
		switch line := in.Text(); {
		case strings.HasPrefix(line, "HELO good."):
			fmt.Fprint(c, "250 welcome\r\n")
		case strings.HasPrefix(line, "QUIT"):
			fmt.Fprint(c, "221 bye\r\n")
			return
		default:
			fmt.Fprint(c, "550 no\r\n")
		}
	}
}

// names is a DNS server that returns NXDOMAIN for names that start with "bad".
func (f *farm) names(h *lab.Host, address string) {
	f.t.Helper()
	f.replies(h, address, func(query []byte) []byte {
		if len(query) < 12 {
			return nil
		}
		reply := append([]byte(nil), query...)
		reply[2] |= 0x80 // it is a response
		if strings.Contains(string(query), "\x03bad") {
			reply[3] |= 3 // NXDOMAIN
		}
		return reply
	})
}

// replies answers each datagram with the result of fn.
func (f *farm) replies(h *lab.Host, address string, fn func([]byte) []byte) {
	f.t.Helper()
	socket, err := h.ListenPacket("udp", address)
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { socket.Close() })
	go func() {
		buf := make([]byte, 2048)
		for {
			n, from, err := socket.ReadFrom(buf)
			if err != nil {
				return
			}
			if reply := fn(buf[:n]); reply != nil {
				_, _ = socket.WriteTo(reply, from)
			}
		}
	}()
}
