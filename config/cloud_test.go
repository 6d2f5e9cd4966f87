package config

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/internal/util/cloudoptions"
)

// An error would drop the cloud_address, so that a node would hold addresses that never move to it.
func TestOptionsThatTheDaemonRefusesAreAWarning(t *testing.T) {
	problemsOf := func(options string) []Problem {
		c, problems := Load(bundleOf(fmt.Sprintf(surroundings["vrrp_instance"], "cloud_address hetzner "+options)), Options{NodeID: "lb1"})
		if c.Instances[0].Cloud == nil {
			t.Errorf("%s: the cloud_address was dropped", options)
		}
		return slices.DeleteFunc(problems, func(p Problem) bool { return p.Keyword != "cloud_address" || p.Severity == Note })
	}
	const plain = "endpoint http://api.example"
	t.Setenv(cloudoptions.GuardVariable, "")
	if got := problemsOf(plain); len(got) > 0 {
		t.Errorf("a mock without TLS: %v", got)
	}
	if err := os.Unsetenv(cloudoptions.GuardVariable); err != nil {
		t.Fatal(err)
	}
	for _, options := range []string{plain, "endpoint https://api.example/?a=b", "network 1 network 1", `token ""`} {
		got := problemsOf(options)
		if len(got) != 1 || got[0].Severity != Warning || got[0].Degrades() || !strings.HasSuffix(got[0].Message, "the provider is not called") {
			t.Errorf("%s: got %v", options, got)
		}
	}
}
