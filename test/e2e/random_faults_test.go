package e2e

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
	"github.com/keepmesh/keepmesh/lab"
)

// trouble is a fault or an operation on one node of a running cluster.
type trouble struct {
	name string
	do   func(f *fleet, m *member, rnd *rand.Rand)
	// least and most bound the cluster sizes that it applies to; 0 means no bound.
	least, most int
}

const (
	dataDir        = "/var/lib/keepmesh"
	minClusterSize = 3
	maxClusterSize = 7
)

var joins = trouble{name: "another one joins", most: maxClusterSize - 1, do: func(f *fleet, _ *member, _ *rand.Rand) {
	m := f.add(len(f.Hosts()))
	f.seed(m)
	f.start(m)
}}

// Every short run has these faults, whatever its seed.
var (
	essentialNames  = []string{"restart", "power loss", "partition"}
	essentialFaults = slices.DeleteFunc(slices.Clone(troubles), func(x trouble) bool { return !slices.Contains(essentialNames, x.name) })
)

var troubles = []trouble{
	{name: "restart", do: func(f *fleet, m *member, _ *rand.Rand) { f.stop(m.proc); f.start(m) }},
	{name: "kill -9 in a write", do: func(f *fleet, m *member, rnd *rand.Rand) {
		dir, err := m.Outside(lab.RunDir)
		if err != nil {
			f.t.Fatal(err)
		}
		go func() {
			for n := range 20 {
				_, _ = client.New(dir).Put(f.t.Context(), "torn", []byte(fmt.Sprint(n))) // the write is meant to be interrupted
			}
		}()
		f.pass(time.Duration(rnd.IntN(60)) * time.Millisecond)
		f.killPID(m, f.pid(m, pidMesh))
	}},
	{name: "power loss", do: func(f *fleet, m *member, _ *rand.Rand) { f.powerOff(m); f.powerOn(m) }},
	{name: "new disk", do: func(f *fleet, m *member, _ *rand.Rand) { f.powerOff(m); f.seed(m); f.reinstall(m) }},
	{name: "damaged store", do: func(f *fleet, m *member, _ *rand.Rand) {
		f.stop(m.proc)
		f.run(m.Host, "truncate", "-s", "12000", dataDir+"/raft/raft.db")
		f.start(m)
		f.cluster(m, "report that its store is damaged", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "damaged") })
		f.mustCLI(m, "cluster", "reset")
	}},
	{name: "full disk", do: func(f *fleet, m *member, _ *rand.Rand) {
		f.stop(m.proc)
		f.run(m.Host, "sh", "-ec", "mkdir /run/small; mount -t tmpfs -o size=40m tmpfs /run/small; cp -a "+dataDir+"/. /run/small; mount --move /run/small "+dataDir)
		f.start(m)
		f.whole()
		f.run(m.Host, "sh", "-c", "cat /dev/zero > "+dataDir+"/fill; true")
		f.cluster(f.other(m), "know of the full disk", func(s *statusOf) bool {
			return strings.Contains(strings.Join(s.Warnings, "\n"), "the disk of "+dataDir+" is full")
		})
		f.mustCLI(f.other(m), "cluster", "put", "full", "disk")
		f.run(m.Host, "rm", dataDir+"/fill")
		f.whole()
		f.stop(m.proc)
		f.run(m.Host, "sh", "-ec", "mkdir -p /run/small; mount --move "+dataDir+" /run/small; rm -rf "+dataDir+"/*; cp -a /run/small/. "+dataDir+"; umount /run/small; rmdir /run/small")
		f.start(m)
	}},
	{name: "removed and reset", do: func(f *fleet, m *member, _ *rand.Rand) {
		f.mustCLI(f.other(m), "cluster", "remove", "--yes", nodeName(m))
		f.cluster(m, "know that it was removed", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "removed") })
		f.mustCLI(m, "cluster", "reset")
	}},
	{name: "removed for good", least: minClusterSize + 1, do: func(f *fleet, m *member, _ *rand.Rand) {
		f.mustCLI(f.other(m), "cluster", "remove", "--yes", nodeName(m))
		f.powerOff(m)
		f.forget(m)
	}},
	joins,
	{name: "replaced by another machine", do: func(f *fleet, m *member, _ *rand.Rand) {
		f.powerOff(m)
		f.forget(m)
		f.cluster(f.nodes[0], "know that it is dead", func(s *statusOf) bool { return memberStatus(s, nodeName(m)) == "dead" })
		_, text := f.cli(f.nodes[0], "cluster", "invite")
		line := joining.FindString(text)
		if line == "" {
			f.t.Fatalf("no invitation: %s", text)
		}
		next := f.add(len(f.Hosts()))
		f.run(next.Host, "rm", "-r", "/etc/keepmesh")
		next.mesh = ""
		f.start(next)
		f.inState(next.Host, fleetName, "BACKUP")
		f.mustCLI(next, append(strings.Fields(line)[1:], "--replace", nodeName(m), "--name", next.Name())...)
		conf, err := next.ReadFile(lab.MeshConf)
		if err != nil {
			f.t.Fatal(err)
		}
		next.mesh = regexp.MustCompile(` +`).ReplaceAllString(string(conf), " ")
	}},
	{name: "partition", do: func(f *fleet, m *member, rnd *rand.Rand) {
		cut := lab.Between(m.Name(), f.other(m).Name())
		if rnd.IntN(2) == 0 {
			cut = append(lab.From(m.Name()), lab.To(m.Name())...)
		}
		x, err := f.DropPort(deadline(f.t, waitTimeout), 7946, cut...)
		if err != nil {
			f.t.Fatal(err)
		}
		f.pass(time.Duration(2+rnd.IntN(6)) * time.Second)
		f.undo(x)
	}},
	{name: "another address", do: func(f *fleet, m *member, rnd *rand.Rand) {
		was := bindOf(m)
		addr := fmt.Sprintf("10.7.0.%d", 110+rnd.IntN(80))
		for _, o := range f.nodes {
			if bindOf(o) == addr {
				return // the address is taken, so keep the current one
			}
		}
		f.run(m.Host, "ip", "addr", "add", addr+"/24", "dev", "eth0")
		f.rewrite(m, "bind "+was, "bind "+addr)
		if m.moved != "" {
			f.run(m.Host, "ip", "addr", "del", m.moved+"/24", "dev", "eth0")
		}
		m.moved = addr
	}},
	{name: "another name", do: func(f *fleet, m *member, rnd *rand.Rand) {
		f.rewrite(m, "node_name "+nodeName(m), fmt.Sprintf("node_name %s-%d", m.Name(), rnd.IntN(1000)))
	}},
}

