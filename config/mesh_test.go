package config

import (
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const wholeMesh = `mesh {
    cluster_name     edge            # a comment
    node_name        lb1
    bind             10.0.0.11
    bind             10.1.0.11
    port             7947
    join { 10.0.0.11 10.0.0.12 lb3.example:7946 [2001:db8::3]:7946 }
    bootstrap_expect 3
    role             witness
    data_dir         /var/lib/other
    encrypt_key_file /etc/keepmesh/gossip.key
    tls { ca /etc/ca
          cert /etc/cert
          key /etc/key }
    http_listen      127.0.0.1:7981
    http_tls { cert /etc/page
               key /etc/page.key
               client_ca /etc/people }
    lan_probe        off
    failover_speed   quick
    fencing {
        policy         availability
        on_mesh_loss   hold
    }
}
`

func meshOf(text string) (*Mesh, string) {
	m, problems := loadMesh(files("mesh.conf", text), Options{})
	return m, problemLines(problems)
}

func TestMeshFileIsReadCompletely(t *testing.T) {
	m, problems := meshOf(wholeMesh)
	for line := range strings.Lines(problems) {
		if !strings.HasPrefix(line, "note ") {
			t.Error(line)
		}
	}
	m.Block = Block{}
	want := &Mesh{
		ClusterName: "edge", NodeName: "lb1",
		Bind: []netip.Addr{netip.MustParseAddr("10.0.0.11"), netip.MustParseAddr("10.1.0.11")}, Port: 7947,
		Join:            []string{"10.0.0.11", "10.0.0.12", "lb3.example:7946", "[2001:db8::3]:7946"},
		BootstrapExpect: 3, Role: Witness, DataDir: "/var/lib/other", EncryptKeyFile: "/etc/keepmesh/gossip.key",
		TLS: TLSFiles{"/etc/ca", "/etc/cert", "/etc/key"}, HTTPListen: netip.MustParseAddrPort("127.0.0.1:7981"),
		HTTPTLS: HTTPTLSFiles{"/etc/page", "/etc/page.key", "/etc/people"},
		Fencing: MeshFencing{PolicyAvailability, "hold"}, LANProbe: Off, FailoverSpeed: SpeedQuick,
		PushedCommands: PushedCommands{Restricted: true}, // the default of a witness
	}
	if diff := cmp.Diff(want, m, cmp.Comparer(func(a, b netip.Addr) bool { return a == b }), cmp.Comparer(func(a, b netip.AddrPort) bool { return a == b })); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestProbePorts(t *testing.T) {
	m, problems := meshOf(`mesh {
    cluster_name     edge
    bind             10.0.0.1
    encrypt_key_file /k
    probe_listen     0.0.0.0:61000 10.0.0.100 VI_web 10.0.0.100 # one is given twice
    probe_listen     [2001:db8::1]:61001
}
`)
	want := []ProbePort{
		{netip.MustParseAddrPort("0.0.0.0:61000"), []string{"10.0.0.100", "VI_web"}}, {netip.MustParseAddrPort("[2001:db8::1]:61001"), nil},
	}
	if problems != "" || !reflect.DeepEqual(m.Probes, want) {
		t.Errorf("%v, want %v; problems:\n%s", m.Probes, want, problems)
	}
}

func TestMeshDefaults(t *testing.T) {
	m, problems := meshOf("mesh {\n cluster_name edge\n bind 10.0.0.1\n encrypt_key_file /k\n}\n")
	if problems != "" {
		t.Fatalf("problems:\n%s", problems)
	}
	if m.Port != 7946 || m.Role != Voter || m.DataDir != DefaultDataDir || m.HTTPListen.String() != DefaultHTTPListen ||
		m.Fencing != (MeshFencing{PolicyAvailability, "release"}) || m.NodeName == "" {
		t.Errorf("%+v", m)
	}
}

func TestJoinIsLimited(t *testing.T) {
	for count, want := range map[int]int{maxSeeds: 0, maxSeeds + 1: 1, 4 * maxSeeds: 1} {
		var seeds strings.Builder
		for n := range count {
			seeds.WriteString(netip.AddrFrom4([4]byte{10, 1, byte(n >> 8), byte(n)}).String() + "\n")
		}
		_, problems := meshOf("mesh {\ncluster_name edge\nbind 10.0.0.1\nencrypt_key_file /k\njoin {\n" + seeds.String() + "}\n}\n")
		if got := strings.Count(problems, "join: has more than 512 entries"); got != want {
			t.Errorf("%d seeds give %d errors, want %d:\n%s", count, got, want, problems)
		}
	}
}

func TestMeshErrors(t *testing.T) {
	good := "cluster_name edge\nbind 10.0.0.1\nencrypt_key_file /k\n"
	for _, c := range []struct{ name, text, want string }{
		{"unknown policy", "mesh {\n" + good + "fencing {\npolicy some\n}\n}\n", `policy "some" is unknown`},
		{"nothing required", "mesh {\n}\n", "mesh: bind: is missing"},
		{"no cluster name", "mesh {\n}\n", "mesh: cluster_name: is missing"},
		{"no key", "mesh {\n}\n", "mesh: encrypt_key_file: is missing"},
		{"no block", "\n", "has no mesh block"},
		{"two blocks", "mesh {\n" + good + "}\nmesh {\n}\n", "is given twice"},
		{"bad bind", "mesh {\n" + good + "bind 0.0.0.0\n}\n", "0.0.0.0 is not an address of this node"},
		{"third bind", "mesh {\n" + good + "bind 10.0.0.2\nbind 10.0.0.3\n}\n", "is a third address"},
		{"bad port", "mesh {\n" + good + "port 65535\n}\n", "65535 is out of range (must be 1 to 65534)"},
		{"bad seed", "mesh {\n" + good + "join { a:70000 }\n}\n", `port "70000" is out of range`},
		{"bad seed name", "mesh {\n" + good + "join { a_b/c }\n}\n", "neither an address nor a host name"},
		{"bad role", "mesh {\n" + good + "role boss\n}\n", "voter, observer or witness"},
		{"relative path", "mesh {\n" + good + "data_dir lib\n}\n", "is not an absolute path"},
		{"half a tls block", "mesh {\n" + good + "tls {\nca /a\n}\n}\n", "tls: cert is missing"},
		{"half an http_tls block", "mesh {\n" + good + "http_tls {\ncert /a\n}\n}\n", "http_tls: key is missing"},
		{"a port in http_hosts", "mesh {\n" + good + "http_hosts lb1.example:443\n}\n", "is not a host name"},
		{"bad listen", "mesh {\n" + good + "http_listen 7980\n}\n", "is not an address with a port"},
		{"probe port alone", "mesh {\n" + good + "probe_listen 61000\n}\n", `"61000" is not an address with a port`},
		{"probe port 0", "mesh {\n" + good + "probe_listen 0.0.0.0:0\n}\n", "port 0 is not possible"},
		{"unreachable probe port", "mesh {\n" + good + "probe_listen 127.0.0.1:61000\n}\n", "127.0.0.1 is not an address that a load balancer can reach"},
		{"probe port twice", "mesh {\n" + good + "probe_listen 0.0.0.0:61000 10.0.0.100\nprobe_listen [::]:61000 10.0.0.101\n}\n", "port 61000 is given twice"},
		{"probe port of the cluster", "mesh {\n" + good + "probe_listen 0.0.0.0:7946\n}\n", "port 7946 is already used by the cluster"},
		{"metrics port of the page", "mesh {\n" + good + "metrics_listen 0.0.0.0:7980\n}\n", "port 7980 is already used by http_listen"},
		{"probe port of the page", "mesh {\n" + good + "probe_listen 0.0.0.0:7980\n}\n", "port 7980 is already used by http_listen"},
		{"probe of a network", "mesh {\n" + good + "probe_listen 0.0.0.0:61000 10.0.0.100/24\n}\n", `"10.0.0.100/24" is not an IP address`},
		{"probe of the own address", "mesh {\n" + good + "probe_listen 0.0.0.0:61000 10.0.0.1\n}\n", "10.0.0.1 is this node's own address (bind)"},
		{"probe of a witness", "mesh {\n" + good + "role witness\nprobe_listen 0.0.0.0:61000\n}\n", "a witness never holds an address"},
		{"typo", "mesh {\n" + good + "boostrap_expect 3\n}\n", "did you mean bootstrap_expect?"},
		{"unclosed", "mesh {\n" + good, "} is missing at the end of the file (mesh was opened at mesh.conf:1:6)"},
		{"bad name", "mesh {\n" + good + "node_name a/b\n}\n", `"a/b" is not a name`},
		{"bootstrap alone", "mesh {\n" + good + "bootstrap_expect 3\n}\n", "mesh: join: is missing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			_, got := meshOf(c.text)
			if !strings.Contains(got, c.want) {
				t.Errorf("want %q in\n%s", c.want, got)
			}
		})
	}
}

func TestMissingMeshFile(t *testing.T) {
	m, problems := LoadMesh("/nonexistent/mesh.conf")
	if m != nil || len(problems) != 1 || problems[0].Severity != Error {
		t.Errorf("%v %v", m, problems)
	}
}
