// Package expiry decides when a certificate is about to expire.
package expiry

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"slices"
	"time"
)

const (
	day = 24 * time.Hour
	// maxLeafNotice is how long before its expiry a certificate causes a warning at most.
	maxLeafNotice = 14 * day
	// The notice of a CA is longer, because all its certificates have to be replaced too.
	minCANotice = 10 * time.Minute
	maxCANotice = 90 * day
)

// Watch is a certificate in use.
type Watch struct {
	name   string // its common name
	isCA   bool   // it is used as an issuer
	until  time.Time
	notice time.Duration
}

func watch(c *x509.Certificate, isCA bool) Watch {
	w := Watch{name: c.Subject.CommonName, isCA: isCA, until: c.NotAfter, notice: renewalNotice(c)}
	if isCA {
		w.notice = max(minCANotice, min(c.NotAfter.Sub(c.NotBefore)/3, maxCANotice))
	}
	return w
}

// renewalNotice returns how long before its expiry the renewal of a certificate is overdue. Automatic
// renewals come after two thirds to nine tenths of the lifetime.
func renewalNotice(c *x509.Certificate) time.Duration {
	return min(maxLeafNotice, c.NotAfter.Sub(c.NotBefore)/10)
}

// Parse returns the valid certificates of a PEM text.
func Parse(text []byte) (certs []*x509.Certificate) {
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		certs = append(certs, ParseDER(block.Bytes)...)
	}
	return certs
}

// ParseDER returns the valid certificates of a list.
func ParseDER(list ...[]byte) (certs []*x509.Certificate) {
	for _, der := range list {
		if c, err := x509.ParseCertificate(der); err == nil {
			certs = append(certs, c)
		}
	}
	return certs
}

// Chain watches the first certificate, and its issuers among the others. It leaves out an issuer that
// has been renewed, and CAs that have signed nothing in the chain.
func Chain(certs []*x509.Certificate) (list []Watch) {
	for n, c := range chainOf(certs) {
		list = append(list, watch(c, n > 0))
	}
	return list
}

func chainOf(certs []*x509.Certificate) (chain []*x509.Certificate) {
	if len(certs) == 0 {
		return nil
	}
	for last := certs[0]; last != nil; {
		chain = append(chain, last)
		if bytes.Equal(last.RawSubject, last.RawIssuer) && last.CheckSignatureFrom(last) == nil {
			break
		}
		var issuer *x509.Certificate
		for _, c := range certs {
			isBetter := issuer == nil || c.NotAfter.After(issuer.NotAfter)
			if isBetter && bytes.Equal(c.RawSubject, last.RawIssuer) && !slices.Contains(chain, c) && last.CheckSignatureFrom(c) == nil {
				issuer = c
			}
		}
		last = issuer
	}
	return chain
}

// Server watches the verified chains of another program, of which the longest-lived counts. Servers
// often renew all but the root automatically and late, so those get a shorter notice.
func Server(chains [][]*x509.Certificate) (list []Watch) {
	if len(chains) == 0 {
		return nil
	}
	end := func(chain []*x509.Certificate) time.Time { return slices.MinFunc(chain, byExpiry).NotAfter }
	chain := slices.MaxFunc(chains, func(a, b []*x509.Certificate) int { return end(a).Compare(end(b)) })
	for n, c := range chain {
		w := watch(c, n > 0)
		if n < len(chain)-1 {
			w.notice = renewalNotice(c)
		}
		list = append(list, w)
	}
	return list
}

func byExpiry(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }

// Bundle watches trusted CAs, of which it is unknown what they have signed. It leaves out one that has
// been renewed, and one that has expired beside a valid one.
func Bundle(certs []*x509.Certificate, now time.Time) (list []Watch) {
	for _, c := range certs {
		isReplaced := slices.ContainsFunc(certs, func(other *x509.Certificate) bool {
			return other.NotAfter.After(c.NotAfter) && (bytes.Equal(other.RawSubject, c.RawSubject) || c.NotAfter.Before(now))
		})
		if !isReplaced {
			list = append(list, watch(c, true))
		}
	}
	return list
}

// Warning is about a certificate that expires soon or has expired.
type Warning struct {
	Text    string // a sentence without advice
	IsValid bool   // the certificate has not expired yet
}

// Warnings returns those of the certificates. owner says whose they are, such as "http_tls".
func Warnings(list []Watch, owner string, now time.Time) (warnings []Warning) {
	for _, w := range list {
		if w.until.Sub(now) > w.notice {
			continue
		}
		subject, verb := "the certificate", "expires"
		if w.isCA {
			subject = fmt.Sprintf("the CA certificate %q", w.name)
		}
		if !now.Before(w.until) {
			verb = "expired"
		}
		text := fmt.Sprintf("%s of %s %s on %s", subject, owner, verb, w.until.UTC().Format("2006-01-02 15:04 MST"))
		warnings = append(warnings, Warning{Text: text, IsValid: now.Before(w.until)})
	}
	return warnings
}
