package link

import (
	"cmp"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"net/url"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/internal/util/stricttls"
)

// Derived certificates are valid at any wall-clock time; the package documentation explains why.
var (
	notBefore = time.Unix(0, 0).UTC()
	notAfter  = time.Date(9999, 12, 31, 23, 59, 59, 0, time.UTC)
)

const uriScheme = "keepmesh"

// root creates the cluster's CA certificate, which is identical on every node.
func (id *Identity) root(ca ed25519.PrivateKey) (*x509.Certificate, error) {
	root := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "keepmesh cluster " + id.cluster},
		NotBefore:             notBefore,
		NotAfter:              notAfter,
		IsCA:                  true,
		BasicConstraintsValid: true,
		MaxPathLenZero:        true,
		KeyUsage:              x509.KeyUsageCertSign,
	}
	der, err := x509.CreateCertificate(rand.Reader, root, root, ca.Public(), ca)
	if err == nil {
		root, err = x509.ParseCertificate(der)
	}
	if err != nil {
		return nil, fmt.Errorf("cluster certificate: %w", err)
	}
	return root, nil
}

// issue creates this node's certificate under key, and also trusts certificates under the other
// keys.
func (id *Identity) issue(p *credentials, key []byte, others [][]byte) error {
	ca := derive(key, id.cluster, "ca")
	root, err := id.root(ca)
	if err != nil {
		return err
	}
	p.roots = poolOf(root)
	for _, k := range others {
		other, err := id.root(derive(k, id.cluster, "ca"))
		if err != nil {
			return err
		}
		p.roots.AddCert(other)
	}
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return fmt.Errorf("node certificate: %w", err)
	}
	leaf := &x509.Certificate{
		SerialNumber: serial.Add(serial, big.NewInt(1)),
		Subject:      pkix.Name{CommonName: id.name},
		URIs:         []*url.URL{{Scheme: uriScheme, Host: id.cluster, Path: "/" + id.uuid}},
		NotBefore:    notBefore,
		NotAfter:     notAfter,
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth},
	}
	if term := id.Term(); term != 0 {
		leaf.Subject.SerialNumber = termPrefix + strconv.FormatUint(term, 10)
	}
	// The subject can hold any name. If the name is a valid DNS name, it is also added as one, for
	// tools that look there.
	if isDNSName(id.name) {
		leaf.DNSNames = []string{id.name}
	}
	der, err := x509.CreateCertificate(rand.Reader, leaf, root, &id.private.PublicKey, ca)
	if err == nil {
		leaf, err = x509.ParseCertificate(der)
	}
	if err != nil {
		return fmt.Errorf("node certificate: %w", err)
	}
	p.cert = tls.Certificate{Certificate: [][]byte{der}, PrivateKey: id.private, Leaf: leaf}
	return nil
}

// Check verifies that a node can authenticate with these files, and returns its certificate. An
// error includes the remedy. uuid is empty for a node that has no identity yet.
func (files *TLSFiles) Check(cluster, uuid string) (*x509.Certificate, error) {
	text, err := files.read()
	if err != nil {
		return nil, err
	}
	cert, _, err := files.parse(text, cluster, uuid)
	return cert.Leaf, err
}

// PEM is the content of TLSFiles.
type PEM struct {
	CA, Cert, Key []byte
}

func (files *TLSFiles) read() (*PEM, error) {
	ca, err := os.ReadFile(files.CA)
	if err != nil {
		return nil, withRemedy(fmt.Errorf("tls ca: %w", err), "specify the PEM file of the CA that signs all nodes")
	}
	cert, noCert := os.ReadFile(files.Cert)
	key, noKey := os.ReadFile(files.Key)
	if err := cmp.Or(noCert, noKey); err != nil {
		return nil, files.unusablePair(err)
	}
	return &PEM{CA: ca, Cert: cert, Key: key}, nil
}

func (files *TLSFiles) unusablePair(err error) error {
	return withRemedy(fmt.Errorf("tls cert %s, key %s: %w", files.Cert, files.Key, err), "specify this node's PEM files")
}

