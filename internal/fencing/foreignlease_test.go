package fencing

import (
	"testing"

	"github.com/keepmesh/keepmesh/vrrp"
)

func TestNodeUnderAvailabilityWaitsForASilentHoldersLease(t *testing.T) {
	c := newCourt(t, 1, vip)
	c.until("a holder", c.is(0, vrrp.Active), 0, 1, 2)
	backup := c.nodes[1]
	in := backup.instances.lookup(0)
	unleased := *in.settings
	unleased.Leased = nil
	plan, err := backup.Prepare(vrrp.Config{Instances: []vrrp.InstanceConfig{in.Config}}, []*Settings{&unleased})
	if err != nil {
		t.Fatal(err)
	}
	backup.Commit(plan)
	c.lasts("one holder", c.is(1, vrrp.Backup), 0, 1, 2)

	end := c.nodes[0].Quorum.LeaseEnd(0)
	c.until("a takeover", c.is(1, vrrp.Active), 1, 2)
	if c.now < end {
		t.Errorf("the backup took over %s before the lease ended", end.Sub(c.now))
	}
}
