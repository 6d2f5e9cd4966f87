package takeover

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

// listeners has a listener on port 22, and a connection from port 443.
const listeners = "  sl  local_address rem_address   st\n   0: 00000000:0016 00000000:0000 0A\n   1: 0100000A:01BB 0200000A:9C40 01\n"

// udpSockets has a connected socket on port 123, and then a listener on port 53.
const udpSockets = "  sl  local_address rem_address   st\n   0: 0100000A:007B 0200000A:007B 01\n   1: 00000000:0035 00000000:0000 07\n"

// strictHost returns a host with vrrp_strict, on whose LAN only the given address and port answers.
func strictHost(t *testing.T, instanceLines, more, answering string) *host {
	t.Helper()
	h := newHost(t, "")
	text := "global_defs {\nvrrp_strict\n}\nvrrp_instance VI {\ninterface eth0\nvirtual_router_id 1\n" + instanceLines + "\nvirtual_ipaddress {\n10.0.0.100\n}\n}\n" + more
	h.put(config.DefaultFile, hostFile{text: text, mode: 0o644})
	h.put("/proc/net/tcp", hostFile{text: listeners, mode: 0o644})
	h.put("/proc/net/udp", hostFile{text: udpSockets, mode: 0o644})
	h.hasIP = func(netip.Addr) bool { return false }
	h.answers = func(ctx context.Context, to netip.AddrPort) bool {
		if to.String() != answering {
			<-ctx.Done()
		}
		return ctx.Err() == nil
	}
	return h
}

func TestTakeoverDoesNotDropTrafficThatIsAnswered(t *testing.T) {
	const refuses, warns = "is answered today", "could not tell"
	const server = " {\nreal_server 10.0.1.1 80 {\n}\n}\n"
	for name, c := range map[string]struct {
		lines, more, answering string
		localState             string // of the instance, if this host has the address
		want                   string
	}{
		"a gateway":           {want: warns},
		"a listener's port":   {answering: "10.0.0.100:22", want: refuses},
		"a connection's port": {answering: "10.0.0.100:443", want: warns},
		"a UDP service":       {answering: "10.0.0.100:53", want: refuses},
		"a UDP client":        {answering: "10.0.0.100:123", want: warns},
		"a virtual server":    {more: "virtual_server 10.0.0.100 80" + server, answering: "10.0.0.100:80", want: refuses},
		"a group's range":     {more: "virtual_server_group g {\n10.0.0.99-101 80\n}\nvirtual_server group g" + server, answering: "10.0.0.100:80", want: refuses},
		"an excluded address": {lines: "virtual_ipaddress_excluded {\nfe80::1\n}", answering: "[fe80::1%eth0]:22", want: refuses},
		"no_accept":           {lines: "no_accept", answering: "10.0.0.100:22"},
		"an address owner":    {lines: "priority 255", answering: "10.0.0.100:22"},
		"the holder":          {localState: "MASTER", answering: "10.0.0.100:22", want: refuses},
		"the holder of a link-local address": {
			lines: "virtual_ipaddress_excluded {\nfe80::1\n}", localState: "MASTER", answering: "[fe80::1%eth0]:22", want: warns,
		},
		"a backup has it too": {localState: "BACKUP", answering: "10.0.0.100:22", want: warns},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				h := strictHost(t, c.lines, c.more, c.answering)
				h.hasIP = func(netip.Addr) bool { return c.localState != "" }
				h.dumps = func(string, *config.Config) (string, error) {
					return " VRRP Instance = VI\n   State = " + c.localState + "\n", nil
				}
				err := h.forward()
				said := h.output.String()
				if (err != nil) != (c.want == refuses) || !strings.Contains(said, c.want) || (c.want == "" && strings.Contains(said, "vrrp_strict")) {
					t.Errorf("got %v, want %q in:\n%s", err, c.want, said)
				}
				h.anyway = true
				h.expect(t, h.forward(), "", "keepmesh", 1)
			})
		})
	}
}

func TestProbesOfManyAddressesTakeTwoSeconds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		excluded := "virtual_ipaddress_excluded {\n"
		for n := range 1000 {
			excluded += fmt.Sprintf("10.1.%d.%d\n", n/250, n%250+1)
		}
		h := strictHost(t, excluded+"}", "", "10.1.3.250:22")
		state, _ := h.readHost()
		began := time.Now()
		if answered, silent := h.probeDropped(state); len(answered) != 1 || len(silent) != 1000 || time.Since(began) != probeTime {
			t.Errorf("after %s, %v have answered and %d have not", time.Since(began), answered, len(silent))
		}
	})
}

func TestConnectionAndResetAreAnswers(t *testing.T) {
	l, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	at := netip.MustParseAddrPort(l.Addr().String())
	if !answersTCP(t.Context(), at) {
		t.Error("a connection is no answer")
	}
	l.Close()
	if !answersTCP(t.Context(), at) {
		t.Error("a reset is no answer")
	}
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	if answersTCP(expired, at) {
		t.Error("a timeout is an answer")
	}
}
