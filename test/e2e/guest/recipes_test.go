package guest

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/console"
)

// The recipes for load balancing need IPVS, so they run here and not in deploy/recipes.
func TestRecipes(t *testing.T) {
	if os.Getenv("KEEPMESH_RECIPES") == "" {
		t.Skip("runs in make recipes")
	}
	install(t, binary, "/usr/local/bin/keepmesh")
	install(t, "../../../deploy/examples", "/usr/share/doc/keepmesh/examples")
	t.Run("DR", func(t *testing.T) { followRecipe(t, "lvs-dr.md", inside+" 10.0.0.200/24", "10.0.0.100:80") })
	t.Run("NAT", func(t *testing.T) { followRecipe(t, "lvs-nat.md", outside+" 203.0.113.200/24", "203.0.113.100:80") })
}

// The manual's block with a virtual_server is a whole configuration.
func TestLoadBalancerOfTheManual(t *testing.T) {
	text, err := os.ReadFile("../../../docs/load-balancing.md")
	conf := regexp.MustCompile("```conf\n([^`]*virtual_server [^`]*)```").FindSubmatch(text)
	if conf == nil {
		t.Fatalf("the page has no block with a virtual_server (%v)", err)
	}
	const address = "10.0.0.100"
	install(t, binary, "/usr/local/bin/keepmesh")
	f := newFarm(t)
	hosts := f.recipeHosts(inside+" 10.0.0.200/24", string(conf[1]))
	for _, web := range hosts["web"] {
		f.run(web, "sh", "-c", "sysctl net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2 && ip address add "+address+"/32 dev lo")
	}
	holder, backup := hosts["lb1"][0], hosts["lb2"][0]
	f.perform(holder, console.Step{Command: "keepmesh status", Output: []string{"Balanced connections of VI_web: ... has a complete copy."}})
	if holds, _ := backup.Holds(netip.MustParseAddr(address)); holds { // with nopreempt, the first to start holds it
		holder, backup = backup, holder
	}
	open := f.dial(hosts["client"][0], address+":80")
	f.perform(holder, console.Step{Command: "keepmesh failover VI_web --to " + backup.Name()})
	f.holder(address, backup, holder)
	f.stillServes(open)
}

// install links a file to where the package would put it.
func install(t *testing.T, from, to string) {
	t.Helper()
	from, err := filepath.Abs(from)
	if err == nil {
		err = errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.Symlink(from, to))
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { os.Remove(to) })
}

// recipeHosts returns the hosts that the recipes start from, by prompt.
func (f *farm) recipeHosts(clientPort, conf string) map[string][]*lab.Host {
	f.t.Helper()
	hosts := map[string][]*lab.Host{"client": {f.host(machine{name: "client", ports: []string{clientPort}})}}
	for n := 1; n <= 2; n++ {
		web := f.host(machine{name: fmt.Sprint("web", n), ports: []string{fmt.Sprintf("%s 10.0.0.2%d/24", inside, n)}})
		f.serve(web, ":80")
		lb := f.host(machine{name: fmt.Sprint("lb", n), ports: []string{fmt.Sprintf("%s 10.0.0.1%d/24", inside, n), fmt.Sprintf("%s 203.0.113.1%d/24", outside, n)}})
		f.start(f.member(lb, fmt.Sprint("10.0.0.1", n), "10.0.0.11 10.0.0.12"), lb, conf)
		for _, h := range []*lab.Host{web, lb} {
			f.run(h, "mkdir", "-p", "/etc/sysctl.d", "/etc/modules-load.d")
		}
		hosts["web"], hosts["all"], hosts[lb.Name()] = append(hosts["web"], web), append(hosts["all"], lb), []*lab.Host{lb}
	}
	f.perform(hosts["lb1"][0], console.Step{Command: "keepmesh status", Output: []string{"... edge: 2 of 2 nodes, quorum held..."}})
	return hosts
}

func followRecipe(t *testing.T, page, clientPort, address string) {
	text, err := os.ReadFile("../../../docs/recipes/" + page)
	if err != nil {
		t.Fatal(err)
	}
	f := newFarm(t)
	hosts, moves := f.recipeHosts(clientPort, ""), 0
	for _, step := range console.Parse(string(text)) {
		if len(hosts[step.Host]) == 0 {
			t.Fatalf("unknown prompt %q", step.Host)
		}
		var open net.Conn
		if strings.HasPrefix(step.Command, "keepmesh failover") {
			open = f.dial(hosts["client"][0], address)
		}
		for _, h := range hosts[step.Host] {
			f.perform(h, step)
		}
		if open != nil {
			f.stillServes(open)
			moves++
		}
	}
	if moves == 0 {
		t.Error("the recipe has no failover")
	}
}

func (f *farm) perform(h *lab.Host, step console.Step) {
	f.t.Helper()
	if step.Asks() {
		step.Command += " --yes" // the reader agrees
	}
	var out string
	try := func() bool {
		r, err := h.Run(deadline(f.t), "sh", "-c", step.Command)
		if out = r.Stdout + r.Stderr; err != nil {
			out += err.Error()
		}
		return err == nil && step.FirstMissing(out) == ""
	}
	if step.IsReadOnly() {
		f.eventually(h.Name()+"# "+step.Command+" to print what the page shows", try, func() string { return out })
	} else if !try() {
		f.t.Fatalf("%s# %s failed, or did not print what the page shows:\n%s", h.Name(), step.Command, out)
	}
	f.t.Logf("%s# %s\n%s", h.Name(), step.Command, out)
}

// stillServes sends an HTTP request on a connection, and closes it.
func (f *farm) stillServes(c net.Conn) {
	f.t.Helper()
	defer c.Close()
	_ = c.SetDeadline(time.Now().Add(lossTimeout))
	fmt.Fprint(c, "GET / HTTP/1.0\r\n\r\n")
	response, err := http.ReadResponse(bufio.NewReader(c), nil)
	if err != nil {
		f.t.Fatalf("a connection did not survive the failover: %v", err)
	}
	response.Body.Close()
}
