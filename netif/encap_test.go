package netif

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

// keepalived 2.2.7 leaves the encapsulation of a path out, and refuses a
// gateway of the other family.
func TestRoutesThatKeepalivedCannotExpress(t *testing.T) {
	twoInterfaces(t)
	ip(t, "addr add fd00::5/64 dev eth0 nodad")
	k := newKernel(t)
	routes := []Route{
		{Dst: prefix("192.168.18.0/24"), NextHops: []NextHop{{Via: addr("10.9.0.1")},
			{Via: addr("10.9.2.2"), Dev: "eth1", OnLink: true, Encap: Encap{Kind: EncapIP, ID: 3, Dst: addr("10.9.2.3"), Has: EncapHasID}}}},
		{Dst: prefix("192.168.19.0/24"), Via: addr("fd00::1"), Dev: "eth0"},
	}
	missing, errs := k.RestoreRoutes(routes)
	noErrors(t, errs)
	if missing != len(routes) {
		t.Errorf("%d were missing, want %d", missing, len(routes))
	}
	got := strings.Join(ourRoutes(t, "-4"), "\n")
	for _, want := range []string{"encap ip id 3", "dst 10.9.2.3", "192.168.19.0/24 via inet6 fd00::1 dev eth0"} {
		if !strings.Contains(got, want) {
			t.Errorf("no %q in\n%s", want, got)
		}
	}
	if missing, errs = k.RestoreRoutes(routes); missing != 0 || slices.ContainsFunc(errs, func(err error) bool { return err != nil }) {
		t.Errorf("the second time %d were missing, %v", missing, errs)
	}
	noErrors(t, k.DelRoutes(routes))
	if left := ourRoutes(t, "-4"); len(left) > 0 {
		t.Errorf("left behind: %q", left)
	}
}

// This test checks only the encoding, because the kernel may lack the module.
func TestLabelAndLocatorEncoding(t *testing.T) {
	if d := cmp.Diff([]byte{0, 6, 64, 0, 0, 12, 129, 0}, labelStack([]uint32{100, 200})); d != "" {
		t.Errorf("labels (-want +got):\n%s", d)
	}
	ila := Encap{Kind: EncapILA, Locator: 0x0001000200030004}
	attrs := ila.encode()
	if len(attrs) != 2 {
		t.Fatalf("%d attributes", len(attrs))
	}
	if b := attrs[1].Serialize(); !slices.Equal(b[8:], []byte{0, 1, 0, 2, 0, 3, 0, 4}) {
		t.Errorf("locator % x", b)
	}
}

// A missing kernel feature can be distinguished from an unreachable gateway.
func TestUnreachableGatewayIsNotAMissingKernelFeature(t *testing.T) {
	twoInterfaces(t)
	if err := newKernel(t).AddRoutes([]Route{{Dst: prefix("192.168.31.0/24"), Via: addr("10.99.0.1")}})[0]; err == nil || Lacking(err) {
		t.Errorf("an unreachable gateway: %v", err)
	}
	if err := fmt.Errorf("adding route x: %w", unix.EOPNOTSUPP); !Lacking(err) {
		t.Errorf("%v is not recognised as a missing module", err)
	}
}
