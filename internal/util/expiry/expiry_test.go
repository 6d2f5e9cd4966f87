package expiry

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"math/big"
	"regexp"
	"strings"
	"testing"
	"time"
)

var now = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

// issue returns a certificate whose key follows from its name, so that it can be renewed.
func issue(t *testing.T, name, issuer string, age, left time.Duration) *x509.Certificate {
	t.Helper()
	keyOf := func(name string) ed25519.PrivateKey {
		seed := sha256.Sum256([]byte(name))
		return ed25519.NewKeyFromSeed(seed[:])
	}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: name}, NotBefore: now.Add(-age), NotAfter: now.Add(left),
		IsCA: name != "leaf", BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, form, &x509.Certificate{Subject: pkix.Name{CommonName: issuer}}, keyOf(name).Public(), keyOf(issuer))
	if err != nil {
		t.Fatal(err)
	}
	return ParseDER(der)[0]
}

func TestWarnings(t *testing.T) {
	const year = 365 * day
	type certs = []*x509.Certificate
	leaf := issue(t, "leaf", "middle", day, year)
	middle, root := issue(t, "middle", "root", day, year), issue(t, "root", "root", day, year)
	oldRoot, oldOther := issue(t, "root", "root", 9*year, 80*day), issue(t, "other", "other", year, day)
	expired := issue(t, "gone", "gone", year, -day)
	for name, c := range map[string]struct {
		list []Watch
		want string
	}{
		"all fine":             {Chain(certs{leaf, middle, root}), "^$"},
		"leaf":                 {Chain(certs{issue(t, "leaf", "root", year, 13*day), root}), "^the certificate of x expires on 2030-01-14 00:00 UTC$"},
		"short-lived leaf":     {Chain(certs{issue(t, "leaf", "root", day, day), root}), "^$"},
		"expired leaf":         {Chain(certs{issue(t, "leaf", "root", day, -time.Second)}), "expired on"},
		"root":                 {Chain(certs{leaf, oldRoot, middle}), `^the CA certificate "root" of x expires on`},
		"intermediate":         {Chain(certs{leaf, issue(t, "middle", "root", year, 30*day), root}), `"middle"`},
		"CA of a minute":       {Chain(certs{leaf, middle, issue(t, "root", "root", time.Second, time.Minute)}), `"root"`},
		"renewed root":         {Chain(certs{leaf, middle, oldRoot, root, oldRoot}), "^$"},
		"unused CA":            {Chain(certs{leaf, middle, oldOther, root}), "^$"},
		"bundle":               {Bundle(certs{root, oldOther}, now), `^the CA certificate "other"[^;]*$`},
		"renewed in a bundle":  {Bundle(certs{oldRoot, root, expired}, now), "^$"},
		"expired bundle":       {Bundle(certs{expired}, now), `"gone" of x expired`},
		"server":               {Server([]certs{{issue(t, "leaf", "root", 85*day, 5*day), root}}), "^the certificate of x expires"},
		"server that renews":   {Server([]certs{{issue(t, "leaf", "middle", 8*time.Hour, 4*time.Hour), issue(t, "middle", "root", 6*day, day), root}}), "^$"},
		"server's root":        {Server([]certs{{leaf, middle, oldRoot}}), `"root"`},
		"server's other chain": {Server([]certs{{leaf, middle, oldRoot}, {leaf, middle, root}}), "^$"},
	} {
		var texts []string
		for _, w := range Warnings(c.list, "x", now) {
			texts = append(texts, w.Text)
			if w.IsValid != strings.Contains(w.Text, " expires ") {
				t.Errorf("%s: got %+v", name, w)
			}
		}
		if got := strings.Join(texts, "; "); !regexp.MustCompile(c.want).MatchString(got) {
			t.Errorf("%s: got %q, want %s", name, got, c.want)
		}
	}
}

func TestWarningComesOnlyWhenTheRenewalIsOverdue(t *testing.T) {
	for _, lifetime := range []time.Duration{time.Hour, day, 7*day + 30*time.Second, 14 * day, 30 * day, 90 * day, 365 * day} {
		for percent, warns := range map[time.Duration]bool{0: false, 67: false, 89: false, 97: true} {
			age := lifetime / 100 * percent
			list := Chain([]*x509.Certificate{issue(t, "leaf", "root", age, lifetime-age)})
			if got := Warnings(list, "x", now); (len(got) > 0) != warns {
				t.Errorf("after %d %% of %v, the warnings are %v", percent, lifetime, got)
			}
		}
	}
}
