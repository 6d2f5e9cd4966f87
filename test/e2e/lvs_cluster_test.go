package e2e

import (
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// prints waits until a command's output contains want, ignoring line breaks, and returns its exit
// code.
func (f *fleet) prints(m *member, want string, args ...string) (code int) {
	f.t.Helper()
	var text string
	f.eventually(strings.Join(args, " ")+" to print "+want, func() bool {
		code, text = f.cli(m, args...)
		return strings.Contains(strings.Join(strings.Fields(text), " "), want)
	}, func() string { return text })
	return code
}

// blockShops makes a node's connections to the real servers on these ports fail.
func (f *fleet) blockShops(m *member, ports string) {
	f.t.Helper()
	f.run(m.Host, "nft", "add table inet cut; add chain inet cut out { type filter hook output priority 0; }; add rule inet cut out ip daddr 10.7.0.200 tcp dport "+ports+" reject with tcp reset")
}

// Every node shows the holder's table, and the commands and the page know of the paths that only
// one director has lost.
func TestDirectorsShareOneView(t *testing.T) {
	t.Parallel()
	needChromium(t)
	f, _ := shopsWith(t, 2, "health_agreement k_of_n 3", "", fleetOptions{ipvs: true, mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 127.0.0.1:9100", 1)
	}})
	f.startAll()
	holder, second, third := f.node(1), f.node(2), f.node(3)
	f.balancing(third, "know three results", func(rs []status.RealServer) bool { c := rs[1].Checks[0].Shared; return c != nil && c.Nodes == 3 })
	f.prints(third, "served by n1", "lvs")

	// Of two simultaneous drains, one finds that its server is the last.
	var codes [2]int
	var all sync.WaitGroup
	all.Go(func() { codes[0], _ = f.cli(second, "lvs", "drain", "10.7.0.200:8001") })
	all.Go(func() { codes[1], _ = f.cli(third, "lvs", "drain", "10.7.0.200:8002") })
	all.Wait()
	if codes[0]+codes[1] != 1 {
		t.Errorf("the drains exit with %v", codes)
	}
	f.prints(second, "the drain is complete", "lvs", "drain", "10.7.0.200:"+phrase.Either(codes[0] == 0, "8002", "8001"), "--force", "--wait")
	f.mustCLI(third, "lvs", "undrain", "10.7.0.200")

	f.blockShops(second, "{ 8001, 8002 }")
	f.blockShops(holder, "8001")
	f.prints(third, "checks disagree: 10.7.0.200:8002 is down on n2", "explain", fleetVIP+":80")
	if code := f.prints(third, "n1: ["+fleetVIP+"]:tcp:80 sends clients to 10.7.0.200:8001 although", "status", "--check"); code != 1 {
		t.Errorf("status --check exits with %d", code)
	}
	f.prints(third, "n2: all real servers of", "status")
	if code, text := f.cli(third, "failover", fleetName, "--to", "n2"); code == 0 || !strings.Contains(text, "reaches none of the real servers") {
		t.Errorf("failover exits with %d: %s", code, text)
	}
	if code, text := f.cli(third, "maintenance", "on", "n1"); code == 0 || !strings.Contains(text, "n2 would take over VI_1, but it reaches none") {
		t.Errorf("maintenance exits with %d: %s", code, text)
	}

	b := f.browse(third.Host, "http://127.0.0.1:9100/")
	b.shows("#services h3", "served by n1")
	b.shows("#services", "Checks disagree: down on n2")
	b.picture("balancing", 1200, 1100, "light")
	b.picture("balancing-phone", 390, 1900, "light")
}