func (files *TLSFiles) parse(text *PEM, cluster, uuid string) (cert tls.Certificate, roots *x509.CertPool, err error) {
	roots = x509.NewCertPool()
	if !roots.AppendCertsFromPEM(text.CA) {
		return cert, nil, withRemedy(fmt.Errorf("tls ca %s contains no PEM certificate", files.CA),
			"specify the CA that signs all nodes")
	}
	cert, err = tls.X509KeyPair(text.Cert, text.Key)
	if err != nil {
		return cert, nil, files.unusablePair(err)
	}
	if c, u, ok := uriOf(cert.Leaf); ok && (c != cluster || uuid != "" && u != uuid) {
		return cert, nil, fmt.Errorf("tls cert %s is for keepmesh://%s/%s, but this node is keepmesh://%s/%s; use this node's certificate",
			files.Cert, c, u, cluster, uuid)
	}
	err = verifyChain(roots, cert.Leaf, chainOf(cert), time.Now())
	var invalid x509.CertificateInvalidError
	switch now := time.Now(); {
	case err == nil:
		return cert, roots, nil
	case errors.As(err, &invalid) && invalid.Reason == x509.IncompatibleUsage:
		return cert, nil, withRemedy(fmt.Errorf("tls cert %s lacks the extended key usage %s", files.Cert, missingUsages(cert.Leaf)),
			"issue it for both serverAuth and clientAuth, because every node is a server and a client")
	case !errors.As(err, &invalid) || invalid.Reason != x509.Expired:
		return cert, nil, withRemedy(fmt.Errorf("tls cert %s is not valid under ca %s (%w)", files.Cert, files.CA, err),
			"use a certificate from that CA, or peers will reject this node")
	case now.Before(invalid.Cert.NotBefore):
		err = fmt.Errorf("tls cert %s is not valid yet, the certificate of %q starts on %s",
			files.Cert, invalid.Cert.Subject.CommonName, day(invalid.Cert.NotBefore))
		return cert, nil, withRemedy(err, "correct this host's clock or renew the certificate")
	}
	err = fmt.Errorf("tls cert %s has expired, the certificate of %q ended on %s",
		files.Cert, invalid.Cert.Subject.CommonName, day(invalid.Cert.NotAfter))
	return cert, nil, withRemedy(err, "renew it")
}

// missingUsages names the extended key usages that keep a certificate from being accepted.
func missingUsages(leaf *x509.Certificate) string {
	isServer := slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
	isClient := slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth)
	switch {
	case isServer && !isClient:
		return "clientAuth"
	case isClient && !isServer:
		return "serverAuth"
	}
	return "serverAuth or clientAuth, or its CA does"
}

func chainOf(cert tls.Certificate) []*x509.Certificate {
	var chain []*x509.Certificate
	for _, der := range cert.Certificate[1:] {
		if c, err := x509.ParseCertificate(der); err == nil {
			chain = append(chain, c)
		}
	}
	return chain
}

func poolOf(certs ...*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, c := range certs {
		pool.AddCert(c)
	}
	return pool
}

