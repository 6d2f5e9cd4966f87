package api

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/util/expiry"
	"github.com/keepmesh/keepmesh/internal/util/stricttls"
)

// SSL_GET needs SHA-1 signatures and RSA keys of unusual sizes, which Go only allows for the whole
// process (the godebug lines of go.mod). This file takes them away from http_tls again.

// strongSignatures are the signature algorithms that Go allows by default.
var strongSignatures = []tls.SignatureScheme{
	tls.PSSWithSHA256, tls.PSSWithSHA384, tls.PSSWithSHA512, tls.PKCS1WithSHA256, tls.PKCS1WithSHA384, tls.PKCS1WithSHA512,
	tls.ECDSAWithP256AndSHA256, tls.ECDSAWithP384AndSHA384, tls.ECDSAWithP521AndSHA512, tls.Ed25519,
}

// LoadTLS builds the server's TLS configuration from the files of http_tls. It also returns the
// certificates that the configuration depends on.
func LoadTLS(files config.HTTPTLSFiles, readFile func(string) ([]byte, error)) (*tls.Config, []expiry.Watch, error) {
	cert, noCert := readFile(files.Cert)
	key, noKey := readFile(files.Key)
	if err := cmp.Or(noCert, noKey); err != nil {
		return nil, nil, err
	}
	own, err := tls.X509KeyPair(cert, key)
	if err != nil {
		return nil, nil, err
	}
	if err := stricttls.CheckKeySizes(own.Leaf); err != nil {
		return nil, nil, fmt.Errorf("%s: %w", files.Cert, err)
	}
	own.SupportedSignatureAlgorithms = strongSignatures
	c := &tls.Config{Certificates: []tls.Certificate{own}, MinVersion: tls.VersionTLS12, VerifyPeerCertificate: stricttls.CheckPeerKeySizes}
	watched := expiry.Chain(expiry.ParseDER(own.Certificate...))
	if files.ClientCA != "" {
		text, err := readFile(files.ClientCA)
		if err != nil {
			return nil, nil, err
		}
		c.ClientCAs = x509.NewCertPool()
		if !c.ClientCAs.AppendCertsFromPEM(text) {
			return nil, nil, fmt.Errorf("%s has no certificate", files.ClientCA)
		}
		watched = append(watched, expiry.Bundle(expiry.Parse(text), time.Now())...)
		// A client certificate is optional, because load balancers and scrapers have none.
		c.ClientAuth = tls.VerifyClientCertIfGiven
	}
	return c, watched, nil
}

// isTrustedClient verifies a client's certificates as the handshake does.
func isTrustedClient(chain []*x509.Certificate, roots *x509.CertPool) bool {
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool(), KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}}
	for _, c := range chain[1:] {
		options.Intermediates.AddCert(c)
	}
	_, err := chain[0].Verify(options)
	return err == nil
}
