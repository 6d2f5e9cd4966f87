package cluster

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/mesh/link"
)

func TestCheckHereFindsLocalProblems(t *testing.T) {
	dir := t.TempDir()
	put := func(name, text string) string {
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	const key = "AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"
	good := put("good.key", key)
	file := put("file", "")
	ca, issue := authority(t)
	caFile := put("ca.pem", ca)
	now := time.Now()
	tls := func(name string, from, until time.Duration) string {
		cert, key := issue(now.Add(from), now.Add(until))
		return fmt.Sprintf("tls {\nca %s\ncert %s\nkey %s\n}", caFile, put(name+".pem", cert), put(name+".key", key))
	}
	const ofTheKernel = "error 6: data_dir: /proc cannot be written" // mkdir fails with ENOENT for every user
	const day = 24 * time.Hour
	for name, c := range map[string]struct{ name, bind, key, data, more, want string }{
		"nothing":                   {},
		"two keys":                  {key: put("two.key", key+key)},
		"no key file":               {key: filepath.Join(dir, "none"), want: "error 5: encrypt_key_file: none does not exist"},
		"an empty key file":         {key: file, want: "error 5: encrypt_key_file: file is empty"},
		"a short key":               {key: put("short.key", "AAAA\n"), want: "error 5: encrypt_key_file: short.key, line 1, is base64 of 3 bytes"},
		"a wrong second key":        {key: put("second.key", key+"xx!\n"), want: "error 5: encrypt_key_file: second.key, line 2, is not base64"},
		"a data_dir to make":        {data: filepath.Join(dir, "a/b")},
		"a file for a data_dir":     {data: file, want: "error 6: data_dir: file cannot be written: not a directory"},
		"a data_dir in /proc":       {data: "/proc/keepmesh", want: ofTheKernel},
		"an empty part":             {name: "a..b", want: `error 2: cluster_name: "a..b" has an empty part`},
		"a dot at the end":          {name: "a.", want: `error 2: cluster_name: "a." has an empty part`},
		"an address elsewhere":      {bind: "192.0.2.77", want: "warning 4: bind: no interface has 192.0.2.77"},
		"a port elsewhere":          {more: "probe_listen 192.0.2.77:61000 192.0.2.100", want: "warning 7: probe_listen: no interface has 192.0.2.77"},
		"a port at its own address": {more: "probe_listen 192.0.2.100:61000 192.0.2.100"},
		"certificates":              {more: tls("ok", -day, 365*day)},
		"an expiring certificate":   {more: tls("soon", -100*day, 3*day), want: "warning 9: cert: the certificate of this node expires on "},
		"an expired certificate":    {more: tls("old", -3*day, -day), want: `error 7: tls: cert old.pem has expired, the certificate of "lb1" ended on `},
		"a future certificate":      {more: tls("new", day, 3*day), want: `error 7: tls: cert new.pem is not valid yet, the certificate of "lb1" starts on `},
		"no certificate":            {more: "tls {\nca " + caFile + "\ncert /none.pem\nkey " + good + "\n}", want: "error 9: cert: /none.pem does not exist"},
	} {
		or := func(s, usual string) string {
			if s == "" {
				return usual
			}
			return s
		}
		conf := put("mesh.conf", fmt.Sprintf("mesh {\ncluster_name %s\nnode_name lb1\nbind %s\nencrypt_key_file %s\ndata_dir %s\n%s\n}\n",
			or(c.name, "edge"), or(c.bind, "127.0.0.1"), or(c.key, good), or(c.data, dir), c.more))
		m, problems := config.LoadMesh(conf)
		if len(problems) > 0 {
			t.Fatalf("%s: invalid test configuration: %v", name, problems)
		}
		before, _ := os.ReadDir(dir)
		var got []string
		for _, p := range CheckHere(m) {
			if p.Hint == "" || p.Path != "mesh" {
				t.Errorf("%s: no hint or path: %s", name, p)
			}
			got = append(got, strings.ReplaceAll(fmt.Sprintf("%s %d: %s: %s", p.Severity, p.Pos.Line, p.Keyword, p.Message), dir+"/", ""))
		}
		if all := strings.Join(got, "\n"); len(got) > 1 || !strings.HasPrefix(all, c.want) || c.want == "" && all != "" {
			t.Errorf("%s: got %q, want %q", name, all, c.want)
		}
		if after, _ := os.ReadDir(dir); len(after) != len(before) {
			t.Errorf("%s: the check left something: %v", name, after)
		}
	}
}

// A load balancer's address must not be the host's primary address.
func TestCheckRejectsHostsFirstAddress(t *testing.T) {
	localhost, six := netip.MustParseAddr("127.0.0.1"), netip.IPv6Loopback()
	if first := firstAddresses([]netip.Addr{localhost}); len(first) == 0 || first[0] != localhost {
		t.Fatalf("the first addresses of lo are %v", first)
	} else if !slices.Contains(first, six) {
		if os.Getenv("HA_REQUIRE") == "all" {
			t.Fatal("there is no IPv6")
		}
		t.Skip("there is no IPv6")
	}
	c := machineCheck{mesh: &config.Mesh{Bind: []netip.Addr{six}, Probes: []config.ProbePort{{Listen: netip.MustParseAddrPort("0.0.0.0:61000"), Of: []string{"127.0.0.1"}}}}}
	if c.addresses(); len(c.problems) != 1 || c.problems[0].Severity != config.Error || !strings.HasPrefix(c.problems[0].Message, "127.0.0.1 is the first address of this host") {
		t.Errorf("%v", c.problems)
	}
}

func TestCertificatesDoNotReplaceTheKey(t *testing.T) {
	m := &config.Mesh{DataDir: t.TempDir(), TLS: config.TLSFiles{CA: "/ca.pem"}}
	if got := CheckHere(m); len(got) != 1 || got[0].Keyword != "encrypt_key_file" || got[0].Severity != config.Error {
		t.Errorf("got %v", got)
	}
}

func TestCheckValidatesExistingIdentity(t *testing.T) {
	dir := t.TempDir()
	if _, err := link.OpenIdentity(link.IdentityConfig{Cluster: "edge", Name: "lb1", DataDir: dir, Key: make([]byte, 32)}); err != nil {
		t.Fatal(err)
	}
	m := &config.Mesh{ClusterName: "edge", DataDir: dir}
	if got := CheckHere(m); len(got) > 0 {
		t.Errorf("a valid identity: %v", got)
	}
	if err := os.WriteFile(filepath.Join(dir, "node.pem"), []byte("lost"), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := CheckHere(m); len(got) != 1 || !strings.Contains(got[0].Message, "is damaged") {
		t.Errorf("a damaged identity: %v", got)
	}
}

// authority creates a CA, and returns a function that issues node certificates.
func authority(t *testing.T) (ca string, issue func(from, until time.Time) (cert, key string)) {
	t.Helper()
	text := func(kind string, der []byte, err error) string {
		if err != nil {
			t.Fatal(err)
		}
		return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der}))
	}
	caKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	root := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "their CA"}, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Now().AddDate(-1, 0, 0), NotAfter: time.Now().AddDate(9, 0, 0), KeyUsage: x509.KeyUsageCertSign}
	der, err := x509.CreateCertificate(rand.Reader, root, root, &caKey.PublicKey, caKey)
	return text("CERTIFICATE", der, err), func(from, until time.Time) (string, string) {
		key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
		if err != nil {
			t.Fatal(err)
		}
		leaf := &x509.Certificate{SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "lb1"}, NotBefore: from, NotAfter: until,
			ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth}}
		cert, certErr := x509.CreateCertificate(rand.Reader, leaf, root, &key.PublicKey, caKey)
		secret, keyErr := x509.MarshalECPrivateKey(key)
		return text("CERTIFICATE", cert, certErr), text("EC PRIVATE KEY", secret, keyErr)
	}
}

func TestMetricsMayListenOnAFloatingAddress(t *testing.T) {
	at := netip.MustParseAddrPort("192.0.2.100:7981")
	m := &config.Mesh{DataDir: t.TempDir(), MetricsListen: at}
	isReported := func(p config.Problem) bool { return p.Keyword == "metrics_listen" && p.Severity == config.Warning }
	if !slices.ContainsFunc(CheckHere(m), isReported) || slices.ContainsFunc(CheckHere(m, at.Addr()), isReported) {
		t.Errorf("got %v for a foreign address, and %v for a floating one", CheckHere(m), CheckHere(m, at.Addr()))
	}
}
