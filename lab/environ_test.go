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

// A program may use the first of two values, so a test's own variable must be the only one.
func TestVariableOfATestReplacesTheInheritedOne(t *testing.T) {
	t.Setenv("TMPDIR", "/outside")
	for _, own := range []string{"TMPDIR=/own", "PATH=/own"} {
		name, _, _ := strings.Cut(own, "=")
		env := slices.DeleteFunc(hostEnviron([]string{own}), func(kv string) bool { return !strings.HasPrefix(kv, name+"=") })
		if !slices.Equal(env, []string{own}) {
			t.Errorf("the environment has %v, want only %s", env, own)
		}
	}
}
