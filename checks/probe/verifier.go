package probe

import (
	"bytes"
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"
)

// verifier makes the TLS configuration of an Endpoint, and explains its failures.
type verifier struct {
	serverName        string // sent to the server
	urlHost           string // the certificate may be for this name instead
	caFile            string
	certFile, keyFile string // the client certificate; empty if there is none
	insecure          bool
	readFile          func(string) ([]byte, error)

	roots     *x509.CertPool
	pem       []byte                // the content of caFile that roots was parsed from
	client    tls.Certificate       // the zero value sends none
	clientPEM [2][]byte             // the content of certFile and keyFile that client was parsed from
	chains    [][]*x509.Certificate // of the last server that was verified
	requested bool                  // the server of the current connection has asked for a client certificate
}

// config returns the configuration for one connection, or nil for a nil verifier.
func (v *verifier) config() (*tls.Config, error) {
	if v == nil {
		return nil, nil
	}
	v.requested = false
	c := &tls.Config{
		ServerName:         v.serverName,
		InsecureSkipVerify: true, // verify does it instead, because it accepts two names
		// A health check has no secret that is worth the CPU time of a post-quantum key exchange, or
		// the refusal of an old server.
		CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256, tls.CurveP384, tls.CurveP521},
		MinVersion:       tls.VersionTLS10,
		CipherSuites:     everyCipher(),
		Renegotiation:    tls.RenegotiateFreelyAsClient,
		NextProtos:       []string{"http/1.1"},
		// Like curl, send the certificate whatever CAs the server names.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			v.requested = true
			return &v.client, nil
		},
	}
	if err := v.loadClient(); err != nil || v.insecure {
		return c, err
	}
	c.VerifyConnection = v.verify
	return c, v.loadRoots()
}

func (v *verifier) loadRoots() error {
	if v.caFile == "" {
		v.roots = loadSystemRoots(v.readFile)
		return nil
	}
	pem, err := v.readFile(v.caFile)
	if err != nil {
		return fmt.Errorf("cannot read the CA file: %w", err)
	}
	if v.roots != nil && bytes.Equal(pem, v.pem) {
		return nil
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("the CA file %s contains no PEM certificate", v.caFile)
	}
	v.roots, v.pem = roots, pem
	return nil
}

// loadClient reads the client certificate. A renewal replaces the two files one after the other, so
// the last valid pair stays in use while they do not match.
func (v *verifier) loadClient() error {
	if v.certFile == "" {
		return nil
	}
	cert, noCert := v.readFile(v.certFile)
	key, noKey := v.readFile(v.keyFile)
	loaded := v.client.PrivateKey != nil
	if err := cmp.Or(noCert, noKey); err != nil {
		return fmt.Errorf("cannot read the client certificate: %w", err)
	}
	if loaded && bytes.Equal(cert, v.clientPEM[0]) && bytes.Equal(key, v.clientPEM[1]) {
		return nil
	}
	pair, err := tls.X509KeyPair(cert, key)
	switch {
	case err == nil:
		v.client, v.clientPEM = pair, [2][]byte{cert, key}
	case !loaded:
		return fmt.Errorf("%s and %s are not a PEM certificate and its unencrypted key (check certificate and key)", v.certFile, v.keyFile)
	}
	return nil
}

func (v *verifier) verify(state tls.ConnectionState) error {
	leaf := state.PeerCertificates[0] // crypto/tls rejects a server without a certificate
	opts := x509.VerifyOptions{Roots: v.roots, Intermediates: x509.NewCertPool()}
	for _, c := range state.PeerCertificates[1:] {
		opts.Intermediates.AddCert(c)
	}
	named := withCommonName(leaf)
	chains, err := named.Verify(opts)
	if err != nil {
		return &tls.CertificateVerificationError{Err: err}
	}
	v.chains = chains
	if named.VerifyHostname(v.urlHost) == nil {
		return nil
	}
	return named.VerifyHostname(v.serverName)
}

// withCommonName returns a certificate whose common name counts as its host name if it has no other
// (RFC 6125, section 6.4.4). curl accepts those, and crypto/x509 does not.
func withCommonName(leaf *x509.Certificate) *x509.Certificate {
	name := leaf.Subject.CommonName
	if len(leaf.DNSNames) > 0 || len(leaf.IPAddresses) > 0 || name == "" {
		return leaf
	}
	named := *leaf
	if ip, err := netip.ParseAddr(name); err == nil {
		named.IPAddresses = []net.IP{ip.AsSlice()}
	} else {
		named.DNSNames = []string{name}
	}
	return &named
}

// handshakeFailure describes a failed handshake in words that stay the same from check to check.
func (v *verifier) handshakeFailure(err error, timeout time.Duration) outcome {
	if _, ok := errors.AsType[x509.UnknownAuthorityError](err); ok {
		return failed("certificate signed by an unknown authority (set tls_ca, or tls_verify off)")
	}
	if e, ok := errors.AsType[x509.HostnameError](err); ok {
		return failed("certificate is not valid for " + e.Host + " (set host_header to one of its names, or tls_verify off)")
	}
	if e, ok := errors.AsType[x509.CertificateInvalidError](err); ok && e.Reason == x509.Expired {
		return failed("certificate has expired or is not yet valid")
	}
	if e, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return failed(printable(e.Err.Error()) + " (skip the verification with tls_verify off)")
	}
	if e, ok := errors.AsType[tls.RecordHeaderError](err); ok && e.Conn != nil {
		return failed("the server does not speak TLS (use an http:// url)")
	}
	o := failed(printable(tlsFailure(err, timeout).Reason))
	if isAlert(err) && !v.requested {
		hint := "if curl succeeds, the server needs a cipher or protocol that only a script can check"
		if net.ParseIP(v.serverName) != nil { // TLS sends no server name then
			hint = "set host_header if the server needs a name; " + hint
		}
		o.Reason += " (" + hint + ")"
	}
	return v.withClientHint(o, err)
}

// isAlert reports whether the server has ended the connection with a TLS alert.
func isAlert(err error) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == "remote error"
}

// withClientHint adds the probable cause to the failure of a server that asked for a client
// certificate and then ended the connection. In TLS 1.3 that happens after the handshake.
func (v *verifier) withClientHint(o outcome, err error) outcome {
	switch {
	case v == nil || !v.requested || isTimeout(err):
	case v.certFile == "":
		o.Reason += " (the server asks for a client certificate; set certificate and key)"
	case isAlert(err):
		o.Reason += " (the server refuses the client certificate; check certificate and key)"
	}
	return o
}
