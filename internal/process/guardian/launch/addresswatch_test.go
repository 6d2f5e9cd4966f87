package launch

import (
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/keepmesh/keepmesh/lab/testnet"
)

func TestGenerationGrowsOnlyWhenAnAddressChanges(t *testing.T) {
	if !testnet.Alone(t) {
		return
	}
	var w addressWatch
	// The kernel may still announce the addresses of lo, so only most calls have to be quiet.
	const calls = 100
	for range calls {
		w.generation()
	}
	before := w.generation()
	address, _ := netlink.ParseAddr("192.0.2.1/24")
	if err := netlink.AddrAdd(&netlink.Device{Name: "lo"}, address); err != nil {
		t.Fatal(err)
	}
	if after := w.generation(); before > calls/10 || after == before {
		t.Errorf("the generation is %d before the change, and %d after it", before, after)
	}
}
