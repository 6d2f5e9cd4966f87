package outbound

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"net"
	"strings"
	"testing"
)

// The godebug lines of go.mod apply to this test, as they do to the daemon.
func TestAPIServersMayNotSignWithSHA1(t *testing.T) {
	key, _ := rsa.GenerateKey(rand.Reader, 2048)
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	// The signature arrives with the certificate, and is seen before that fails its verification.
	for scheme, want := range map[tls.SignatureScheme]string{tls.PKCS1WithSHA1: "SHA-1", tls.PKCS1WithSHA256: "certificate"} {
		near, far := net.Pipe()
		cert := tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key, SupportedSignatureAlgorithms: []tls.SignatureScheme{scheme}}
		go func() {
			defer far.Close()
			tls.Server(far, &tls.Config{Certificates: []tls.Certificate{cert}, MaxVersion: tls.VersionTLS12}).Handshake()
		}()
		if err := tlsClient(near, "api.test", nil).Handshake(); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v: got %v, want an error about %s", scheme, err, want)
		}
		near.Close()
	}
}

func TestAPIServersMayNotHaveWeakKeys(t *testing.T) {
	for bits, isAccepted := range map[int]bool{768: false, 1024: true} {
		key, _ := rsa.GenerateKey(rand.Reader, bits)
		der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{}, &x509.Certificate{}, key.Public(), key)
		if err != nil {
			t.Fatal(err)
		}
		near, far := net.Pipe()
		server := &tls.Config{Certificates: []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: key}}, MaxVersion: tls.VersionTLS12}
		go func() {
			defer far.Close()
			tls.Server(far, server).Handshake()
		}()
		client := tlsConfig("api.test", nil)
		client.InsecureSkipVerify = true // no CA of the system has signed the certificate
		if err := tls.Client(near, client).Handshake(); (err == nil) != isAccepted {
			t.Errorf("a key of %d bits: %v", bits, err)
		}
		near.Close()
	}
}
