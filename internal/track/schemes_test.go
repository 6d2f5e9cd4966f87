package track

import (
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/urlscheme"
	"github.com/keepmesh/keepmesh/lab/slow"
)

// servers has a function for each scheme that starts a server on the loopback interface.
var servers = map[string]func(*testing.T) (url string, stop func()){
	"http": func(*testing.T) (string, func()) {
		s := httptest.NewServer(emptyPage)
		return s.URL, s.Close
	},
	"https": func(*testing.T) (string, func()) {
		s := httptest.NewTLSServer(emptyPage)
		return s.URL, s.Close
	},
	"tcp": func(*testing.T) (string, func()) {
		s := httptest.NewServer(emptyPage)
		return "tcp://" + s.Listener.Addr().String(), s.Close
	},
	"dns": serveDNS,
}

var emptyPage = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

func serveDNS(t *testing.T) (url string, stop func()) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for message := make([]byte, 512); ; {
			size, from, err := conn.ReadFrom(message)
			if err != nil {
				return
			}
			message[2] |= 0x80 // makes the query a reply with NOERROR
			_, _ = conn.WriteTo(message[:size], from)
		}
	}()
	return "dns://" + conn.LocalAddr().String() + "/example.test", func() { conn.Close() }
}

func TestEverySchemeIsParsedRunAndExported(t *testing.T) {
	slow.Test(t) // it needs dig
	for _, scheme := range urlscheme.All {
		if servers[scheme.Name] == nil {
			t.Fatalf("add a server for %s to this test", scheme.Name)
		}
		url, stop := servers[scheme.Name](t)
		text := "vrrp_script chk {\nurl " + url + "\ntls_verify off\n}\n"
		c, problems := config.Load(config.Bundle{Name: "k", Files: []config.BundleFile{{Path: "k", Text: text}}}, config.Options{})
		if len(c.Scripts) != 1 {
			t.Fatal(problems)
		}
		check, err := probe.NewEndpoint(*endpointConfig(&c.Scripts[0].Check), os.ReadFile)
		if err != nil {
			t.Fatal(err)
		}
		exported, _ := c.ForKeepalived()
		script := exported.Scripts[0].Spec.Args
		for _, isUp := range []bool{true, false} {
			result := check.Check(t.Context(), time.Minute)
			output, err := exec.Command(script[0], script[1:]...).CombinedOutput()
			if result.OK != isUp || (err == nil) != isUp {
				t.Errorf("%s is up: %v, but the check says %q, and the script %v %s", url, isUp, result.Reason, err, output)
			}
			stop()
		}
		check.Close()
	}
}
