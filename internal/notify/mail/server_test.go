package mail

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestServerAlertsMatchKeepalived(t *testing.T) {
	got := []Message{
		RealServer("LVS_ONE", "[10.0.0.2]:tcp:80", "[10.0.0.1]:tcp:80", false, "TCP CHECK failed on service"),
		RealServer("LVS_ONE", "[10.0.0.2]:tcp:80", "[10.0.0.1]:tcp:80", true, "TCP CHECK succeed on service"),
		VirtualServer("LVS_ONE", "[web]:0", false, "Lost quorum 1+0=1 <= 0"),
	}
	want := []Message{
		{Subject: "[LVS_ONE] Realserver [10.0.0.2]:tcp:80 of virtual server [10.0.0.1]:tcp:80 - DOWN", Text: "=> TCP CHECK failed on service <="},
		{Subject: "[LVS_ONE] Realserver [10.0.0.2]:tcp:80 of virtual server [10.0.0.1]:tcp:80 - UP", Text: "=> TCP CHECK succeed on service <="},
		{Subject: "[LVS_ONE] Virtualserver [web]:0 - DOWN", Text: "=> Lost quorum 1+0=1 <= 0 <="},
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Errorf("(-want +got):\n%s", d)
	}
}
