package recipes

import (
	"fmt"
	"net/http"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/cloud"
)

const (
	readmePage      = "../README.md"
	seedListSection = "Join by a seed list"
	pushSection     = "Push a configuration"
	fenceSection    = "Fence split-brain"
	switchSection   = "Switch from keepalived"
	meshConf        = "/etc/keepmesh/mesh.conf"
	pushedConf      = "/root/keepalived.conf"
	// routerAddress is where the hosts reach the mock of the provider.
	routerAddress = "10.0.1.1"
)

// zones is a cloud of three subnets. Host lbN is at 10.0.N.10, and the router between them forwards
// no multicast. The router is also the client, and the provider that routes the floating IP.
type zones struct {
	*site
	api *cloud.Hetzner
}

func newZones(t *testing.T) *zones {
	t.Helper()
	z := &zones{site: newSite(t, "zone1", "zone2", "zone3")}
	router := lab.HostOptions{Sysctls: map[string]string{"net.ipv4.ip_forward": "1"}}
	for n := 1; n <= 3; n++ {
		gateway := netip.MustParsePrefix(fmt.Sprintf("10.0.%d.1/24", n))
		opts := onLAN(fmt.Sprintf("10.0.%d.10/24", n))
		opts.Interfaces[0].Switch = fmt.Sprint("zone", n)
		opts.Gateway = gateway.Addr()
		router.Interfaces = append(router.Interfaces, lab.Iface{Name: fmt.Sprint("eth", n), Switch: fmt.Sprint("zone", n), Addr: gateway})
		name := fmt.Sprint("lb", n)
		z.addNode(name, opts)
		z.write(name, "/etc/systemd/system/keepmesh.service.d/mock.conf", "[Service]\nEnvironment=KEEPMESH_CLOUD_ONLY="+routerAddress+"\n")
	}
	z.add("client", router)
	z.installWithWebServer()
	z.api = cloud.NewHetzner([]int{1, 2, 3}, cloud.FloatingIP{ID: 7, IP: netip.MustParsePrefix(floatingIP + "/32")})
	z.api.Deliver(func(m cloud.Move) {
		_, _ = z.try("client", "ip route replace "+floatingIP+" via 10.0."+m.To+".10") // the requests show a failure
	})
	z.serveHetzner(routerAddress, z.api, func(machine netip.Addr) int { return int(machine.As4()[2]) })
	return z
}

// serveHetzner serves the API and the metadata at an address of the client host.
func (s *site) serveHetzner(address string, api *cloud.Hetzner, serverID func(machine netip.Addr) int) {
	s.t.Helper()
	metadata := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		api.Metadata(serverID(netip.MustParseAddrPort(r.RemoteAddr).Addr())).ServeHTTP(w, r)
	})
	for port, handler := range map[string]http.Handler{":8080": api, ":8081": metadata} {
		l, err := s.hosts["client"].network.Listen("tcp", address+port)
		s.must(err)
		server := &http.Server{Handler: handler, ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(l) }()
		s.t.Cleanup(func() { _ = server.Close() })
	}
}

// withMock points the cloud_address of a configuration at the mock that serveHetzner has started.
func (s *site) withMock(conf, address string) string {
	s.t.Helper()
	const line = "cloud_address hetzner"
	if !strings.Contains(conf, line) {
		s.t.Fatalf("the configuration has no %s:\n%s", line, conf)
	}
	return strings.ReplaceAll(conf, line, fmt.Sprintf("%s endpoint http://%s:8080/v1 metadata http://%[2]s:8081", line, address))
}

// installWithWebServer gives each node the package, and a web page with the node's name.
func (s *site) installWithWebServer() {
	s.t.Helper()
	for _, name := range s.nodes {
		s.run(name, "dpkg --no-triggers -i keepmesh_*.deb && hostname >/var/www/html/index.html && systemctl start nginx")
	}
}

// server waits until the client is served at an address by another node than previous, and returns
// that node's name.
func (s *site) server(address, previous string) (name string) {
	s.t.Helper()
	s.eventually("a new node to serve "+address, func() (bool, string) {
		var err error
		name, err = s.try("client", "curl -fsS -m 1 http://"+address+"/")
		return err == nil && name != previous, name
	})
	return name
}

