package recipes

import (
	"fmt"
	"os"
	"testing"
	"time"
)

// Each task runs on the finished tutorial, while a client probes the address.
func TestRoutineWork(t *testing.T) {
	const plannedMove = 500 * time.Millisecond
	s := tutorialSite(t, true)
	p := s.open("maintenance.md")
	section := func(name string, limit time.Duration) {
		s.losesNothingUnasked(func() { p.costs(name, limit, func() { p.follow(name) }) })
	}

	section("Patch and reboot both hosts", plannedMove)
	section("Rehearse a failover", plannedMove)
	section("Add an IPv6 address", 0)
	p.await("client", "ip address replace fd00::200/64 dev eth0 nodad && ping -c 1 -W 1 fd00::100", "1 received")

	const bind = `python3 -c 'import socket; socket.socket().bind(("10.0.0.100", 8080))'`
	if _, err := p.try("lb2", bind); err == nil {
		t.Error("the backup can bind to the address without the setting")
	}
	section("Let a service bind to the floating address", 0)
	p.run("lb2", bind)
	section("Get debug logs", 0)

	previous, err := os.ReadFile(os.Getenv(previousPackageVariable))
	s.must(err)
	for _, name := range s.nodes {
		s.must(os.WriteFile(fmt.Sprintf("/proc/%d/root/root/previous.deb", s.hosts[name].systemd.Process.Pid), previous, 0o644))
	}
	before := p.run("lb2", "keepmesh version")
	p.outage(serviceAddress, "the downgrade", func() { s.open("upgrading.md").follow("Downgrade") })
	if p.run("lb2", "keepmesh version") == before {
		t.Error("the version has not changed")
	}
	p.await("client", "ping -c 1 -W 1 fd00::100", "1 received")
}
