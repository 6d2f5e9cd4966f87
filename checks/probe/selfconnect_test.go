package probe

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

func TestChecksDoNotConnectToThemselves(t *testing.T) {
	testnet.RequireSysctls(t)
	const sysctl = "/proc/sys/net/ipv4/ip_local_port_range" // of the tests' own namespace
	before, err := os.ReadFile(sysctl)
	if err == nil {
		err = os.WriteFile(sysctl, []byte("8404 8407"), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer os.WriteFile(sysctl, before, 0)
	d := newHarness(t)
	for _, to := range []string{"127.0.0.1:8404", "[::1]:8404", "10.9.0.1:8404"} {
		e := endpoint(t, EndpointConfig{URL: "tcp://" + to})
		conn := Conn{To: netip.MustParseAddrPort(to), Timeout: longTimeout}
		for range 30 {
			wantCheck(t, e, false, "connection refused")
			for _, target := range []Target{&TCP{Conn: conn}, &UDP{Conn: conn}} {
				if got := d.ask(target); !strings.HasPrefix(got, "down") {
					t.Fatalf("%T of %s without a service: %s", target, to, got)
				}
			}
		}
		l, err := net.Listen("tcp", to)
		if err != nil {
			t.Fatalf("the service cannot start: %v", err)
		}
		l.Close()
	}
}