// fencesPartition cuts the holder off from the other nodes, but not from the provider. Another node
// must take over, and the earlier holder must neither keep the address nor move it back.
func (z *zones) fencesPartition() {
	z.t.Helper()
	holder := z.server(floatingIP, "")
	z.await(holder, "keepmesh status", "Failover time: 1.8 s")
	z.run("lb1", "keepmesh status --check")
	moves := len(z.api.Moves())
	z.run("client", fmt.Sprintf("nft 'add table ip cut; add chain ip cut between { type filter hook forward priority 0; }; "+
		"add rule ip cut between ip saddr 10.0.%[1]s.10 drop; add rule ip cut between ip daddr 10.0.%[1]s.10 drop'", strings.TrimPrefix(holder, "lb")))
	successor := z.server(floatingIP, holder)
	z.holds(floatingIP, successor)
	z.run("client", "nft delete table ip cut")
	z.run(holder, "keepmesh status --wait 80s")
	z.holds(floatingIP, successor)
	if all := z.api.Moves(); len(all) != moves+1 {
		z.t.Errorf("the partition caused the moves %v, want one", all[moves:])
	}
}

// The manual leads from bare hosts in three subnets to a fenced address.
func TestSeedListAndFencedCloud(t *testing.T) {
	z := newZones(t)
	seeds := z.open("cluster.md")
	seeds.only(seedListSection)
	z.write("lb1", meshConf, seeds.block("mesh"))
	seeds.follow(seedListSection)

	p := z.open("clouds.md")
	z.write("lb1", pushedConf, z.withMock(p.block("conf"), routerAddress))
	for i := range p.steps {
		p.steps[i].Command = strings.Replace(p.steps[i].Command, "API-TOKEN", z.api.Token, 1)
	}
	p.follow("A fenced cluster of three")
	if moves := z.api.Moves(); len(moves) != 2 {
		t.Errorf("got the moves %v, want one to the first holder and one for the failover", moves)
	}
	z.fencesPartition()
}

func TestPush(t *testing.T) {
	s := tutorialSite(t, true)
	s.losesNothingUnasked(func() {
		p := s.open("push.md")
		p.follow("Push a file")
		s.holds("10.0.0.101", "lb1")
		p.failsNext = "keepmesh config push typo.conf"
		p.follow("Undo a change")
		s.run("lb1", "! ip -o address | grep 10.0.0.101")
		p.pushFromCI()
		s.holds("10.0.0.101", "lb1")
	})
}

// pushFromCI prepares lb1 as the section says, and runs its job as an ordinary user on another host.
func (p *page) pushFromCI() {
	const token = "0123456789abcdef0123"
	p.run("lb1", "cd /etc/keepmesh && openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=lb1 -addext subjectAltName=IP:10.0.0.11 -keyout page.key -out page.pem")
	p.run("lb1", "umask 077 && echo write "+token+" pipeline > /var/lib/keepmesh/api_tokens")
	p.run("lb1", `sed -i 's|^mesh {|&\nhttp_listen 10.0.0.11:7980\nhttp_tls {\ncert /etc/keepmesh/page.pem\nkey /etc/keepmesh/page.key\n}|' `+meshConf)
	p.run("lb1", "keepmesh reload")
	p.add("ci", onLAN("10.0.0.19/24"))
	p.run("ci", "mkdir -m 755 /srv/job && dpkg -x keepmesh_*.deb /srv/job")
	p.write("ci", "/srv/job/keepalived.conf", p.run("lb1", "cat keepalived.conf")+"\n")
	p.write("ci", "/srv/job/ca.pem", p.run("lb1", "cat /etc/keepmesh/page.pem")+"\n")
	job := p.block("sh")
	variables, _, _ := strings.Cut(job, "\n")
	findsNoDrift := regexp.MustCompile("schedule `(.*)`").FindStringSubmatch(p.text)[1]
	p.write("ci", "/srv/job/push", job)
	p.write("ci", "/srv/job/drift", variables+"\n"+findsNoDrift+"\n")
	const shell = "cd /srv/job && chmod -R a+rX . && setpriv --reuid 65534 env PATH=/srv/job/usr/bin:/usr/bin CI_COMMIT_SHA=1a2b3c KEEPMESH_TOKEN=" + token + " sh -e "
	p.run("ci", "! ("+shell+"drift)")
	p.run("ci", shell+"push")
	p.run("ci", shell+"drift")
	p.run("lb2", "keepmesh config history | grep 'pipeline.*commit 1a2b3c'")
}

