package lab

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab/slow"
)

func TestOutageOfAnUplinkSplitsTheSwitchesAndEndsByItself(t *testing.T) {
	slow.Test(t)
	const lasts = 5 * time.Second
	Require(t, Nftables)
	f := faultLab{newTestLab(t, Options{Name: "uplink", Switches: []string{"core", "rack"}}), map[string]*Host{}}
	ctx := testContext(t, time.Minute)
	for i, place := range []struct{ host, sw string }{{"a", "rack"}, {"b", "rack"}, {"c", "core"}} {
		opts := lanOptions(byte(i + 1))
		opts.Interfaces[0].Switch = place.sw
		h, err := f.Host(ctx, place.host, opts)
		if err != nil {
			t.Fatal(err)
		}
		f.hosts[place.host] = h
	}
	port, err := f.Uplink(ctx, "rack", "core")
	if err != nil {
		t.Fatal(err)
	}
	f.expect(t, "with the uplink", map[string]bool{"ab": true, "ac": true, "ca": true})

	fault, err := f.DropFor(ctx, Outage{Ports: []string{port}, Lasts: lasts})
	if err != nil {
		t.Fatal(err)
	}
	over := time.After(lasts)
	f.expect(t, "during the outage", map[string]bool{"ab": true, "ac": false, "ca": false})
	<-over
	f.expect(t, "after the outage", map[string]bool{"ac": true, "ca": true})
	f.hit(t, fault, nil)
	heal(t, fault)
}