// seed sets a node's join list to the addresses of the current nodes.
func (f *fleet) seed(m *member) {
	var all []string
	for _, o := range f.nodes {
		all = append(all, bindOf(o))
	}
	m.mesh = regexp.MustCompile(`join \{[^}]*\}`).ReplaceAllString(m.mesh, "join { "+strings.Join(all, " ")+" }")
}

// forget takes a node out of the fleet; its host stays off.
func (f *fleet) forget(m *member) {
	f.nodes = slices.DeleteFunc(f.nodes, func(o *member) bool { return o == m })
}

func (f *fleet) mustCLI(m *member, args ...string) {
	f.t.Helper()
	if code, text := f.cli(m, args...); code != 0 {
		f.t.Fatalf("%v on %s exits with %d: %s", args, m.Name(), code, text)
	}
}

func (f *fleet) other(m *member) *member {
	if m == f.nodes[0] {
		return f.nodes[1]
	}
	return f.nodes[0]
}

func wordAfter(text, word string) string {
	_, rest, _ := strings.Cut(text, word+" ")
	return strings.Fields(rest)[0]
}

func nodeName(m *member) string { return wordAfter(m.mesh, "node_name") }
func bindOf(m *member) string   { return wordAfter(m.mesh, "bind") }

// rewrite changes a mesh.conf under a running daemon.
func (f *fleet) rewrite(m *member, old, text string) {
	f.t.Helper()
	m.mesh = edit(f.t, m.mesh, old, text)
	f.write(m.Host, lab.MeshConf, 0o600, m.mesh)
	f.signal(m.proc, syscall.SIGHUP)
	f.cluster(m, "apply the new mesh.conf", func(s *statusOf) bool {
		for _, x := range s.Members {
			if x.Name == nodeName(m) && strings.HasPrefix(x.Addr, bindOf(m)+":") {
				return true
			}
		}
		return false
	})
}
