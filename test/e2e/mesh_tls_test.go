package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"
)

// authority is an operator's own CA.
type authority struct {
	t    *testing.T
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

func newAuthority(t *testing.T) *authority {
	t.Helper()
	return newAuthorityUntil(t, time.Now().Add(time.Hour))
}

func newAuthorityUntil(t *testing.T, end time.Time) *authority {
	t.Helper()
	a := &authority{t: t}
	a.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	form := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "our own"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: end,
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, form, form, &a.key.PublicKey, a.key)
	if err == nil {
		a.cert, err = x509.ParseCertificate(der)
	}
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// withOwnCertificates configures each node to use the files that give writes.
func withOwnCertificates(t *testing.T) func(int, string) string {
	return func(_ int, text string) string {
		return edit(t, text, "    data_dir", "    tls {\n        ca /etc/keepmesh/ca.pem\n        cert /etc/keepmesh/cert.pem\n        key /etc/keepmesh/key.pem\n    }\n    data_dir")
	}
}

// give writes a certificate for a node that is valid until the given time.
func (f *fleet) give(m *member, a *authority, until time.Time) {
	f.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		f.t.Fatal(err)
	}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(until.UnixNano()), Subject: pkix.Name{CommonName: m.Name()}, NotBefore: time.Now().Add(-time.Hour), NotAfter: until,
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
		KeyUsage:    x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, form, a.cert, &key.PublicKey, a.key)
	if err != nil {
		f.t.Fatal(err)
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		f.t.Fatal(err)
	}
	f.write(m.Host, "/etc/keepmesh/ca.pem", 0o644, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: a.cert.Raw})))
	f.write(m.Host, "/etc/keepmesh/cert.pem", 0o644, string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})))
	f.write(m.Host, "/etc/keepmesh/key.pem", 0o600, string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})))
}

// Certificates that expire soon cause a warning, which does not fail `status --wait`. Renewed ones are
// read with or without a reload, and the nodes still connect after the old ones have expired.
func TestRenewedCertificates(t *testing.T) {
	t.Parallel()
	ca := newAuthority(t)
	f := newFleet(t, fleetOptions{advert: fast, mesh: withOwnCertificates(t)})
	end := time.Now().Add(25 * time.Second)
	for _, m := range f.nodes {
		f.give(m, ca, end)
	}
	f.startAll()
	f.cluster(f.node(1), "warn about an expiring certificate", func(s *statusOf) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "the certificate of n2 expires on")
	})
	f.mustCLI(f.node(1), "status", "--wait", "10s")
	reportsFiles := func(s *statusOf) bool {
		return strings.Contains(strings.Join(s.Warnings, "\n"), "cannot reload the certificates")
	}
	f.write(f.node(1).Host, "/etc/keepmesh/key.pem", 0o600, "half written")
	f.signal(f.node(1).proc, syscall.SIGHUP)
	f.cluster(f.node(1), "report the unusable key", reportsFiles)
	for _, m := range f.nodes {
		f.give(m, ca, time.Now().Add(time.Hour))
	}
	f.signal(f.node(1).proc, syscall.SIGHUP)
	for _, m := range f.nodes {
		f.says(m.proc, "certificates read")
	}
	f.cluster(f.node(1), "clear that alarm", func(s *statusOf) bool { return !reportsFiles(s) })
	if left := time.Until(end); left > 0 {
		f.pass(left + time.Second)
	}
	m := f.node(3)
	f.stop(m.proc)
	f.start(m)
	f.joined()
	f.cluster(f.node(1), "drop the warning", func(s *statusOf) bool { return !strings.Contains(strings.Join(s.Warnings, "\n"), "certificate") })
}

func TestRenewedCertificateOfThePageNeedsNoReload(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 1, advert: fast, mesh: func(_ int, text string) string {
		return edit(t, text, "    data_dir", "http_tls {\n cert /etc/keepmesh/cert.pem\n key /etc/keepmesh/key.pem\n}\n data_dir")
	}})
	m, ca := f.node(1), newAuthority(t)
	f.give(m, ca, time.Now().Add(-time.Second))
	f.startAll()
	warns := func(s *statusOf) bool { return strings.Contains(strings.Join(s.Warnings, "\n"), "http_tls expired") }
	f.cluster(m, "warn about the expired certificate", warns)
	f.give(m, ca, time.Now().Add(time.Hour))
	f.cluster(m, "drop the warning", func(s *statusOf) bool { return !warns(s) })
	f.run(m.Host, "curl", "-sf", "--cacert", "/etc/keepmesh/ca.pem", "https://127.0.0.1:7980/openapi.json")
}

// One CA is used by tls { }, http_tls, a url check and the SSL block. Its certificates outlive it.
func TestEveryUseOfAnExpiringCAWarns(t *testing.T) {
	t.Parallel()
	const (
		files = "cert /etc/keepmesh/cert.pem\n key /etc/keepmesh/key.pem\n"
		check = "vrrp_script page {\n url https://127.0.0.1:7980/openapi.json\n tls_ca /etc/keepmesh/ca.pem\n interval 0.2\n}\n"
		ssl   = "SSL {\n ca /etc/keepmesh/ca.pem\n certificate /etc/keepmesh/cert.pem\n key /etc/keepmesh/key.pem\n}\n" +
			"virtual_server " + fleetVIP + " 80 {\n lb_kind DR\n protocol TCP\n real_server 10.7.0.31 80 {\n }\n}\n"
	)
	f := newFleet(t, fleetOptions{
		nodes: 1, advert: fast, ipvs: true,
		conf: func(_ int, text string) string {
			return check + ssl + edit(t, text, "state BACKUP", "track_script {\n page weight 1\n }")
		},
		mesh: func(n int, text string) string {
			return edit(t, withOwnCertificates(t)(n, text), "    data_dir", "http_tls {\n"+files+"client_ca /etc/keepmesh/ca.pem\n}\n data_dir")
		},
	})
	m, nextYear := f.node(1), time.Now().AddDate(1, 0, 0)
	f.give(m, newAuthorityUntil(t, time.Now().Add(5*time.Minute)), nextYear)
	f.start(m)
	for _, owner := range []string{"tls { }", "http_tls", "the server of check page", "the SSL block"} {
		f.cluster(m, "warn about the CA of "+owner, func(s *statusOf) bool {
			return strings.Contains(strings.Join(s.Warnings, "\n"), `the CA certificate "our own" of `+owner+" expires on")
		})
	}
	f.give(m, newAuthorityUntil(t, nextYear), nextYear)
	f.signal(m.proc, syscall.SIGHUP)
	f.cluster(m, "drop the warnings", func(s *statusOf) bool { return !strings.Contains(strings.Join(s.Warnings, "\n"), "certificate") })
}
