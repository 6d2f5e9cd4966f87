package diagnose

import (
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

func TestPacketsLoopOnlyBetweenTwoDirectorsThatAreRealServers(t *testing.T) {
	in := three()
	in.Self.Director = &status.Director{OwnServers: []status.OwnServer{{Virtual: "web", Rebalances: true}}}
	says(t, in, "!loop")
	in.Others[1].Director = &status.Director{OwnServers: []status.OwnServer{{Virtual: "web"}}}
	says(t, in, "lb1 and lb2 are both directors and real servers of web", "fwmark")
	in.Self.Director.OwnServers[0].Rebalances = false
	says(t, in, "!loop")
}

func TestAnObstacleCountsUnlessTheHolderHasOneToo(t *testing.T) {
	in := three()
	broken := &status.Director{Obstacles: []status.Obstacle{{Virtual: "web", Instances: []string{"VI_1"}, Reason: "no path"}}}
	in.Self.Director = broken
	if got := Assemble(in).Instances[0].CannotBalance; got != "no path" {
		t.Errorf("the backup has the obstacle %q", got)
	}
	in.Others[1].Director = broken
	if got := Assemble(in).Instances[0].CannotBalance; got != "" {
		t.Errorf("the backup is no worse than the holder, but has the obstacle %q", got)
	}
}

func TestADuplicateOfADirectlyRoutedAddressMayBeARealServer(t *testing.T) {
	in := three()
	in.Self.Strangers = []status.Stranger{{Instance: "VI_1", Address: "10.0.0.100", MAC: "02:00:00:00:00:66", First: now, Last: now}}
	for method, want := range map[string]string{"DR": "arp_ignore=1", "NAT": "!arp_ignore"} {
		in.VirtualServers = []status.VirtualServer{{Services: []string{"tcp 10.0.0.100:80"}, Instances: []string{"VI_1"}, RealServers: []status.RealServer{{Method: method}}}}
		says(t, in, "Duplicate IP", want)
	}
}

func TestSuspendedVirtualServerIsNoOutage(t *testing.T) {
	in := Input{Self: node("lb1", "aa", true), Now: now, VirtualServers: []status.VirtualServer{{Name: "web", State: status.HealthDown, Suspended: true}}}
	if s := Assemble(in); s.Service.State == status.NotServed {
		t.Errorf("the verdict is %q", &s.Service)
	}
}
