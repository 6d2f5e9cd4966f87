package aws

import (
	"encoding/json"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
	"github.com/keepmesh/keepmesh/lab/testnet"
)

// Cases post-vanilla, post-x-www-form-urlencoded and post-sts-header-before of the test suite
// that AWS has published for Signature Version 4.
func TestSignatureOfAWSsOwnSuite(t *testing.T) {
	now := time.Date(2015, 8, 30, 12, 36, 0, 0, time.UTC)
	k := keys{id: "AKIDEXAMPLE", secret: "wJalrXUtnFEMI/K7MDENG+bPxRfiCYEXAMPLEKEY"}
	const token = "AQoDYXdzEPT//////////wEXAMPLEtc764bNrC9SAPBSM22wDOk4x4HIZ8j4FZTwdQWLWsKWHGBuFqwAeMicRXmxfpSPfIeoIYRqTflfKD8YUuwthAx7mSEI/qkPpKPi/kMcGdQrmGdeehM4IC1NtBmUpp2wUE8phUZampKsburEDy0KPkyQDYwT7WZ0wq5VSXDvp75YU9HFvlRd8Tx6q6fE8YQcHNVXAkiY9q6d+xo0rKwT38xVqr7ZD0u0iPPkUL64lIZbqBAz+scqKmlzm8FDrypNC9Yjc8fPOLn9FX9KSYvKTr4rvx3iSIlTJabIQwj2ICCR/oLxBA=="
	for _, c := range []struct{ kind, body, token, signed, signature string }{
		{"", "", "", "host;x-amz-date", "5da7c1a2acd57cee7505fc6676e4e544621c30862966e37dddb68e92efbe5d6b"},
		{"application/x-www-form-urlencoded", "Param1=value1", "", "content-type;host;x-amz-date", "ff11897932ad3f4e8b18135d722051e5ac45fc38421b1da7b9d196a0fe09473a"},
		{"", "", token, "host;x-amz-date;x-amz-security-token", "85d96828115b5dc0cfc3bd16ad9e210dd772bbebba041836c64533a82be05ead"},
	} {
		header := http.Header{}
		if c.kind != "" {
			header.Set("Content-Type", c.kind)
		}
		k.token = c.token
		must(t, sign(t.Context(), header, "example.amazonaws.com", c.body, k, "us-east-1", "service", now))
		want := "AWS4-HMAC-SHA256 Credential=AKIDEXAMPLE/20150830/us-east-1/service/aws4_request, SignedHeaders=" + c.signed + ", Signature=" + c.signature
		if got := header.Get("Authorization"); got != want {
			t.Errorf("%s\ngot  %s\nwant %s", c.body, got, want)
		}
	}
}

// The request's Host header has the port of the endpoint, so the signature must cover it too.
func TestSignatureCoversADefaultPort(t *testing.T) {
	now := time.Now()
	signature := func(host string) string {
		header := http.Header{}
		must(t, sign(t.Context(), header, host, "", keys{id: "id", secret: "secret"}, "us-east-1", "ec2", now))
		return header.Get("Authorization")
	}
	if signature("ec2.example:443") == signature("ec2.example") {
		t.Error("the port is not signed")
	}
}

// botocore's model of EC2 builds the same requests, and its signer produces the same signatures.
func TestBotocoreMakesTheSameRequests(t *testing.T) {
	slow.Test(t)
	if !testnet.Alone(t) {
		return
	}
	type request struct {
		Call, URL, Date, Type, Body, ID, Secret, Token, Region string
		Parameters                                             map[string]any
	}
	e := region()
	p := node(t, e, 2, false)
	var seen []request
	var authorizations []string
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		form, err2 := url.ParseQuery(string(body))
		if err != nil || err2 != nil {
			t.Error(err, err2)
		}
		seen = append(seen, request{
			Call: form.Get("Action"), URL: "http://" + r.Host + "/", Date: r.Header.Get("X-Amz-Date"), Type: r.Header.Get("Content-Type"),
			Body: string(body), ID: p.keys.id, Secret: p.keys.secret, Token: r.Header.Get("X-Amz-Security-Token"), Region: e.Region,
		})
		authorizations = append(authorizations, r.Header.Get("Authorization"))
		http.Error(w, "only looked at", http.StatusTeapot)
	}))
	defer front.Close()
	p.endpoint = front.URL
	self, err := p.identity(soon(t))
	must(t, err)
	vips := addresses("10.0.1.100", "10.0.1.101")
	v6 := addresses("2001:db8:1::100")
	p.seen[v6[0]] = "eni-01"
	_, _, err = p.holders(soon(t), self, vips)
	for _, err := range []error{err, p.Move(soon(t), vips, "eni-02"), p.Move(soon(t), v6, "eni-02"), p.assign6(soon(t), self, v6, "eni-02")} {
		if err == nil {
			t.Error("a call succeeded despite status 418")
		}
	}
	filter := func(name string, values ...string) map[string]any {
		return map[string]any{"Name": name, "Values": values}
	}
	parameters := []map[string]any{
		{"Filters": []any{filter("subnet-id", "subnet-0a"), filter("addresses.private-ip-address", "10.0.1.100", "10.0.1.101")}},
		{"NetworkInterfaceId": "eni-02", "PrivateIpAddresses": []string{"10.0.1.100", "10.0.1.101"}, "AllowReassignment": true},
		{"NetworkInterfaceId": "eni-01", "Ipv6Addresses": []string{"2001:db8:1::100"}},
		{"NetworkInterfaceId": "eni-02", "Ipv6Addresses": []string{"2001:db8:1::100"}},
	}
	// The unparsable responses made the provider look up the addresses again. Drop those requests.
	for n := len(seen) - 1; n > 0; n-- {
		if seen[n].Call == seen[0].Call {
			seen, authorizations = slices.Delete(seen, n, n+1), slices.Delete(authorizations, n, n+1)
		}
	}
	if len(seen) != len(parameters) {
		t.Fatalf("%d requests: %+v", len(seen), seen)
	}
	for n := range seen {
		seen[n].Parameters = parameters[n]
	}
	text, err := json.Marshal(seen)
	must(t, err)
	var want []struct {
		Form          map[string]string
		Authorization string
	}
	must(t, json.Unmarshal(testnet.Python(t, "botocore", "testdata/same.py", nil, string(text)), &want))
	for n, r := range seen {
		form, err := url.ParseQuery(r.Body)
		must(t, err)
		got := map[string]string{}
		for name := range form {
			got[name] = form.Get(name)
		}
		if !maps.Equal(got, want[n].Form) {
			t.Errorf("%s\ngot  %v\nwant %v", r.Call, got, want[n].Form)
		}
		if authorizations[n] != want[n].Authorization {
			t.Errorf("%s\ngot  %s\nwant %s", r.Call, authorizations[n], want[n].Authorization)
		}
	}
}
