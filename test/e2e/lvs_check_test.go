package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/md5"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// visits counts the requests that each server received.
type visits struct {
	mu   sync.Mutex
	seen map[string]int
}

func (v *visits) add(what string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.seen[what]++
}

func (v *visits) has(what string) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.seen[what] > 0
}

// page is what the web servers serve.
const page = "<html>all is well</html>\n"

// web serves pages on a listener, and records each request in v.
func web(t *testing.T, l net.Listener, v *visits, name string) {
	s := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		sni := ""
		if r.TLS != nil {
			sni = r.TLS.ServerName
		}
		from, _, _ := net.SplitHostPort(r.RemoteAddr)
		v.add(fmt.Sprintf("%s %s %s host %s sni %s from %s", name, r.Proto, r.URL.Path, r.Host, sni, from))
		if r.URL.Path == "/503" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		fmt.Fprint(w, page)
	})}
	go s.Serve(l)
	t.Cleanup(func() { s.Close() })
}

func certificate(t *testing.T) tls.Certificate {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	tmpl := &x509.Certificate{SerialNumber: big.NewInt(1), NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, tmpl, tmpl, &key.PublicKey, key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// shown writes a client certificate and its encrypted key to a host, and returns the SSL block that
// names them.
func (w *world) shown(h *lab.Host, c tls.Certificate) string {
	w.t.Helper()
	der, err := x509.MarshalECPrivateKey(c.PrivateKey.(*ecdsa.PrivateKey))
	if err != nil {
		w.t.Fatal(err)
	}
	const password = "open sesame"
	//nolint:staticcheck // it is the form that the keyword password is for
	key, err := x509.EncryptPEMBlock(rand.Reader, "EC PRIVATE KEY", der, []byte(password), x509.PEMCipherAES256)
	if err != nil {
		w.t.Fatal(err)
	}
	w.write(h, "/etc/client.pem", 0o644, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})))
	w.write(h, "/etc/client.key", 0o600, string(pem.EncodeToMemory(key)))
	return "SSL {\n    certificate /etc/client.pem\n    key /etc/client.key\n    password \"" + password + "\"\n}\n"
}

// datagrams answers each datagram with the result of reply.
func datagrams(t *testing.T, h *lab.Host, address string, reply func([]byte) []byte) {
	t.Helper()
	c, err := h.ListenPacket("udp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	go func() {
		buf := make([]byte, 2048)
		for {
			n, from, err := c.ReadFrom(buf)
			if err != nil {
				return
			}
			if answer := reply(buf[:n]); answer != nil {
				c.WriteTo(answer, from)
			}
		}
	}()
}

// often holds the timing settings of every checker in the test.
const often = "            warmup 0\n            delay_loop 0.3\n            retry 0\n"

