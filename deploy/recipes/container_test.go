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

// newContainerHosts returns the installation page on a pair with podman, and with the file and the
// service that the page asks for, and the page's command that creates the container.
func newContainerHosts(t *testing.T) (p *page, create string) {
	t.Helper()
	s := newSite(t)
	s.canReboot = true
	s.withNodes("lb", 2)
	for _, name := range s.nodes {
		for path, text := range engineSettings {
			s.write(name, path, text)
		}
		s.write(name, keepalivedConf, s.read("../examples/two-nodes.conf"))
		s.run(name, "systemctl enable --now nginx")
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

// copyImage gives all nodes the image that is beside the package.
func (s *site) copyImage() {
	s.t.Helper()
	images, _ := filepath.Glob(filepath.Join(filepath.Dir(os.Getenv(packageVariable)), "keepmesh_*_oci.tar"))
	if len(images) != 1 {
		s.t.Fatalf("got the images %q beside the package, want one", images)
	}
	for _, name := range s.nodes {
		s.write(name, "/root/"+filepath.Base(images[0]), s.read(images[0]))
	}
}

func (s *site) containerSurvivesReboot(engine string) {
	s.t.Helper()
	s.run("lb2", "systemctl set-default multi-user.target") // podman's unit belongs to the default target
	s.reboot("lb2")
	s.await("lb2", "ss -ltn", ":7946") // a command of the engine might start it
	s.await("lb2", engine+" exec keepmesh keepmesh status", "Served and redundant")
}

func TestDocker(t *testing.T) {
	if os.Getenv("KEEPMESH_DOCKER") == "" {
		t.Skip("it runs in make platforms")
	}
	p, _ := newContainerHosts(t)
	p.copyImage()
	for name, store := range map[string]string{"lb1": `"native", "features": {"containerd-snapshotter": true}`, "lb2": `"vfs"`} {
		p.write(name, "/etc/docker/daemon.json", `{"iptables": false, "ip6tables": false, "bridge": "none", "storage-driver": `+store+"}")
		p.run(name, "systemctl start dbus && systemctl enable --now docker")
	}
	p.steps = slices.DeleteFunc(p.steps, func(x console.Step) bool { return strings.HasPrefix(x.Command, "systemctl") })
	for n, step := range p.steps {
		p.steps[n].Command = strings.Replace(step.Command, "podman", "docker", 1)
	}
	p.follow("Containers")
	p.containerSurvivesReboot("docker")

	// The CRI looks up this name, and labels the images that it has found.
	const name = "docker.io/library/keepmesh:latest"
	p.run("lb2", "ctr -n k8s.io images import --snapshotter native keepmesh_*_oci.tar")
	p.await("lb2", "ctr -n k8s.io images list name=="+name, "io.cri-containerd.image=managed")
	p.run("lb2", "ctr -n k8s.io run --rm --cpu-shares 0 --snapshotter native "+name+" trial keepmesh version")
}

func TestContainersKeepTheirCluster(t *testing.T) {
	p, create := newContainerHosts(t)
	p.copyImage()
	p.follow("Containers")
	p.containerSurvivesReboot("podman")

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
