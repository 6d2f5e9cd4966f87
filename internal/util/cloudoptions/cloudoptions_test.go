package cloudoptions

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
)

func TestParse(t *testing.T) {
	for text, want := range map[string]Options{
		"aws": {},
		"aws route rtb-1,rtb-2 destination 0.0.0.0/0 eip 192.0.2.1 credentials /keys": {
			RouteTables: []string{"rtb-1", "rtb-2"}, Destinations: []netip.Prefix{netip.MustParsePrefix("0.0.0.0/0")},
			ElasticIP: netip.MustParseAddr("192.0.2.1"), SecretFile: "/keys",
		},
		"hetzner network 7 token /token endpoint https://api.example/v1/ metadata http://metadata.example/": {
			Network: 7, SecretFile: "/token", Endpoint: "https://api.example/v1", Metadata: "http://metadata.example",
		},
	} {
		words := strings.Fields(text)
		if got, err := Parse(words[0], words[1:], false); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
}

func TestErrors(t *testing.T) {
	for _, c := range []struct {
		words, want string
		isUnusable  bool
	}{
		{"hunter2", "has an unknown option", false},
		{"route rtb-1", "has an unknown option", false},
		{"token", "token has no value", false},
		{"network 1 network 2", "network is given twice", false},
		{"network 0", "network needs the numeric ID", false},
		{"endpoint api.example", "endpoint needs a URL", false},
		{"endpoint ftp://api.example", "endpoint needs a URL", false},
		{"metadata https://", "metadata needs a URL", false},
		{"endpoint http://api.example network 0", "network needs the numeric ID", false},
		{"network 1 network 1", "network is given twice", true},
		{"token ", "token is empty", true},
		{"endpoint https://user:hunter2@api.example", "the URL must be like", true},
		{"endpoint http://api.example/?key=hunter2", "the URL must be like", true},
		{"metadata http://api.example/#hunter2", "the URL must be like", true},
		{"endpoint http://api.example network 1", "http://api.example would send credentials unencrypted; use https://", true},
	} {
		_, err := Parse(Hetzner, strings.Split(c.words, " "), false)
		if err == nil || !strings.HasPrefix(err.Error(), c.want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want %s", c.words, err, c.want)
		}
		if got := errors.As(err, new(*UnusableError)); got != c.isUnusable {
			t.Errorf("%s: unusable is %v, want %v", c.words, got, c.isUnusable)
		}
	}
}
