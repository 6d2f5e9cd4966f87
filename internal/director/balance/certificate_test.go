package balance

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
)

// authority is a certificate with its key, which can sign other certificates.
type authority struct {
	cert *x509.Certificate
	key  *ecdsa.PrivateKey
}

// issue creates a certificate, which is self-signed if by is nil.
func issue(t *testing.T, name string, by *authority, ca bool) *authority {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(int64(len(name))), Subject: pkix.Name{CommonName: name}, NotAfter: time.Now().Add(time.Hour),
		IsCA: ca, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth},
	}
	parent, signer := form, key
	if by != nil {
		parent, signer = by.cert, by.key
	}
	der, err := x509.CreateCertificate(rand.Reader, form, parent, &key.PublicKey, signer)
	if err != nil {
		t.Fatal(err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		t.Fatal(err)
	}
	return &authority{cert, key}
}

// A server that knows only the root accepts the client because `ca` supplies the intermediate.
func TestCAFileCompletesTheClientCertificateChain(t *testing.T) {
	root := issue(t, "root", nil, true)
	middle := issue(t, "between", root, true)
	leaf := issue(t, "checker", middle, false)
	key, err := x509.MarshalPKCS8PrivateKey(leaf.key)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	s := &config.SSL{Certificate: filepath.Join(dir, "client.pem"), CA: filepath.Join(dir, "ca.pem")}
	for file, blocks := range map[string][]pem.Block{
		s.Certificate: {{Type: "CERTIFICATE", Bytes: leaf.cert.Raw}, {Type: "PRIVATE KEY", Bytes: key}},
		s.CA:          {{Type: "CERTIFICATE", Bytes: root.cert.Raw}, {Type: "CERTIFICATE", Bytes: middle.cert.Raw}},
	} {
		var text []byte
		for _, b := range blocks {
			text = append(text, pem.EncodeToMemory(&b)...)
		}
		if err := os.WriteFile(file, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	pool := x509.NewCertPool()
	pool.AddCert(root.cert)
	server := &tls.Config{
		Certificates: []tls.Certificate{{Certificate: [][]byte{root.cert.Raw}, PrivateKey: root.key}},
		ClientAuth:   tls.RequireAndVerifyClientCert, ClientCAs: pool,
	}
	for _, x := range []struct {
		ca       string
		accepted bool
	}{{s.CA, true}, {"", false}} {
		s.CA = x.ca
		certs, err := clientCertificate(s, nil)
		if err != nil {
			t.Fatal(err)
		}
		a, b := net.Pipe()
		go func() {
			c := tls.Client(a, &tls.Config{Certificates: certs, InsecureSkipVerify: true})
			_ = c.Handshake()
			_, _ = c.Read(make([]byte, 1))
			a.Close()
		}()
		err = tls.Server(b, server).Handshake()
		b.Close()
		if (err == nil) != x.accepted {
			t.Errorf("with ca %q: %v, want accepted %v", filepath.Base(x.ca), err, x.accepted)
		}
	}
	s.CA = filepath.Join(dir, "nothere.pem")
	if _, err := clientCertificate(s, nil); err == nil {
		t.Error("a missing CA file was ignored")
	}
}
