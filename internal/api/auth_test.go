package api

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
)

func TestTokensAndCertificatesInAFile(t *testing.T) {
	dir := t.TempDir()
	for text, want := range map[string]any{
		"":                                     []apiToken(nil),
		"# note\nread 0123456789abcdef wall\n": []apiToken{{mayRead, "0123456789abcdef", "wall"}},
		"write cert Ada Lovelace # boss\n":     []apiToken{{mayWrite, "cert", "Ada Lovelace"}},
		"\ufeffread 0123456789abcdef wall\r\n": []apiToken{{mayRead, "0123456789abcdef", "wall"}},
		"operate 0123456789abcdef ops\n":       []apiToken{{mayOperate, "0123456789abcdef", "ops"}},
		"write cert\n":                         "api_tokens:1: expected",
		"write short script\n":                 "api_tokens:1: expected",
		"\nown 0123456789abcdef script\n":      "api_tokens:2: expected",
		"write 0123456789abcdef two words\n":   "api_tokens:1: expected",
	} {
		if err := os.WriteFile(filepath.Join(dir, tokensFile), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		got, _, err := readTokens(dir)
		if reason, ok := want.(string); ok {
			if err == nil || !strings.Contains(err.Error(), reason) {
				t.Errorf("%q: %v", text, err)
			}
		} else if list := want.([]apiToken); err != nil || !slices.Equal(got, list) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
}

// RFC 9110, section 11.1: the scheme name is case-insensitive.
func TestAuthenticate(t *testing.T) {
	list := []apiToken{{mayRead, "0123456789abcdef", "wall"}, {mayWrite, "fedcba9876543210", "script"}, {mayWrite, byCertificate, "ada"}, {mayOperate, byCertificate, "eve"}}
	certificate := func(name string) *tls.ConnectionState {
		return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: name}}}}}
	}
	for _, c := range []struct {
		header string
		tls    *tls.ConnectionState
		want   *principal
	}{
		{"Bearer 0123456789abcdef", nil, &principal{"wall", mayRead}},
		{"bearer  0123456789abcdef ", nil, &principal{"wall", mayRead}},
		{"Basic 0123456789abcdef", nil, nil},
		{"0123456789abcdef", nil, &principal{"wall", mayRead}},
		{"Bearer cert", nil, nil},
		{"", certificate("bob"), &principal{"bob", mayRead}},
		{"Bearer fedcba9876543210", certificate("bob"), &principal{"script", mayWrite}},
		{"Bearer 0123456789abcdef", certificate("ada"), &principal{"ada", mayWrite}},
		{"Bearer 0123456789abcdef", certificate("eve"), &principal{"eve", mayOperate}},
		{"Bearer wrong", certificate("bob"), &principal{"bob", mayRead}},
	} {
		r := httptest.NewRequest(http.MethodGet, "/v1/status", nil)
		r.Header.Set("Authorization", c.header)
		r.TLS = c.tls
		if got := authenticate(r, list); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q with %v: %v, not %v", c.header, c.tls != nil, got, c.want)
		}
	}
}
