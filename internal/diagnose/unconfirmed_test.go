package diagnose

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/ipc"
)

func TestUnconfirmedCloudAddressIsNoOutage(t *testing.T) {
	for want, places := range map[string][]ipc.CloudPlace{"Not confirmed: ": nil, "Not served: ": {{Address: "10.0.0.100", At: "lb2"}}} {
		s := withWitness()
		s.inst("lb1").Cloud = &ipc.Cloud{Provider: "aws", Places: places}
		s.inst("lb1").Verified = &ipc.Verified{Doubt: "aws has not confirmed that it is there"}
		if headline, _ := printed(s.Input); !strings.HasPrefix(headline, want) {
			t.Errorf("got %q, want %q", headline, want)
		}
	}
}

func TestOutageNamesTheCloudAddressThatIsElsewhere(t *testing.T) {
	s := withWitness()
	s.inst("lb1").Cloud = &ipc.Cloud{Provider: "aws", Places: []ipc.CloudPlace{{Address: "10.0.0.100", At: "lb1", Here: true}, {Address: "10.0.0.101"}}}
	s.inst("lb1").Verified = &ipc.Verified{Doubt: "aws has 10.0.0.101 at nobody"}
	if headline, _ := printed(s.Input); !strings.Contains(headline, "(10.0.0.101) cannot be reached") {
		t.Errorf("got %q", headline)
	}
}
