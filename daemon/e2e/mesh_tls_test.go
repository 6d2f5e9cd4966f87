package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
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
	a := &authority{t: t}
	a.key, _ = ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	form := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "our own"}, NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour),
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
		SerialNumber: big.NewInt(until.UnixNano()), Subject: pkix.Name{CommonName: m.Name()}, NotBefore: time.Now().Add(-time.Minute), NotAfter: until,
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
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

// Certificates that expire soon cause a warning. Renewed ones are read on reload, and the nodes
// still connect after the old ones have expired.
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
	for _, m := range f.nodes {
		f.give(m, ca, time.Now().Add(time.Hour))
		f.signal(m.proc, syscall.SIGHUP)
		f.says(m.proc, "certificates read")
	}
	if left := time.Until(end); left > 0 {
		f.pass(left + time.Second)
	}
	m := f.node(3)
	f.stop(m.proc)
	f.start(m)
	f.joined()
	f.cluster(f.node(1), "drop the warning", func(s *statusOf) bool { return !strings.Contains(strings.Join(s.Warnings, "\n"), "certificate") })
}