// verifyChain checks a certificate against the cluster's CA for both uses,
// because every node is a client and a server.
func verifyChain(roots *x509.CertPool, leaf *x509.Certificate, intermediates []*x509.Certificate, at time.Time) error {
	pool := poolOf(intermediates...)
	for _, use := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		chains, err := leaf.Verify(x509.VerifyOptions{Roots: roots, Intermediates: pool, CurrentTime: at, KeyUsages: []x509.ExtKeyUsage{use}})
		if err == nil {
			err = stricttls.CheckKeySizes(chains[0]...)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// uriOf finds keepmesh://CLUSTER/UUID in a certificate, verified or not.
func uriOf(cert *x509.Certificate) (cluster, uuid string, ok bool) {
	for _, u := range cert.URIs {
		if u.Scheme != uriScheme {
			continue
		}
		uuid, err := CanonicalUUID(strings.TrimPrefix(u.Path, "/"))
		if err != nil {
			continue
		}
		return u.Host, uuid, true
	}
	return "", "", false
}

// Peer is the authenticated identity of the node at the other end of a connection.
type Peer struct {
	UUID string
	Name string
	Term uint64 // generation of its identity (see package clonecheck); 0 if not reported
}

// The generation is in the subject of a derived certificate, which is issued at every startup.
const termPrefix = "term "

func termOf(leaf *x509.Certificate) uint64 {
	text, ok := strings.CutPrefix(leaf.Subject.SerialNumber, termPrefix)
	if !ok {
		return 0
	}
	term, _ := strconv.ParseUint(text, 10, 64) // 0 if the subject holds something else
	return term
}

// The reasons for rejecting a peer, for use with errors.Is.
var (
	ErrOtherCluster = errors.New("another cluster name")
	ErrOtherKey     = errors.New("another cluster key")
	ErrOwnIdentity  = errors.New("this node's own identity")
	ErrNoIdentity   = errors.New("no node identity")
	ErrSuperseded   = errors.New("an outdated copy of a node")
)

// RefusedError reports why a peer was rejected. Its text says what differs and what to do, and
// errors.Is finds its Kind.
type RefusedError struct {
	Kind error // one of the Err values of this package
	text string
}

// Error returns the explanation and the remedy.
func (e *RefusedError) Error() string { return e.text }

// Unwrap returns Kind.
func (e *RefusedError) Unwrap() error { return e.Kind }

// verifyPeer decides whether the peer of a completed handshake is a member. If the result has no UUID,
// the peer must still prove one through greet.
func (id *Identity) verifyPeer(state tls.ConnectionState, addr string) (Peer, error) {
	if len(state.PeerCertificates) == 0 {
		return Peer{}, refused(ErrNoIdentity, "%s sent no certificate, so it is not a keepmesh node", addr)
	}
	leaf := state.PeerCertificates[0]
	cluster, uuid, hasURI := uriOf(leaf)
	who := addr
	if name := leaf.Subject.CommonName; name != "" {
		who = fmt.Sprintf("%s (node %.*q)", addr, MaxName, name) // the names are not verified yet
	}
	if hasURI && cluster != id.cluster {
		return Peer{}, refused(ErrOtherCluster,
			"%s belongs to cluster %.*q, this node to cluster %q; give both the same cluster_name, or remove it from the join list", who, MaxName, cluster, id.cluster)
	}
	if err := verifyChain(id.proof.Load().roots, leaf, state.PeerCertificates[1:], time.Now()); err != nil {
		var invalid x509.CertificateInvalidError
		if id.files != nil && errors.As(err, &invalid) && invalid.Reason == x509.Expired {
			return Peer{}, refused(ErrOtherKey,
				"%s has a certificate that is valid from %s to %s; renew it on that node, or check the clocks", who, day(leaf.NotBefore), day(leaf.NotAfter))
		}
		if id.files != nil {
			return Peer{}, refused(ErrOtherKey,
				"%s has a certificate that is not signed by the CA in tls { ca } (%.300v); use the same CA on both nodes", who, err)
		}
		return Peer{}, refused(ErrOtherKey,
			"%s is in cluster %q too but has another cluster key; copy the same encrypt_key_file to both nodes and reload, "+
				"or, if that machine was retired, take it out of `join`", who, id.cluster)
	}
	if !hasURI {
		if id.files == nil {
			return Peer{}, refused(ErrNoIdentity, "%s has a certificate without a node identity, so it is not a keepmesh node", who)
		}
		return Peer{}, nil
	}
	return Peer{UUID: uuid, Name: leaf.Subject.CommonName, Term: termOf(leaf)}, id.checkOwn(uuid, who, addr)
}

func day(t time.Time) string { return t.Local().Format("2006-01-02 15:04 -0700") }

func (id *Identity) checkOwn(uuid, who, addr string) error {
	if uuid != id.uuid {
		return nil
	}
	return refused(ErrOwnIdentity,
		"%s presents this node's own identity %s; if it is another host, its data_dir was copied and "+
			"`keepmesh cluster reset` must be run there", who, uuid)
}

func refused(kind error, format string, args ...any) error {
	return &RefusedError{Kind: kind, text: fmt.Sprintf(format, args...)}
}

func isDNSName(s string) bool {
	strange := func(r rune) bool {
		return !(r == '-' || r == '.' || r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z')
	}
	return !strings.ContainsFunc(s, strange) && !strings.HasPrefix(s, ".") && !strings.HasSuffix(s, ".") && !strings.Contains(s, "..")
}
