package e2e

import (
	"fmt"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// The MTU is lowered below the size of an advert with a hundred addresses. The advert is
// fragmented, and the backup does not take over.
func TestAdvertsAboveTheMTUAreHeard(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	var vips []string
	for n := range 100 {
		vips = append(vips, fmt.Sprintf("10.9.1.%d/32", n+1))
	}
	a, b := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
	w.keepmesh(a, quick("VI", 51, 150, "", vips...))
	w.holds("10.9.1.100", "n1")
	w.keepmesh(b, quick("VI", 51, 100, "", vips...))
	hears := func(i *status.Instance) bool { return i.State == "BACKUP" && i.Stats.AdvertsReceived > 5 }
	before := w.reports(b, "VI", "to hear n1", hears)
	w.run(a, "ip", "link", "set", "eth0", "mtu", "300")
	after := w.reports(b, "VI", "to go on hearing n1", func(i *status.Instance) bool {
		return i.State != "BACKUP" || i.Stats.AdvertsReceived > before.Stats.AdvertsReceived+30
	})
	if after.State != "BACKUP" || after.Since.Sub(before.Since).Abs() > time.Second {
		t.Errorf("n2 is %s since %s, want BACKUP since %s: %s", after.State, after.Since, before.Since, after.Reason)
	}
	w.still("10.9.1.100", "n1")
}
