package recipes

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab/console"
)

// engineSettings let podman run on a host that is itself a container, with its files in an overlay.
var engineSettings = map[string]string{
	"/etc/containers/containers.conf": "[containers]\ncgroups = \"disabled\"\n[engine]\ncgroup_manager = \"cgroupfs\"\nruntime = \"crun\"\n",
	"/etc/containers/storage.conf":    "[storage]\ndriver = \"vfs\"\nrunroot = \"/run/containers/storage\"\ngraphroot = \"/var/lib/containers/storage\"\n",
}

// newContainerHosts returns the installation page on a pair with podman, the README's file and its
// service, and the page's command that creates the container.
func newContainerHosts(t *testing.T) (p *page, create string) {
	t.Helper()
	s := newSite(t).withNodes("lb", 2)
	for _, name := range s.nodes {
		for path, text := range engineSettings {
			s.write(name, path, text)
		}
		s.write(name, keepalivedConf, s.pairConf())
		s.run(name, "systemctl start nginx")
	}
	p = s.open("install.md")
	at := slices.IndexFunc(p.steps, func(x console.Step) bool { return strings.HasPrefix(x.Command, "podman run") })
	return p, p.steps[at].Command
}

// pairConf returns the recommended configuration for two nodes, with lb1 as the first holder.
func (s *site) pairConf() string {
	s.t.Helper()
	return strings.Replace(s.read("../examples/two-nodes.conf"), "nopreempt", "nopreempt\n@lb1 priority 150", 1)
}

// read returns a file of the machine.
func (s *site) read(path string) string {
	s.t.Helper()
	text, err := os.ReadFile(path)
	s.must(err)
	return string(text)
}

func TestContainersKeepTheirCluster(t *testing.T) {
	images, _ := filepath.Glob(filepath.Join(filepath.Dir(os.Getenv(packageVariable)), "keepmesh_*_oci.tar"))
	if len(images) != 1 {
		t.Fatalf("got the images %q beside the package, want one", images)
	}
	p, create := newContainerHosts(t)
	for _, name := range p.nodes {
		p.write(name, "/root/"+filepath.Base(images[0]), p.read(images[0]))
	}
	p.follow("Containers")

	// Only the cluster's data has the second address.
	const pushedAddress = "10.0.0.101"
	p.run("lb1", "sed 's|10.0.0.100/24|&\\n"+pushedAddress+"/24|' "+keepalivedConf+" > /etc/keepalived/new.conf")
	p.run("lb1", "podman exec keepmesh keepmesh config push --yes --now /etc/keepalived/new.conf")
	for _, name := range p.nodes {
		p.run(name, "podman stop keepmesh && podman rm keepmesh")
	}
	p.run("lb1", create)
	p.holds(pushedAddress, "lb1")
	p.run("lb2", create)
	p.await("client", "curl -fsS -m 1 http://10.0.0.12/", "") // a quick pair needs a neighbour
	p.await("lb2", "podman exec keepmesh keepmesh status", "Failover time: 0.3 s")

	p.outage(serviceAddress, "a killed container", func() {
		p.run("lb1", "podman kill keepmesh")
		p.await("client", "curl -sS -m 1 -o /dev/null -w '%{http_code}' http://"+serviceAddress, "200")
		p.await("lb2", "ip -o address", serviceAddress)
	})
}

// The page's Dockerfile turns an image with keepalived, a shell and an entry point into one with keepmesh.
func TestContainerOfAnExistingImage(t *testing.T) {
	p, create := newContainerHosts(t)
	p.omit("Containers")
	dockerfile := regexp.MustCompile("(?s)```dockerfile\n(.*?)```").FindStringSubmatch(p.read("../../docs/install.md"))
	p.write("lb1", "/root/context/Dockerfile", dockerfile[1])
	p.write("lb1", "/root/image/entry", "#!/bin/sh\n/usr/sbin/keepalived -t && exec /usr/sbin/keepalived --dont-fork --log-console\n")
	p.write("lb1", "/root/image/check", "#!/bin/sh\ntrue\n")
	p.write("lb1", keepalivedConf, strings.Replace(loneInstance, "/usr/local/bin/check", "/check", 1))
	p.run("lb1", `set -e
programs="/bin/sh /usr/bin/ln /usr/sbin/keepalived"
cp -L --parents $programs /etc/passwd /etc/group $(ldd $programs | grep -o '/.* (' | tr -d '(' | sort -u) image
mkdir image/run image/tmp
tar c -C image . | podman import --change 'ENTRYPOINT ["/entry"]' - your-keepalived-image
dpkg-deb -x keepmesh_*.deb package
cp -r package/usr/bin context
podman build --pull=never --isolation chroot -t keepmesh context`)

	p.run("lb1", create)
	p.holds(serviceAddress, "lb1")
	p.await("lb1", "podman exec keepmesh keepmesh status --check", "")
	p.run("lb1", "podman stop keepmesh && ! ip -o address | grep "+serviceAddress)
}
