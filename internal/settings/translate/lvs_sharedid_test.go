package translate

import "testing"

func checkedWith(t *testing.T, lines ...string) *Balancing {
	t.Helper()
	text := "virtual_server 10.0.0.100 80 {\nlb_algo rr\nlb_kind DR\nprotocol TCP\nreal_server 10.0.0.21 80 {\n"
	for _, line := range lines {
		text += "HTTP_GET {\n" + line + "\nurl {\npath /\n}\n}\n"
	}
	return LVS(load(t, text+"}\n}\n"), Host{})
}

func TestSharedIDIgnoresOnlyTheSourceAndTheInterface(t *testing.T) {
	for _, c := range []struct {
		a, b string
		want bool
	}{
		{"", "bindto 10.0.0.11", true},
		{"bindto 10.0.0.11", "bindto 10.0.0.12", true},
		{"bind_if eth0", "bind_if ens3", true},
		{"fwmark 7", "fwmark 7\nbindto 10.0.0.12\nbind_if ens3", true},
		{"bindto 10.0.0.11\nbind_port 99", "bindto 10.0.0.12\nbind_port 99", true},
		{"fwmark 7", "fwmark 8", false},
		{"bindto 10.0.0.11", "bindto 10.0.0.11\nconnect_port 81", false},
	} {
		a, b := checkedWith(t, c.a), checkedWith(t, c.b)
		if got := a.SharedIDs[0] == b.SharedIDs[0]; got != c.want || a.Checks[0].ID == b.Checks[0].ID {
			t.Errorf("%q and %q have the same shared ID: %t; the local IDs are %s and %s", c.a, c.b, got, a.Checks[0].ID, b.Checks[0].ID)
		}
	}
	if both := checkedWith(t, "bind_if eth0", "bind_if eth1"); both.SharedIDs[0] == both.SharedIDs[1] {
		t.Error("two checks of one server have the same shared ID")
	}
}

// The state of a restart uses the local IDs.
func TestLocalIDsAreThoseOfThePreviousRelease(t *testing.T) {
	made := checkedWith(t, "", "bindto 10.0.0.11\nbind_if eth0")
	for n, want := range []string{"a1d1aae5aa57a582", "aec11d6f8fd4de46"} {
		if got := made.Checks[n].ID; got != want {
			t.Errorf("check %d has the ID %s, want %s", n, got, want)
		}
	}
	if made.SharedIDs[0] != made.Checks[0].ID {
		t.Errorf("a check without a source has the shared ID %s", made.SharedIDs[0])
	}
}
