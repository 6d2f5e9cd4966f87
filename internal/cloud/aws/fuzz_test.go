package aws

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/cloud/provider"
)

// Whatever EC2, the metadata service or a proxy responds, the resulting error is short, printable
// and free of secrets.
func FuzzAnswers(f *testing.F) {
	const secret = "s3cret/s3cret"
	f.Add([]byte(`<DescribeNetworkInterfacesResponse><networkInterfaceSet><item><networkInterfaceId>eni-01</networkInterfaceId><privateIpAddressesSet><item><privateIpAddress>10.0.1.11</privateIpAddress><primary>true</primary></item></privateIpAddressesSet><ipv6AddressesSet><item><ipv6Address>2001:db8::1</ipv6Address></item></ipv6AddressesSet></item></networkInterfaceSet></DescribeNetworkInterfacesResponse>`), 200)
	f.Add([]byte(`<Response><Errors><Error><Code>UnauthorizedOperation</Code><Message>No. Encoded authorization failure message: x</Message></Error></Errors></Response>`), 403)
	f.Add([]byte(`<Response><Errors><Error><Code>InternalError</Code><Message>`+secret+`</Message></Error></Errors></Response>`), 500)
	f.Add([]byte(`{"Code": "Success", "AccessKeyId": "A", "SecretAccessKey": "`+secret+`", "Token": "t", "Expiration": "2026-01-01T00:00:00Z"}`), 200)
	f.Add([]byte(`<html>Bad gateway</html>`), 502)
	f.Fuzz(func(t *testing.T, body []byte, status int) {
		cards, err := parseCards(body)
		if err != nil && len(cards) > 0 {
			t.Error("interfaces with an error")
		}
		for _, changes := range []bool{false, true} {
			e := refusal(status, body, changes, secret)
			if len(e.Words) > 500 || strings.ContainsAny(e.Words, "\n\x00\x1b") || strings.Contains(e.Words, secret) {
				t.Errorf("%q", e.Words)
			}
			if !changes && e.Kind == provider.Uncertain {
				t.Error("a read-only call is classified as uncertain")
			}
		}
		if k, err := parseRole(string(body)); err == nil && (k.id == "" || k.secret == "") {
			t.Error("credentials without a key")
		} else if err != nil && strings.ContainsAny(err.Error(), "\n\x00\x1b") {
			t.Errorf("%q", err)
		}
	})
}

func TestCredentialsInAFile(t *testing.T) {
	for text, want := range map[string]string{
		"[default]\naws_access_key_id = A\naws_secret_access_key = B\n":                         "",
		"# ours\naws_access_key_id=A\naws_secret_access_key=B\naws_session_token=C\nregion=x\n": "",
		"[other]\nanything\n[default]\naws_access_key_id=A\naws_secret_access_key=B":            "",
		"[other]\naws_access_key_id=A\naws_secret_access_key=B":                                 "in the profile default",
		"aws_access_key_id A":                     "line 1 is not NAME = VALUE",
		"\nrole_arn = x":                          "line 2: only aws_access_key_id",
		"aws_access_key_id = A":                   "needs lines aws_access_key_id",
		"aws_secret_access_key = B\nB2 is secret": "line 2 is not",
	} {
		name := t.TempDir() + "/credentials"
		must(t, writeSecret(name, text))
		k, err := readKeys(name)
		if want == "" && (err != nil || k.id != "A" || k.secret != "B") || want != "" && (err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "B2")) {
			t.Errorf("%q: %v", text, err)
		}
	}
	// The credentials replace a role.
	e := region()
	p := node(t, e, 2, false)
	must(t, p.login(soon(t)))
	name := t.TempDir() + "/credentials"
	must(t, writeSecret(name, "aws_access_key_id = "+p.keys.id+"\naws_secret_access_key = "+p.keys.secret+"\naws_session_token = "+p.keys.token+"\n"))
	e.Role = ""
	p = node(t, e, 2, false, "credentials", name)
	must(t, p.Ready(soon(t)))
	must(t, p.Move(soon(t), []netip.Addr{netip.MustParseAddr("10.0.1.100")}, "eni-02"))
}
