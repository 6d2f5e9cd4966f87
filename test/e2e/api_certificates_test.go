package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"io"
	"math/big"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/client"
)

// issue creates a client certificate for the API.
func (a *authority) issue(name string) tls.Certificate {
	a.t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		a.t.Fatal(err)
	}
	form := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name}, NotBefore: time.Now().Add(-time.Minute), NotAfter: time.Now().Add(time.Hour),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
	}
	der, err := x509.CreateCertificate(rand.Reader, form, a.cert, &key.PublicKey, a.key)
	if err != nil {
		a.t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}
}

// With TLS and a client CA, the API identifies the caller by certificate. A write with a stale ETag
// is rejected.
func TestClientCertificatesGrantAPIAccess(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: func(_ int, text string) string {
		return strings.Replace(text, "mesh {", "mesh {\n    http_listen 0.0.0.0:9100\n    http_tls {\n        cert /etc/keepmesh/cert.pem\n        key /etc/keepmesh/key.pem\n        client_ca /etc/keepmesh/ca.pem\n    }", 1)
	}})
	ca, foreign := newAuthority(t), newAuthority(t)
	for _, m := range f.nodes {
		f.give(m, ca, time.Now().Add(time.Hour))
	}
	f.startAll()
	roots := x509.NewCertPool()
	roots.AddCert(ca.cert)
	ask := func(who []tls.Certificate, method, path, body, match string) (int, http.Header, string) {
		t.Helper()
		c := http.Client{Timeout: 20 * time.Second, Transport: &http.Transport{
			DialContext: f.hostNamed("client").DialContext, DisableKeepAlives: true,
			TLSClientConfig: &tls.Config{RootCAs: roots, ServerName: "n3", Certificates: who, InsecureSkipVerify: true}, // its certificates have no names but the common one
		}}
		req, err := http.NewRequestWithContext(t.Context(), method, "https://10.7.0.3:9100"+path, strings.NewReader(body))
		if err != nil {
			t.Fatal(err)
		}
		if match != "" {
			req.Header.Set("If-Match", match)
		}
		res, err := c.Do(req)
		if err != nil {
			return 0, nil, err.Error()
		}
		defer res.Body.Close()
		text, _ := io.ReadAll(res.Body)
		return res.StatusCode, res.Header, string(text)
	}
	ada, bob := []tls.Certificate{ca.issue("Ada Lovelace")}, []tls.Certificate{ca.issue("Bob")}
	const move = `{"what":"VI_1","to":"n3"}`
	check := func(who []tls.Certificate, method, path, match string, want int) (http.Header, string) {
		t.Helper()
		code, header, text := ask(who, method, path, move, match)
		if code != want {
			t.Errorf("%s %s: %d, want %d: %s", method, path, code, want, text)
		}
		return header, text
	}
	check(nil, "GET", "/healthz", "", 200)
	check(nil, "GET", "/v1/status", "", 401)
	check([]tls.Certificate{foreign.issue("Ada Lovelace")}, "GET", "/v1/status", "", 0)
	header, _ := check(bob, "GET", "/v1/status", "", 200)
	seen := header.Get("ETag")
	check(bob, "POST", "/v1/failover", "", 403)
	f.write(f.node(3).Host, "/var/lib/keepmesh/api_tokens", 0o600, "write cert Ada Lovelace\n")
	check(bob, "POST", "/v1/failover", "", 403)
	check(bob, "GET", "/v1/config/files", "", 403)
	check(ada, "POST", "/v1/failover", seen, 200)
	f.holds(fleetVIP, "n3")
	f.happened(f.node(3), `operator VI_1 Ada Lovelace from 10\.7\.0\.200`)

	header, text := check(ada, "POST", "/v1/failover", seen, 412)
	var changed client.Changed
	if err := json.Unmarshal([]byte(text), &changed); err != nil || changed.ETag != header.Get("ETag") || !strings.Contains(text, "BACKUP -\\u003e MASTER") {
		t.Errorf("the intervening changes are %v %s", err, text)
	}
	check(ada, "POST", "/v1/failover", `"something"`, 412)
	check(ada, "POST", "/v1/failover", changed.ETag, 409) // it holds already
	header, _ = check(ada, "GET", "/v1/config", "", 200)
	check(ada, "POST", "/v1/reload", header.Get("ETag"), 200)
	f.happened(f.node(3), `operator  Ada Lovelace from \S+ reloaded the configuration`)
	check(ada, "POST", "/v1/reload", `"config-7"`, 412)
}
