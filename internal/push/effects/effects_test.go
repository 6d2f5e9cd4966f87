package effects

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/daemon/versions"
)

func read(t *testing.T, text string) *config.Config {
	t.Helper()
	c, problems := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, config.Options{NodeID: "lb1"})
	if c == nil {
		t.Fatal(problems)
	}
	return c
}

const base = `vrrp_script chk {
    script /bin/true
    interval 2
}
vrrp_instance VI_a {
    interface eth0
    virtual_router_id 10
    priority 100
    authentication {
        auth_type PASS
        auth_pass rosebud1
    }
    virtual_ipaddress {
        10.0.0.1/24
        10.0.0.2/24
    }
}
vrrp_instance VI_b {
    interface eth0
    virtual_router_id 11
    priority 100
    virtual_ipaddress {
        10.0.0.3/24
    }
}
`

func TestEffectsOfAChange(t *testing.T) {
	for _, c := range []struct {
		name     string
		old, new string // what is replaced
		want     versions.Effects
	}{
		{"nothing", "", "", versions.Effects{}},
		{"layout", "    interval 2\n", "    interval  2 # seconds\n", versions.Effects{}},
		{"an additional address", "        10.0.0.3/24\n", "        10.0.0.3/24\n        10.0.0.4/24\n", versions.Effects{
			Changes: []string{"+ vrrp_instance VI_b: virtual_ipaddress 10.0.0.4/24"}, Appear: []string{"10.0.0.4/24 (VI_b)"}}},
		{"an address changes its instance", "        10.0.0.2/24\n    }\n}\nvrrp_instance VI_b {\n    interface eth0\n    virtual_router_id 11\n    priority 100\n    virtual_ipaddress {\n",
			"    }\n}\nvrrp_instance VI_b {\n    interface eth0\n    virtual_router_id 11\n    priority 100\n    virtual_ipaddress {\n        10.0.0.2/24\n", versions.Effects{
				Changes: []string{"- vrrp_instance VI_a: virtual_ipaddress 10.0.0.2/24", "+ vrrp_instance VI_b: virtual_ipaddress 10.0.0.2/24"},
				Move:    []string{"10.0.0.2/24 (VI_a on eth0 -> VI_b on eth0)"}}},
		{"another password", "rosebud1", "xanadu77", versions.Effects{
			Changes: []string{"~ vrrp_instance VI_a > authentication: auth_pass ******** -> ********"},
			Strange: []string{"VI_a (authentication)"}, Peers: []string{"4/10"}}},
		{"another VRID", "virtual_router_id 11", "virtual_router_id 12", versions.Effects{
			Changes: []string{"~ vrrp_instance VI_b: virtual_router_id 11 -> 12"},
			Restart: []string{"VI_b (virtual_router_id 11 -> 12)"}, Strange: []string{"VI_b (virtual_router_id 11 -> 12)"}, Peers: []string{"4/11"}}},
		{"a check", "interval 2", "interval 3", versions.Effects{
			Changes: []string{"~ vrrp_script chk: interval 2 -> 3", "~ vrrp_script chk: timeout 2 -> 3"}, Checks: []string{"vrrp_script chk"}}},
	} {
		t.Run(c.name, func(t *testing.T) {
			next := strings.Replace(base, c.old, c.new, 1)
			if c.old != "" && next == base {
				t.Fatal("the configuration did not change")
			}
			c.want.Redacted = map[int]string{}
			if diff := cmp.Diff(c.want, Between(read(t, base), read(t, next), false)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestNewWeightIsListedOncePerPool(t *testing.T) {
	pooled := strings.ReplaceAll(base, "priority 100", "spread")
	got := Between(read(t, pooled), read(t, "global_defs {\n spread_weight 0\n}\n"+pooled), false)
	if want := []string{"units of pool spread (spread_weight 1 -> 0)"}; !slices.Equal(got.Pools, want) {
		t.Errorf("got %q, want %q", got.Pools, want)
	}
}

func TestSecretsAreShownOnRequest(t *testing.T) {
	got := Between(read(t, base), read(t, strings.Replace(base, "rosebud1", "xanadu77", 1)), true)
	if want := []string{"~ vrrp_instance VI_a > authentication: auth_pass rosebud1 -> xanadu77"}; !slices.Equal(got.Changes, want) {
		t.Errorf("the changes are %q", got.Changes)
	}
}

func TestSecretsAreHidden(t *testing.T) {
	text := `$PASS=rosebud
$KEY=xanadu77
vrrp_instance VI_a {
    authentication {
        auth_type PASS
        auth_pass $PASS
    }
@lb2 auth_hmac { 
@lb2    key 1 hex:c0ffee
        key 2 ${KEY}
    }
    notify "/bin/log rosebud"
}
vrrp_instance VI_b {
    authentication {
        auth_pass "open sesame" # the old one
    }
}
vrrp_instance VI_c { authentication { auth_pass clover7 } }
SSL {
    password "blue#bird"
}
`
	got := Hide(text)
	for _, word := range []string{"rosebud", "xanadu77", "c0ffee", "sesame", "clover7", "bird"} {
		if strings.Contains(got, word) {
			t.Errorf("%q can be read:\n%s", word, got)
		}
	}
	for _, word := range []string{"auth_type PASS", "key 1 ", "key 2 ${KEY}\n    }", "vrrp_instance VI_b", "# the old one", "VI_c { authentication { auth_pass ********} }"} {
		if !strings.Contains(got, word) {
			t.Errorf("%q is missing:\n%s", word, got)
		}
	}
}

// A configuration with masked secrets is recognized. Asterisks in comments do not count.
func TestMaskedConfigurationIsRecognized(t *testing.T) {
	text := "#********\nvrrp_instance VI_a {\n    authentication {\n        auth_pass rosebud\n    }\n}\n"
	if n := HiddenLine(text); n != 0 {
		t.Errorf("line %d of the unmasked configuration counts as masked", n)
	}
	if n := HiddenLine(Hide(text)); n != 4 {
		t.Errorf("the hidden secret is found in line %d, want 4", n)
	}
}
