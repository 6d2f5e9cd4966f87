package balance

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings/facts"
)

// clientCertificate reads the files of the SSL block. The key may be in the certificate's file, and
// may use legacy PEM encryption. The CAs only complete the client's chain: as in keepalived,
// servers' certificates are not verified.
func clientCertificate(s *config.SSL, host *facts.Set) ([]tls.Certificate, error) {
	chain, err := host.ReadFile(s.Certificate)
	if err != nil {
		return nil, err
	}
	key := chain
	if s.Key != "" {
		if key, err = host.ReadFile(s.Key); err != nil {
			return nil, err
		}
	}
	if key, err = decryptKey(key, s.Password); err != nil {
		return nil, err
	}
	c, err := tls.X509KeyPair(chain, key)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", s.Certificate, err)
	}
	if s.CA != "" {
		if err := complete(&c, s.CA, host); err != nil {
			return nil, err
		}
	}
	return []tls.Certificate{c}, nil
}

// complete appends the issuers of the chain that are found in a file.
func complete(c *tls.Certificate, file string, host *facts.Set) error {
	text, err := host.ReadFile(file)
	if err != nil {
		return err
	}
	var known []*x509.Certificate
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		if a, err := x509.ParseCertificate(block.Bytes); err == nil {
			known = append(known, a)
		}
	}
	if len(known) == 0 {
		return fmt.Errorf("%s has no certificate", file)
	}
	last, err := x509.ParseCertificate(c.Certificate[len(c.Certificate)-1])
	if err != nil {
		return fmt.Errorf("reading the client's certificate: %w", err)
	}
	for range known {
		next := slices.IndexFunc(known, func(a *x509.Certificate) bool { return !last.Equal(a) && last.CheckSignatureFrom(a) == nil })
		if next < 0 {
			return nil
		}
		last = known[next]
		c.Certificate = append(c.Certificate, last.Raw)
	}
	return nil
}

func decryptKey(text []byte, password string) ([]byte, error) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		switch {
		case block.Type == "ENCRYPTED PRIVATE KEY":
			return nil, errors.New("the key is encrypted with PKCS #8; convert it with `openssl rsa -traditional`, or remove its password")
		case x509.IsEncryptedPEMBlock(block): //nolint:staticcheck // it is the form that the keyword password is for
			der, err := x509.DecryptPEMBlock(block, []byte(password)) //nolint:staticcheck // as above
			if err != nil {
				return nil, fmt.Errorf("the key cannot be decrypted: %w; correct the password", err)
			}
			return pem.EncodeToMemory(&pem.Block{Type: block.Type, Bytes: der}), nil
		}
	}
	return text, nil
}
