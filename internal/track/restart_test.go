package track

import (
	"fmt"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/checks/probe"
	"github.com/keepmesh/keepmesh/internal/restart"
)

// A successor keeps the schedule and the addresses of a check. The name would not resolve.
func TestAnInheritedCheckKeepsItsScheduleAndAddresses(t *testing.T) {
	server, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	port := netip.MustParseAddrPort(server.Addr().String()).Port()
	cfgs := []ScriptConfig{{ID: "script:web", Interval: time.Hour, URL: &probe.EndpointConfig{URL: fmt.Sprintf("http://a..invalid:%d/", port)}}}
	saved := restart.Script{ID: "script:web", Counter: 1, NextIn: time.Minute, Addresses: []netip.Addr{netip.MustParseAddr("127.0.0.1")}}
	inherit := func(saved restart.Script) *Tracker {
		tracker := NewTracker(nil, nil, func(string, bool, string) {})
		t.Cleanup(tracker.Close)
		tracker.Inherit(cfgs, []restart.Script{saved})
		tracker.Apply(cfgs)
		return tracker
	}
	again := inherit(saved).Save()[0]
	if again.NextIn == 0 || again.NextIn > saved.NextIn || len(again.Addresses) != 1 {
		t.Fatalf("the next successor would get %+v", again)
	}
	again.NextIn = 0
	inherit(again)
	if err := server.SetDeadline(time.Now().Add(30 * time.Second)); err != nil {
		t.Fatal(err)
	}
	conn, err := server.Accept()
	if err != nil {
		t.Fatalf("the check does not use the inherited address: %v", err)
	}
	conn.Close()
}
