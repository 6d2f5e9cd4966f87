package outbound

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// record is a dialer that only records addresses and never connects.
type record []string

var errRecorded = errors.New("recorded")

func (r *record) dial(_ context.Context, _, address string) (net.Conn, error) {
	*r = append(*r, address)
	return nil, errRecorded
}

func TestTheGuardRefusesBeforeItDials(t *testing.T) {
	for _, c := range []struct {
		only, address string
		dialled       bool
	}{
		{"", "127.0.0.1:80", true},
		{"", "[::1]:443", true},
		{"", "[::ffff:127.0.0.1]:443", true},
		{"", "169.254.169.254:80", false},
		{"", "[fd00:ec2::254]:80", false},
		{"", "203.0.113.1:443", false},
		{"", "0.0.0.0:443", false},
		{"", "api.example:443", false},
		{"", "localhost:443", false}, // even this name may cause a DNS query
		{"", "127.0.0.1", false},
		{"10.0.0.0/8, fd00::1", "10.1.2.3:443", true},
		{"10.0.0.0/8, fd00::1", "[fd00::1]:443", true},
		{"10.0.0.0/8, fd00::1", "[::ffff:10.1.2.3]:443", true},
		{"10.0.0.0/8, fd00::1", "[fd00::2]:443", false},
		{"10.0.0.0/8, fd00::1", "11.0.0.1:443", false},
		{"api.example", "api.example:443", false},
		{"10.0.0.0/8,typo", "10.1.2.3:443", false},
		{"typo", "127.0.0.1:443", false},
	} {
		t.Setenv(GuardVariable, c.only)
		var dialled record
		_, err := guarded(dialled.dial)(t.Context(), "tcp", c.address)
		if got := slices.Equal(dialled, record{c.address}); got != c.dialled {
			t.Errorf("%s with %q dialled %v, error %v", c.address, c.only, dialled, err)
		}
		if forbidden := new(Forbidden); !c.dialled && (len(dialled) > 0 || !errors.As(err, &forbidden)) {
			t.Errorf("%s with %q: %v, dialled %v; want a refusal", c.address, c.only, err, dialled)
		}
	}
}

// A test is guarded even where nobody has set the variable.
func TestATestIsAlwaysGuarded(t *testing.T) {
	t.Setenv(GuardVariable, "") // restores the old value after the test
	if err := os.Unsetenv(GuardVariable); err != nil {
		t.Fatal(err)
	}
	var dialled record
	if _, err := guarded(dialled.dial)(t.Context(), "tcp", "203.0.113.1:443"); err == nil || errors.Is(err, errRecorded) || len(dialled) > 0 {
		t.Errorf("error %v, dialled %v", err, dialled)
	}
}

// The lab enables the guard on each of its hosts.
func TestTheLabKnowsTheGuard(t *testing.T) {
	if lab.CloudVariable != GuardVariable {
		t.Errorf("the lab sets %s, and clients read %s", lab.CloudVariable, GuardVariable)
	}
}
