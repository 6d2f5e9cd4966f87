package recipes

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/keepmesh/keepmesh/lab/cloud"
)

const (
	floatingIP  = "203.0.113.7"
	providerAPI = "10.0.0.200" // the client host plays the provider too
	maxMachines = 5
)

// scalingGroup boots machines from user data.
type scalingGroup struct {
	*site
	cloudInit string // the path of Debian's package
	userData  string
	pushLine  string // the page's command for a push at boot
	launched  int
}

// newScalingGroup fills in the user data of the recipe, as the page says, for a mock of Hetzner.
func newScalingGroup(t *testing.T) *scalingGroup {
	t.Helper()
	g := &scalingGroup{site: newSite(t)}
	// The package is installed only in the hosts, because it would take over the boot of this machine.
	download := exec.Command("apt-get", "download", "cloud-init")
	download.Dir = t.TempDir()
	if out, err := download.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	debs, _ := filepath.Glob(download.Dir + "/*.deb")
	g.cloudInit = debs[0]

	page, err := os.ReadFile("../../docs/recipes/cloud-init.md")
	g.must(err)
	example, err := os.ReadFile("../examples/cloud/user-data.yaml")
	g.must(err)
	if !strings.Contains(string(page), string(example)) {
		t.Error("the page differs from the example")
	}
	g.pushLine = regexp.MustCompile(`(?m)^  - keepmesh config push .*\n`).FindString(string(page))
	g.userData = strings.NewReplacer(
		"CLUSTER-KEY", strings.Repeat("k", 43)+"=",
		"API-TOKEN", g.serveProvider(),
		"https://packages.example/keepmesh.deb", "file:///root/"+filepath.Base(os.Getenv(packageVariable)),
	).Replace(g.withMock(string(example), providerAPI))
	return g
}

// serveProvider starts the API, and returns its token. The machine at 10.0.0.N has the ID N.
func (g *scalingGroup) serveProvider() string {
	g.add("client", onLAN(providerAPI+"/24"))
	var servers []int
	for n := range maxMachines {
		servers = append(servers, n+1)
	}
	api := cloud.NewHetzner(servers, cloud.FloatingIP{ID: 7, IP: netip.MustParsePrefix(floatingIP + "/32")})
	api.Deliver(func(m cloud.Move) {
		_, _ = g.try("client", "ip route replace "+floatingIP+" via 10.0.0."+m.To) // the pings show a failure
	})
	g.serveHetzner(providerAPI, api, func(machine netip.Addr) int { return int(machine.As4()[3]) })
	return api.Token
}

// launch boots machines, and runs cloud-init on all of them at once.
func (g *scalingGroup) launch(names ...string) {
	g.t.Helper()
	const settings = "datasource_list: [NoCloud]\nnetwork: {config: disabled}\ngrowpart: {mode: 'off'}\nresize_rootfs: false\n" +
		"locale: false\nssh_genkeytypes: [ed25519]\nssh_quiet_keygen: true\n"
	deb, err := os.ReadFile(g.cloudInit)
	g.must(err)
	for _, name := range names {
		g.launched++
		g.addNode(name, onLAN(fmt.Sprintf("10.0.0.%d/24", g.launched)))
		root := fmt.Sprintf("/proc/%d/root", g.hosts[name].systemd.Process.Pid)
		g.run(name, "mkdir -p /etc/systemd/system/keepmesh.service.d /etc/cloud/cloud.cfg.d /var/lib/cloud/seed/nocloud && touch /etc/cloud/cloud-init.disabled")
		for file, text := range map[string]string{
			"/etc/systemd/system/keepmesh.service.d/mock.conf": "[Service]\nEnvironment=KEEPMESH_CLOUD_ONLY=" + providerAPI + "\n",
			"/root/cloud-init.deb":                             string(deb),
			"/etc/cloud/cloud.cfg.d/99-test.cfg":               settings,
			"/var/lib/cloud/seed/nocloud/meta-data":            fmt.Sprintf("instance-id: %s\nlocal-hostname: %[1]s\n", name),
			"/var/lib/cloud/seed/nocloud/user-data":            g.userData,
		} {
			g.must(os.WriteFile(root+file, []byte(text), 0o600))
		}
		g.run(name, fmt.Sprintf("seq -f '10.0.0.%%g lb.internal.example' %d >>/etc/hosts", maxMachines))
		g.run(name, "dpkg --force-depends --no-triggers -i cloud-init.deb && rm /etc/cloud/cloud-init.disabled")
	}
	errs := make([]error, len(names))
	var boots sync.WaitGroup
	for n, name := range names {
		boots.Go(func() {
			out, err := g.try(name, "cloud-init init --local && cloud-init init && cloud-init modules --mode config && cloud-init modules --mode final")
			if err != nil {
				errs[n] = fmt.Errorf("cloud-init on %s: %w\n%s", name, err, out)
			}
		})
	}
	boots.Wait()
	g.must(errors.Join(errs...))
	g.awaitService()
}

func (g *scalingGroup) awaitService() {
	g.t.Helper()
	g.await("client", "ping -c 1 -W 1 "+floatingIP, "1 received")
}

// terminate shuts a machine down in order.
func (s *site) terminate(name string) {
	s.t.Helper()
	_, _ = s.try(name, "systemctl start --no-block exit.target") // the shutdown may end the command
	s.must(s.hosts[name].systemd.Wait())
	s.must(s.hosts[name].network.Kill())
}

// Both machines of a pair are replaced, with a push and a new key in between.
func TestCloudInitPair(t *testing.T) {
	g := newScalingGroup(t)
	g.userData = strings.NewReplacer("bootstrap_expect 3", "bootstrap_expect 2", "fencing_policy quorum", "", "failover_speed 2", "").Replace(g.userData)
	p := g.open("recipes/cloud-init.md")
	g.launch("old1", "old2")
	g.run("old1", "cloud-init schema --config-file /var/lib/cloud/seed/nocloud/user-data")
	g.await("old2", "keepmesh status --check", "")
	g.powerOff("old1")
	g.launch("new")
	p.follow("Replace a machine", "Change the configuration", "Change the key")
	g.userData = strings.Replace(g.userData, strings.Repeat("k", 43)+"=", g.run("new", "cat /etc/keepmesh/gossip.key"), 1)
	g.launch("newest")
	g.terminate("old2")
	g.await("newest", "keepmesh status | xargs", "keepalived.conf differs from the active version 1")
	g.run("newest", "keepmesh status --wait 80s")
	g.terminate("new")
	g.holds(floatingIP, "newest")
	g.awaitService()
	g.await("newest", "keepmesh config show", "garp_master_refresh 60")
}

// Three machines push their file at boot. A fourth brings a change, and an old one stops.
func TestCloudInitThreeNodes(t *testing.T) {
	g := newScalingGroup(t)
	g.userData += g.pushLine
	g.launch("old1", "old2", "old3")
	g.await("old3", "keepmesh status --json | tr -d ' \n'", `"config":{"version":1,`)
	g.userData = strings.Replace(g.userData, "nopreempt", "nopreempt\n          garp_master_refresh 60", 1)
	g.launch("new")
	g.terminate("old1")
	g.await("old2", "keepmesh config show", "garp_master_refresh 60")
	g.run("new", "keepmesh status --wait 80s")
	g.powerOff("old2")
	g.awaitService()
}