func TestOneFileForEveryNode(t *testing.T) {
	s := threeNodes(t, "lb")
	s.run("lb2", "ip link set eth0 down && ip link set eth0 name ens18 && ip link set ens18 up")
	s.installWithWebServer()
	s.formCluster()
	p := s.open("push.md")
	p.only()
	s.write("lb1", pushedConf, p.block("conf"))
	s.run("lb1", "keepmesh config push --yes "+pushedConf)
	s.server(serviceAddress, "")
	s.await("lb2", "keepmesh status --check", "Served and redundant")
}

// The README's first commands print what it shows, with its own first file.
func TestReadmeFirstScreen(t *testing.T) {
	s := threeNodes(t, "lb")
	s.installWithWebServer()
	p := s.open(readmePage)
	p.omit(seedListSection, pushSection, fenceSection, switchSection)
	s.write("lb1", pushedConf, p.block("conf"))
	p.withAnyHolder()
	p.follow("")
	s.run("lb1", "keepmesh check "+pushedConf) // a warning fails it
	s.run("lb1", "keepmesh status --wait 1m")
	s.survivesPowerLoss("0.4 s")
}

// The seed list and the file fit each other, also as changed for a pair.
func TestReadmeOnOneLAN(t *testing.T) {
	for nodes, failoverTime := range map[int]string{2: "0.3 s", 3: "0.4 s"} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			s := newSite(t).withNodes("lb", nodes)
			s.installWithWebServer()
			p := s.open(readmePage)
			conf := p.block("conf")
			if nodes == 2 {
				p.only(pushSection)
				conf = strings.Replace(conf, "    fencing_policy quorum\n", "", 1)
				s.formCluster()
			} else {
				p.only(seedListSection, pushSection)
				s.write("lb1", meshConf, p.block("mesh"))
				p.follow(seedListSection)
			}
			s.write("lb1", pushedConf, conf)
			p.follow(pushSection)
			s.survivesPowerLoss(failoverTime)
		})
	}
}

// The README's partition fences the holder, with its unicast_peer list in place of multicast.
func TestReadmeFence(t *testing.T) {
	s := threeNodes(t, "lb")
	s.installWithWebServer()
	s.formCluster()
	p := s.open(readmePage)
	p.only(pushSection, fenceSection)
	s.write("lb1", pushedConf, strings.Replace(p.block("conf"), "    nopreempt\n", "    nopreempt\n"+p.block("text"), 1))
	p.follow(pushSection)
	s.run("lb1", "keepmesh status --wait 1m")
	if s.server(serviceAddress, "") != "lb1" {
		s.run("lb1", "keepmesh failover VI_web --to lb1")
	}
	p.follow(fenceSection)
	s.run("lb1", "keepmesh status --wait 1m")
}

func TestReadmeSwitch(t *testing.T) {
	p := keepalivedPair(t).open(readmePage)
	p.only(switchSection)
	for _, name := range p.nodes {
		p.run(name, "dpkg --no-triggers -i keepmesh_*.deb")
	}
	p.follow(switchSection)
	p.unitRuns("keepalived", "/usr/bin/keepmesh")
}

// survivesPowerLoss waits until status predicts a failover time, and switches the holder off.
func (s *site) survivesPowerLoss(failoverTime string) {
	s.t.Helper()
	holder := s.server(serviceAddress, "")
	s.await(holder, "keepmesh status", "Failover time: "+failoverTime)
	s.outage(serviceAddress, "power loss", func() {
		s.powerOff(holder)
		s.server(serviceAddress, holder)
	})
}