// Every checker probes a real server of its protocol and reports the result.
func TestEveryCheckerProbesItsServer(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.run(h, "ip", "addr", "add", "10.9.0.7/24", "dev", "eth0")
	s := w.host("s1", "eth0", "10.9.0.2/24")
	listen := func(address string) net.Listener {
		t.Helper()
		l, err := s.Listen("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	v := &visits{seen: map[string]int{}}
	web(t, listen("10.9.0.2:80"), v, "http")
	web(t, tls.NewListener(listen("10.9.0.2:443"), &tls.Config{Certificates: []tls.Certificate{certificate(t)}}), v, "https")
	cert := certificate(t)
	web(t, tls.NewListener(listen("10.9.0.2:444"), &tls.Config{Certificates: []tls.Certificate{cert}, ClientAuth: tls.RequireAnyClientCert}), v, "strict")
	relay := w.sink(s, "10.9.0.2:25")
	datagrams(t, s, "10.9.0.2:53", func(q []byte) []byte {
		a := append([]byte(nil), q...)
		a[2] |= 0x80 // an answer
		if strings.Contains(string(q), "\x03bad") {
			a[3] |= 3 // NXDOMAIN
		}
		return a
	})
	datagrams(t, s, "10.9.0.2:7", func(q []byte) []byte {
		v.add("udp " + hex.EncodeToString(q))
		return append([]byte("pong"), q...)
	})
	sum := md5.Sum([]byte(page))
	conf := "virtual_server 10.9.0.80 80 {\n    lvs_sched rr\n    lvs_method NAT\n    protocol TCP\n    virtualhost vs.example\n"
	var want []string
	real := func(port int, state, checker string) {
		conf += fmt.Sprintf("    real_server 10.9.0.%d 80 {\n        %s\n    }\n", port, strings.Replace(checker, "@", often, 1))
		want = append(want, state)
	}
	kind := func(name, lines string) string { return name + " {\n" + lines + "@        }" }
	at := func(port int) string {
		return fmt.Sprintf("            connect_ip 10.9.0.2\n            connect_port %d\n            connect_timeout 2\n", port)
	}
	real(100, "up", kind("TCP_CHECK", at(80)))
	real(101, "down refused", kind("TCP_CHECK", at(81)))
	real(102, "up", kind("HTTP_GET", at(80)+"            bindto 10.9.0.7\n            http_protocol 1.1\n            virtualhost check.example\n"+
		"            url {\n                path /a\n                digest "+hex.EncodeToString(sum[:])+"\n            }\n"+
		"            url {\n                path /503\n                status_code 503\n                virtualhost url.example\n                regex \"all is [a-z]+\"\n            }\n"))
	real(103, "down status 503", kind("HTTP_GET", at(80)+"            url {\n                path /503\n            }\n"))
	real(104, "down digest", kind("HTTP_GET", at(80)+"            url {\n                path /\n                digest 00000000000000000000000000000000\n            }\n"))
	real(105, "down regex", kind("HTTP_GET", at(80)+"            url {\n                path /\n                regex \"well\"\n                regex_no_match\n            }\n"))
	real(106, "up", kind("SSL_GET", at(443)+"            enable_sni\n            url {\n                path /s\n            }\n"))
	real(107, "down", kind("SSL_GET", at(80)+"            url {\n                path /\n            }\n"))
	real(108, "up", kind("SMTP_CHECK", at(25)+"            helo_name me.example\n"))
	real(109, "down", kind("SMTP_CHECK", at(80)))
	real(110, "up", kind("DNS_CHECK", at(53)+"            type A\n            name good.example\n"))
	real(111, "down", kind("DNS_CHECK", at(53)+"            type A\n            name bad.example\n"))
	real(112, "up", kind("UDP_CHECK", at(7)+"            payload 0102\n            require_reply 706f6e67\n            min_reply_length 5\n            max_reply_length 10\n"))
	real(113, "down", kind("UDP_CHECK", at(9)+"            require_reply\n"))
	real(114, "up", kind("PING_CHECK", "            connect_ip 10.9.0.2\n"))
	real(115, "down timed out", kind("PING_CHECK", "            connect_ip 10.9.0.240\n            connect_timeout 0.3\n"))
	real(116, "up", kind("MISC_CHECK", "            misc_path \"/bin/true x\"\n            misc_timeout 2\n"))
	real(117, "down exit 3", kind("MISC_CHECK", "            misc_path \"/bin/sh -c 'exit 3'\"\n            user root\n"))
	real(118, "down timed out", kind("MISC_CHECK", "            misc_path \"/bin/sleep 60\"\n            misc_timeout 1\n"))
	real(119, "up", kind("SSL_GET", at(444)+"            url {\n                path /\n            }\n"))
	conf += "}\n" + w.shown(h, cert)
	w.balancing(h, "global_defs {\n    script_user root\n}\n"+conf)

	state := func(r *status.RealServer) string {
		c := r.Checks[0]
		if c.State == "down" {
			return "down " + c.Reason
		}
		return c.State
	}
	var got []string
	w.eventually("all results", func() bool {
		l := w.lvs(h)
		got = got[:0]
		for i := range want {
			if len(l.VirtualServers) == 0 {
				return false
			}
			got = append(got, state(&l.VirtualServers[0].RealServers[i]))
		}
		for i := range want {
			if !strings.HasPrefix(got[i], want[i]) {
				return false
			}
		}
		return true
	}, func() string {
		var lines []string
		for i := range got {
			lines = append(lines, fmt.Sprintf("\n%d: %q, want %q", 100+i, got[i], want[i]))
		}
		return strings.Join(lines, "")
	})
	for _, what := range []string{
		"http HTTP/1.1 /a host check.example sni  from 10.9.0.7", "http HTTP/1.1 /503 host url.example sni  from 10.9.0.7",
		"http HTTP/1.0 /503 host vs.example sni  from 10.9.0.1", "https HTTP/1.0 /s host vs.example sni vs.example from 10.9.0.1", "udp 0102",
	} {
		w.eventually(what, func() bool { return v.has(what) }, func() string { return fmt.Sprint(v.seen) })
	}
	relay.mu.Lock()
	defer relay.mu.Unlock()
	if len(relay.mails) == 0 || !strings.HasPrefix(relay.mails[0], "HELO me.example\r\nQUIT\r\n") {
		t.Errorf("the relay received %q", relay.mails)
	}
}
