package lab

import (
	"slices"
	"strings"
	"testing"
)

// A daemon in a host contacts only the test's mock cloud, whatever environment the test runs in.
func TestHostsContactNoRealCloud(t *testing.T) {
	for _, c := range []struct {
		outside, want string
		extra         []string
	}{
		{"", labCloudNetworks, nil},
		{"0.0.0.0/0", labCloudNetworks, nil},
		{"127.0.0.1", "10.0.0.9", []string{CloudVariable + "=10.0.0.9"}},
	} {
		t.Setenv(CloudVariable, c.outside)
		env := slices.DeleteFunc(hostEnviron(c.extra), func(kv string) bool { return !strings.HasPrefix(kv, CloudVariable) })
		if !slices.Equal(env, []string{CloudVariable + "=" + c.want}) {
			t.Errorf("outside %q, %v: %v", c.outside, c.extra, env)
		}
	}
}
