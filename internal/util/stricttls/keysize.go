package stricttls

import (
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"slices"
)

// The sizes of RSA keys, in bits, that Go accepts by default.
const (
	minRSABits = 1024
	maxRSABits = 8192
)

// CheckKeySizes returns an error if a certificate has an RSA key that is breakable, or so large
// that verifying its signatures would be a denial of service.
func CheckKeySizes(certs ...*x509.Certificate) error {
	for _, c := range certs {
		if key, ok := c.PublicKey.(*rsa.PublicKey); ok && (key.N.BitLen() < minRSABits || key.N.BitLen() > maxRSABits) {
			return fmt.Errorf("the certificate of %q has an RSA key of %d bits; use %d to %d bits", c.Subject.CommonName, key.N.BitLen(), minRSABits, maxRSABits)
		}
	}
	return nil
}

// CheckPeerKeySizes is CheckKeySizes for tls.Config.VerifyPeerCertificate.
func CheckPeerKeySizes(sent [][]byte, verified [][]*x509.Certificate) error {
	all := slices.Concat(verified...)
	for _, der := range sent {
		c, err := x509.ParseCertificate(der)
		if err != nil {
			return err
		}
		all = append(all, c)
	}
	return CheckKeySizes(all...)
}
