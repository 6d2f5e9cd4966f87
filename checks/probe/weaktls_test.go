package probe

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"testing"
)

// This depends on the godebug lines of go.mod.
func TestHealthChecksAcceptSHA1AndWeakKeys(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 768)
	if err != nil {
		t.Fatal(err)
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	weak := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, SupportedSignatureAlgorithms: []tls.SignatureScheme{tls.PKCS1WithSHA1}}
	server := &tls.Config{Certificates: []tls.Certificate{weak}, MaxVersion: tls.VersionTLS12}
	wantCheck(t, endpoint(t, EndpointConfig{URL: replying(t, server, okReply), Insecure: true}), true, "status 200")

	listener := tls.NewListener(listen(t, "127.0.0.1:0"), server)
	sslGet := get(serveOn(t, listener, func(c net.Conn, _ string) { io.WriteString(c, okReply) }), URL{})
	sslGet.TLS = &TLS{}
	newHarness(t).want(sslGet, "up: status 200")
}
