package api

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/sockets"
	"github.com/keepmesh/keepmesh/lab/virtual"
)

// rsaCertificate returns a certificate that is signed by ca, or by itself if ca is nil.
func rsaCertificate(t *testing.T, bits int, ca *tls.Certificate) tls.Certificate {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		t.Fatal(err)
	}
	form := &x509.Certificate{SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: rand.Text()}, NotAfter: time.Now().Add(time.Hour), IsCA: ca == nil, BasicConstraintsValid: true}
	if ca == nil {
		ca = &tls.Certificate{Leaf: form, PrivateKey: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, form, ca.Leaf, &key.PublicKey, ca.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	leaf, _ := x509.ParseCertificate(der)
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, Leaf: leaf}
}

func tlsFiles(t *testing.T, own tls.Certificate, cas ...tls.Certificate) config.HTTPTLSFiles {
	dir := t.TempDir()
	write := func(name, kind string, blocks ...[]byte) string {
		var text []byte
		for _, b := range blocks {
			text = append(text, pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: b})...)
		}
		if err := os.WriteFile(filepath.Join(dir, name), text, 0o600); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, name)
	}
	var roots [][]byte
	for _, ca := range cas {
		roots = append(roots, ca.Leaf.Raw)
	}
	return config.HTTPTLSFiles{
		Cert: write("cert", "CERTIFICATE", own.Leaf.Raw), ClientCA: write("ca", "CERTIFICATE", roots...),
		Key: write("key", "RSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(own.PrivateKey.(*rsa.PrivateKey))),
	}
}

// The godebug lines of go.mod apply to this test, as they do to the daemon.
func TestHealthCheckSettingsDoNotWeakenHTTPTLS(t *testing.T) {
	t.Parallel()
	ca, weakCA := rsaCertificate(t, 1024, nil), rsaCertificate(t, 768, nil)
	good := rsaCertificate(t, 1024, &ca)
	if _, _, err := LoadTLS(tlsFiles(t, weakCA, ca), os.ReadFile); err == nil {
		t.Error("the server accepts a weak key of its own")
	}

	cfg := &config.Mesh{DataDir: t.TempDir(), HTTPTLS: tlsFiles(t, good, ca, weakCA)}
	server := &Listener{cfg: cfg}
	if err := server.ReloadTLS(os.ReadFile); err != nil {
		t.Fatal(err)
	}
	sha1Only := &tls.ClientHelloInfo{SupportedVersions: []uint16{tls.VersionTLS12}, SignatureSchemes: []tls.SignatureScheme{tls.PKCS1WithSHA1},
		CipherSuites: []uint16{tls.TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256}, SupportedCurves: []tls.CurveID{tls.X25519}}
	if plain, ours := sha1Only.SupportsCertificate(&good), sha1Only.SupportsCertificate(&server.tls.Load().Certificates[0]); plain != nil || ours == nil {
		t.Errorf("signing with SHA-1: %v by default, and %v for http_tls", plain, ours)
	}

	tcp, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	l := server.withTLS(tcp)
	defer l.Close()
	signsWithSHA1 := good
	signsWithSHA1.SupportedSignatureAlgorithms = []tls.SignatureScheme{tls.PKCS1WithSHA1}
	for name, c := range map[string]struct {
		cert     tls.Certificate
		version  uint16
		accepted bool
	}{
		"TLS 1.3": {good, tls.VersionTLS13, true}, "TLS 1.2": {good, tls.VersionTLS12, true}, "TLS 1.1": {good, tls.VersionTLS11, false},
		"SHA-1":      {signsWithSHA1, tls.VersionTLS12, false},
		"a weak key": {rsaCertificate(t, 768, &ca), tls.VersionTLS13, false},
		"a weak CA":  {rsaCertificate(t, 1024, &weakCA), tls.VersionTLS13, false},
	} {
		raw, err := net.Dial("tcp", tcp.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		go tls.Client(raw, &tls.Config{InsecureSkipVerify: true, MinVersion: c.version, MaxVersion: c.version, Certificates: []tls.Certificate{c.cert}}).Handshake()
		conn, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		if err := conn.(*tls.Conn).Handshake(); (err == nil) != c.accepted {
			t.Errorf("%s: %v", name, err)
		}
		conn.Close()
		raw.Close()
	}
}

func TestMetricsListenerUsesHTTPTLS(t *testing.T) {
	ca := rsaCertificate(t, 1024, nil)
	beside := &Listener{cfg: &config.Mesh{HTTPTLS: tlsFiles(t, rsaCertificate(t, 1024, &ca), ca)}}
	if err := beside.ReloadTLS(os.ReadFile); err != nil {
		t.Fatal(err)
	}
	virtual.Test(t, func(t *testing.T) {
		at := netip.MustParseAddrPort("127.0.0.1:7981")
		defer newServer(new(fakeNode)).ListenForMetrics(at, beside).Close()
		time.Sleep(time.Second)
		conn, err := sockets.Dial(t.Context(), new(net.Dialer), "tcp", at.String())
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := tls.Client(conn, &tls.Config{InsecureSkipVerify: true}).Handshake(); err != nil {
			t.Error(err)
		}
	})
}
