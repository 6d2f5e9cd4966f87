package e2e

import (
	"net"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// A node that does not belong to this cluster stays out, logs the problem and the fix once, and
// continues as a plain VRRP router. The others form their cluster without it.
func TestNodeThatMayNotJoinStaysOutsideAndVRRPGoesOn(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name    string
		spoil   func(f *fleet, m *member)
		message string // logged by the outsider: the problem and the fix
		warning string // the warning on the other nodes, whose seed lists omit the outsider
	}{
		{"wrong key", func(f *fleet, m *member) {
			f.write(m.Host, gossipKey, 0o600, "MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=\n")
		}, `10\.7\.0\.[12].*key.*encrypt_key_file`, `10\.7\.0\.3.*encrypt_key_file`},
		{"wrong cluster name", func(f *fleet, m *member) {
			m.mesh = edit(f.t, m.mesh, "cluster_name edge", "cluster_name egde")
		}, `10\.7\.0\.[12].*cluster.*"?edge"?.*cluster_name`, `10\.7\.0\.3.*"egde".*cluster_name`},
		{"seed that does not resolve", func(f *fleet, m *member) {
			m.mesh = edit(f.t, m.mesh, "join { 10.7.0.1 10.7.0.2 10.7.0.3 }", "join { nobody.invalid }")
		}, `seed \\?"nobody\.invalid\\?" does not resolve.*will retry; check DNS and the join list in mesh\.conf`, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{advert: fast, expect: 2, mesh: func(n int, text string) string {
				if n < 3 {
					return edit(t, text, " 10.7.0.3 }", " }") // no other node contacts the outsider
				}
				return text
			}})
			outsider := f.node(3)
			c.spoil(f, outsider)
			for _, m := range f.nodes {
				f.start(m)
			}
			f.says(outsider.proc, "(?m)^.*(WARN|ERROR).*"+c.message)
			f.holds(fleetVIP, "n1")
			for _, m := range f.nodes[:2] {
				f.cluster(m, "be one of two voters", func(s *statusOf) bool { return s.Quorum.Have && s.Quorum.Voters == 2 && len(s.Members) == 2 })
			}
			if c.warning != "" {
				f.cluster(f.node(1), "report the refused node", func(s *statusOf) bool {
					return regexp.MustCompile(c.warning).MatchString(strings.Join(s.Warnings, "\n"))
				})
			}
			f.inState(outsider.Host, fleetName, "BACKUP")
			s := f.cluster(outsider, "be alone, and hear the holder", func(s *statusOf) bool {
				i := found(s)
				return !s.Quorum.Have && len(s.Members) == 1 && i != nil && i.Master == "10.7.0.1"
			})
			if s.Quorum.Leader != "" {
				t.Errorf("the outsider knows a leader: %s", brief(&s))
			}
			// It logs the problem, but does not flood the log.
			from := len(outsider.proc.Output())
			f.pass(3 * time.Second)
			if more := strings.Count(outsider.proc.Output()[from:], "\n"); more > 6 {
				t.Errorf("the outsider has written %d lines in three seconds:\n%s", more, outsider.proc.Output()[from:])
			}
			// It still works as an ordinary VRRP router.
			f.powerOff(f.node(1))
			f.powerOff(f.node(2))
			f.holds(fleetVIP, "n3")
		})
	}
}

// An error in mesh.conf keeps the mesh off and does not move the address. The log, status, an alarm
// and a metric report it, and the file is loaded once it is fixed.
func TestMeshFileErrorKeepsTheMeshOff(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, expect: 1})
	m := f.node(1)
	good := m.mesh
	meshUp := func(value string) {
		t.Helper()
		api := f.witness(m)
		defer api.http.CloseIdleConnections()
		var metrics []byte
		f.eventually("keepmesh_mesh_up to be "+value, func() bool {
			_, metrics, _, _ = api.get("/metrics")
			return strings.Contains(string(metrics), "\nkeepmesh_mesh_up "+value+"\n")
		}, func() string { return string(metrics) })
	}
	for _, c := range []struct{ name, message, old, text string }{
		{"no bind", `mesh\.conf:\d+.*bind`, "    bind 10.7.0.1\n", "    bind\n"},
		{"policy most", `mesh\.conf:\d+.*policy.*most`, "    data_dir", "    fencing {\n        policy most\n    }\n    data_dir"},
		{"no mesh block", `mesh\.conf:\d+`, good, "# nothing\n"},
	} {
		m.mesh = edit(t, good, c.old, c.text)
		p := f.start(m)
		f.says(p, "(?m)^.*WARN.*clustering is off.*"+c.message)
		f.holds(fleetVIP, "n1")
		s := f.cluster(m, "report what is wrong with mesh.conf: "+c.name, func(s *statusOf) bool {
			return !s.Quorum.Have && regexp.MustCompile(c.message).MatchString(s.Quorum.State)
		})
		if !regexp.MustCompile(c.message).MatchString(strings.Join(s.Warnings, "\n")) {
			t.Errorf("%s: no alarm in %s", c.name, brief(&s))
		}
		meshUp("0")
		if _, text := f.code(m.Host, binary, "check", lab.MeshConf); strings.Contains(m.mesh, "mesh {") && !regexp.MustCompile(c.message).MatchString(text) {
			t.Errorf("%s: check reports %s", c.name, text)
		}
		from := lab.Now()
		f.write(m.Host, lab.MeshConf, 0o600, good)
		f.cluster(m, "load the fixed file: "+c.name, func(s *statusOf) bool { return s.Quorum.Have })
		f.alone(from, "n1", f.down(1))
		meshUp("1")
		f.stop(p)
	}

	// The readable part of the policy applies, unless a cluster has agreed on another one.
	f.wipe(m)
	m.mesh = edit(t, edit(t, good, "    bind 10.7.0.1\n", "    bind\n"), "    data_dir", "    fencing {\n        policy quorum\n    }\n    data_dir")
	f.start(m)
	f.cluster(m, "report what is wrong", func(s *statusOf) bool { return strings.Contains(s.Quorum.State, "bind") })
	f.pass(2 * f.down(1))
	if got := f.addresses(m.Host); len(got) != 1 {
		t.Errorf("without a quorum it holds %v", got)
	}
}

