package e2e

import (
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

const idleConf = "global_defs {\n}\n"

// wayOut puts the holder n1 outside its cluster.
type wayOut struct {
	name string
	take func(f *fleet, n1 *member)
	back func(f *fleet, n1 *member) // makes it a member again
}

func copyKeyAndReload(f *fleet, n1 *member) {
	f.write(n1.Host, gossipKey, 0o600, f.text(f.node(2).Host, gossipKey, "."))
	f.mustCLI(n1, "reload")
}

var waysOut = []wayOut{
	{
		name: "leave",
		take: func(f *fleet, n1 *member) { f.leaves(n1, "--yes") },
		back: func(f *fleet, n1 *member) { f.joinsAsNew(n1, f.node(2)) },
	},
	{
		name: "remove",
		take: func(f *fleet, _ *member) { f.mustCLI(f.node(2), "cluster", "remove", "--yes", "n1") },
		back: func(f *fleet, n1 *member) { f.mustCLI(n1, "cluster", "reset", "--yes") },
	},
	{
		name: "reset",
		take: func(f *fleet, n1 *member) {
			f.mustCLI(f.node(2), "cluster", "remove", "--yes", "n1")
			f.awaitQuorum(f.node(2))
			f.mustCLI(f.node(2), "cluster", "keys", "rotate")
			f.mustCLI(n1, "cluster", "reset", "--yes")
		},
		back: copyKeyAndReload,
	},
	{
		name: "rotation",
		take: func(f *fleet, n1 *member) {
			f.stop(n1.proc)
			f.awaitQuorum(f.node(2))
			f.mustCLI(f.node(2), "cluster", "keys", "rotate", "--force")
			f.start(n1)
			f.shows(n1, "cluster key|trust each other")
		},
		back: copyKeyAndReload,
	},
}

// sequels happen while n2 holds the address and n1 is outside. Each returns the holder afterwards.
var sequels = map[string]func(f *fleet, n1 *member, way *wayOut) string{
	"death": func(f *fleet, _ *member, way *wayOut) string {
		if way.name == "rotation" { // n3 needs a majority to know that it is the member
			f.write(f.node(4).Host, gossipKey, 0o600, f.text(f.node(2).Host, gossipKey, "."))
			f.start(f.node(4))
			f.cluster(f.node(2), "have replaced the vote of n1", func(s *statusOf) bool { return s.Quorum.Alive == 3 })
		}
		f.powerOff(f.node(2))
		return "n3"
	},
	"reboot": func(f *fleet, n1 *member, way *wayOut) string {
		f.powerOff(n1)
		f.boot(n1)
		if way.name == "leave" { // configuration management restores the files
			f.write(n1.Host, gossipKey, 0o600, keyText)
		}
		f.start(n1)
		return "n2"
	},
	"return": func(f *fleet, n1 *member, way *wayOut) string {
		way.back(f, n1)
		return "n1"
	},
	"move": func(f *fleet, n1 *member, way *wayOut) string {
		other := f.node(4)
		other.conf, other.mesh = idleConf, ""
		f.start(other)
		f.says(other.proc, "Startup complete")
		if way.name != "leave" {
			f.leaves(n1, "--force")
		}
		f.joinsAsNew(n1, other)
		f.version(n1, 0)
		return "n2"
	},
}

func TestWaysOut(t *testing.T) {
	t.Parallel()
	for transport, setting := range map[string]string{"lan": "", "udp": "    advert_transport udp"} {
		for _, way := range waysOut {
			for sequel, follow := range sequels {
				name := transport + "/" + way.name + "/" + sequel
				t.Run(name, func(t *testing.T) {
					t.Parallel()
					f := newFleet(t, fleetOptions{unfenced: true}) // only without leases can an outsider compete
					f.startAll()
					f.pushed(f.node(2), pushText(setting, second+"/24"), "--now")
					f.holds(second, "n1")
					f.add(4)
					n1, p := f.node(1), f.prober()
					way.take(f, n1)
					f.holds(second, "n2")
					holder := follow(f, n1, &way)
					f.holds(second, holder)
					f.pass(10 * time.Second) // an outsider would have taken its turn
					f.still(fleetVIP, holder)
					f.still(second, holder)
					f.unbroken(p, f.down(3)+time.Second)
				})
			}
		}
	}
}

func (f *fleet) awaitQuorum(m *member) {
	f.t.Helper()
	f.cluster(m, "have a quorum of two", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Leader != "" && s.Quorum.Alive == 2 })
}

