package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// refuses runs a command that must fail with a text.
func (f *fleet) refuses(m *member, want string, args ...string) {
	f.t.Helper()
	if code, text := f.cli(m, args...); code == 0 || !strings.Contains(text, want) {
		f.t.Fatalf("%q exits with %d, want %q in: %s", args, code, want, text)
	}
}

func TestOnlyForceMovesToANodeInItsStartupDelay(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, conf: func(n int, text string) string {
		if n == 2 {
			return "global_defs {\n    vrrp_startup_delay 600\n}\n" + text
		}
		return text
	}})
	holder := f.node(1)
	f.start(holder)
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	const delayed = "n2 is in the startup delay for another"
	f.prints(holder, "Served without a spare: "+delayed, "status")
	f.prints(holder, delayed, "status", "--wait", "1ms")
	f.refuses(holder, delayed, "maintenance", "on")
	f.refuses(holder, delayed, "failover", fleetName)
	f.mustCLI(holder, "failover", fleetName, "--force")
	f.holds(fleetVIP, "n2")
}

func TestRealServersCountInStatusAndMoves(t *testing.T) {
	t.Parallel()
	f, servers := shopsWith(t, 2, "", "", fleetOptions{nodes: 2, advert: fast, ipvs: true, conf: func(n int, text string) string {
		if n == 2 {
			text, _, _ = strings.Cut(strings.Replace(text, weightedTracking, "", 1), "virtual_server")
		}
		return text
	}})
	holder := f.node(1)
	f.start(holder)
	f.start(f.node(2))
	f.holds(fleetVIP, "n1")
	f.prints(holder, "Served without a spare: a virtual server would not work on n2", "status")
	f.refuses(holder, "no virtual server", "maintenance", "on")

	f.mustCLI(holder, "lvs", "drain", servers[0].addr)
	servers[0].listener.Close()
	f.balancing(holder, "find the server down", func(rs []status.RealServer) bool { return !rs[0].Alive })
	if _, text := f.cli(holder, "lvs", "undrain", servers[0].addr); !strings.Contains(text, "is still down") {
		t.Errorf("undrain prints: %s", text)
	}
	f.prints(f.node(2), "real server "+servers[0].addr+" of", "status")
	servers[1].listener.Close()
	f.cluster(f.node(2), "have a critical alarm", func(s *status.Status) bool { return s.Code() == 2 })
	servers[0].open(t)
	f.mustCLI(f.node(2), "lvs", "undrain", servers[0].addr, "--wait")
	if _, text := f.cli(holder, "explain", fleetVIP+":80"); !strings.Contains(text, "1 of 2 real servers get connections") {
		t.Errorf("after undrain --wait, explain prints: %s", text)
	}
}