// A failure to start the mesh affects nothing else. The address is held, status shows why the mesh
// is off, and the mesh starts by itself once the cause is gone.
func TestMeshFailureAtStartup(t *testing.T) {
	t.Parallel()
	const data = "/var/lib/keepmesh"
	f := newFleet(t, fleetOptions{advert: fast, expect: 1, mesh: func(_ int, text string) string {
		return edit(t, text, "join { 10.7.0.1 10.7.0.2 10.7.0.3 }", "join { 10.7.0.1 }")
	}})
	m := f.node(1)
	good := m.mesh
	for _, c := range []struct {
		name, why string
		spoil     func() (repair func())
	}{
		{"port in use", `port 7946/tcp on 10\.7\.0\.1 is in use by another process; stop it`, func() func() {
			l := f.listen(m, "10.7.0.1:7946")
			return func() { l.Close() }
		}},
		{"an address that comes late", `bind address 10\.7\.0\.77 is not on this host`, func() func() {
			m.mesh = edit(t, good, "bind 10.7.0.1", "bind 10.7.0.77")
			return func() { f.run(m.Host, "ip", "addr", "add", "10.7.0.77/24", "dev", "eth0") }
		}},
		{"no key file", `encrypt_key_file /etc/keepmesh/nokey does not exist; copy it from another member`, func() func() {
			m.mesh = edit(t, good, gossipKey, "/etc/keepmesh/nokey")
			return func() { f.write(m.Host, "/etc/keepmesh/nokey", 0o600, keyText) }
		}},
		{"key too short", `encrypt_key_file /etc/keepmesh/gossip\.key, line 1, .*must be base64 of 16`, func() func() {
			m.mesh = good
			f.write(m.Host, gossipKey, 0o600, "c2hvcnQ=\n")
			return func() { f.write(m.Host, gossipKey, 0o600, keyText) }
		}},
		{"read-only data_dir", `read-only file system.*data_dir must be writable`, func() func() {
			f.run(m.Host, "mount", "-t", "tmpfs", "-o", "ro", "tmpfs", data)
			return func() { f.run(m.Host, "mount", "-o", "remount,rw", data) }
		}},
		{"full data_dir", `no space left on device.*data_dir must be writable`, func() func() {
			f.run(m.Host, "umount", data)
			f.run(m.Host, "mount", "-t", "tmpfs", "-o", "size=4m", "tmpfs", data)
			f.run(m.Host, "sh", "-c", "cat /dev/zero > "+data+"/fill; true")
			return func() { f.run(m.Host, "rm", data+"/fill") }
		}},
		{"damaged store", `raft\.db: the store is damaged: .*keepmesh cluster reset`, func() func() {
			f.run(m.Host, "truncate", "-s", "12000", data+"/raft/raft.db")
			return func() {
				if code, text := f.cli(m, "cluster", "reset"); code != 0 {
					t.Errorf("reset exits with %d: %s", code, text)
				}
			}
		}},
	} {
		repair := c.spoil()
		p := f.start(m)
		f.holds(fleetVIP, "n1")
		f.cluster(m, "report why its mesh is off: "+c.name, func(s *statusOf) bool {
			return !s.Quorum.Have && regexp.MustCompile(c.why).MatchString(s.Quorum.State)
		})
		if code, text := f.cli(m, "cluster", "put", "k", "v"); code == 0 || !regexp.MustCompile(c.why).MatchString(text) {
			t.Errorf("%s: a write exits with %d: %s", c.name, code, text)
		}
		from := lab.Now()
		repair()
		f.cluster(m, "have its mesh: "+c.name, func(s *statusOf) bool { return s.Quorum.Have })
		f.alone(from, "n1", f.down(1)) // the address was not affected
		if strings.Contains(p.Output(), "goroutine ") {
			t.Errorf("%s: a panic", c.name)
		}
		f.stop(p)
	}
}

func (f *fleet) listen(m *member, address string) net.Listener {
	f.t.Helper()
	l, err := m.Listen("tcp", address)
	if err != nil {
		f.t.Fatal(err)
	}
	return l
}

// Another program uses the port of the peer link. VRRP continues, and status and an event report
// the problem.
func TestMeshPeerLinkPortInUse(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast})
	taken, err := f.node(2).ListenPacket("udp", "10.7.0.2:7947")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	for _, m := range f.nodes {
		f.start(m)
	}
	f.holds(fleetVIP, "n1")
	f.cluster(f.node(2), "report that its peer link is down", func(s *statusOf) bool {
		return s.Quorum.Have && regexp.MustCompile(`The peer link of n2 is down: .*10\.7\.0\.2:7947 is in use`).MatchString(strings.Join(s.Warnings, "\n"))
	})
	f.happened(f.node(2), `ALARM .*the peer link is down, VRRP continues without it: .*10\.7\.0\.2:7947`)
	from := lab.Now()
	f.alone(from, "n1", 3*f.down(3))
	died := f.powerOff(f.node(1))
	f.holds(fleetVIP, "n2")
	t.Logf("takeover by the node without a peer link: %s after its timer", f.takeover(died, "n1", 2))
}