// leaves runs `cluster leave` twice, and checks that no unit would start afterwards.
func (f *fleet) leaves(m *member, flag string) {
	f.t.Helper()
	for range 2 {
		f.mustCLI(m, "cluster", "leave", flag)
	}
	f.eventually("the daemon to exit", func() bool { return !m.running() }, func() string { return "" })
	f.run(m.Host, "sh", "-c", "for f in "+lab.KeepalivedConf+" "+lab.MeshConf+" "+gossipKey+"; do test ! -e $f -a -s $f.former || exit 1; done")
}

func (f *fleet) joinsAsNew(m, inviter *member) {
	f.t.Helper()
	m.conf, m.mesh = idleConf, ""
	f.start(m)
	f.says(m.proc, "Startup complete")
	_, invitation := f.cli(inviter, "cluster", "invite")
	f.mustCLI(m, "cluster", "join", "--name", m.Name(), joining.FindString(invitation)[len("keepmesh cluster join "):])
}

func TestOutsiderServesUntilAMemberReturns(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	f.pushed(n2, pushText("", second+"/24"), "--now")
	f.mustCLI(n2, "cluster", "remove", "--yes", "n1")
	f.mustCLI(n1, "maintenance", "off")
	f.exits(n1, "config show", 0, second)
	f.powerOff(n2)
	f.holds(fleetVIP, "n1")
	f.powerOn(n2)
	f.holds(fleetVIP, "n2")
}

func TestClusterEndsWithoutAnOutage(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	n1, n2, n3 := f.node(1), f.node(2), f.node(3)
	f.pushed(n1, pushText("    fencing_policy quorum\n    advert_transport udp", second+"/24"), "--now")
	f.mustCLI(n1, "status", "--wait", "1m")
	f.exits(n3, "cluster leave", 1, "add --yes")
	f.leaves(n3, "--yes")
	f.awaitQuorum(n2)
	f.stop(n2.proc)
	f.exits(n2, "cluster leave --yes", 1, "not running.*--force")
	f.exits(n1, "cluster leave --yes", 1, "majority.*--force")
	f.start(n2)
	f.holds(second, "n1")
	f.awaitQuorum(n2)
	f.leaves(n2, "--yes")
	f.holds(second, "n1")

	p := f.prober()
	f.exits(n1, "cluster leave --yes", 0, "left out: advert_transport udp, fencing_policy quorum")
	f.pass(f.down(1))
	f.unbroken(p, 0)
	f.still(second, "n1")
	f.exits(n1, "cluster leave --yes", 0, "has left")
	f.exits(n1, "cluster invite", 0, "keepmesh cluster join")
	f.version(n1, 0)
}

func TestReloadKeepsAMemberWithItsState(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{mesh: underQuorum("")})
	f.startAll()
	n1, n2 := f.node(1), f.node(2)
	for keyword, edited := range map[string]string{
		"cluster_name": edit(t, n2.mesh, "cluster_name edge", "cluster_name shop"),
		"data_dir":     edit(t, n2.mesh, "/var/lib/keepmesh", "/var/lib/other"),
	} {
		f.write(n2.Host, lab.MeshConf, 0o600, edited)
		f.pushed(n1, pushText("# "+keyword), "--now")
		f.shows(n1, "next start would apply it: "+keyword)
		f.exits(n2, "reload", 2, keyword+" is.*Undo the edit.*cluster leave")
		if code, out := f.code(n2.Host, binary, "check", lab.MeshConf); code != 2 || !strings.Contains(out, "Undo the edit") {
			t.Errorf("check exits with %d:\n%s", code, out)
		}
		f.write(n2.Host, lab.MeshConf, 0o600, n2.mesh)
		f.mustCLI(n1, "status", "--wait", "1m")
	}

	original := n2.mesh
	n2.mesh = edit(t, original, "cluster_name edge", "cluster_name shop")
	f.stop(n2.proc)
	f.start(n2)
	f.shows(n2, "no lease.*set cluster_name back to edge")
	f.write(n2.Host, lab.MeshConf, 0o600, original)
	f.mustCLI(n2, "reload")
	f.joined()
}
