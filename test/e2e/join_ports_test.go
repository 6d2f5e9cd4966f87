package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// Docker Swarm and MetalLB listen on 7946 too.
func TestClusterFormsBesideAProgramOnItsPorts(t *testing.T) {
	t.Parallel()
	const meshConf = "/etc/keepmesh/mesh.conf"
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, plain: true})
	n1, n2 := f.node(1), f.node(2)
	for m, addresses := range map[*member][]string{n1: {":7946", "127.0.0.1:7980"}, n2: {":7948"}} {
		for _, address := range addresses {
			other, err := m.Listen("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { other.Close() })
		}
		f.says(f.start(m), "Startup complete")
	}
	f.holds(fleetVIP, "n1")
	f.exits(n1, "cluster invite --port 7945", 1, "port 7946 is in use", "--port")
	f.exits(n1, "cluster invite --bind 10.7.0.77", 1, "10.7.0.77 is not an address of this host")
	f.run(n1.Host, "test", "!", "-e", meshConf)

	text := f.exits(n1, "cluster invite --uses 1", 0, "Allow TCP and UDP 7948 and UDP 7949")
	join := strings.TrimPrefix(joining.FindString(text), "keepmesh ")
	f.run(n1.Host, "grep", "-q", "http_listen *127.0.0.1:7949", meshConf)
	f.exits(n2, join, 1, "port 7948 is in use", "--port")
	f.run(n2.Host, "test", "!", "-e", meshConf)
	f.exits(n2, join+" --port 7960", 0)
	f.cluster(n1, "have two voters, and hear n2 on the peer link", f.settled)
}

// The vrrp process keeps the peer link's port when the node leaves its cluster.
func TestOwnPeerLinkIsNoObstacleToAnotherCluster(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, plain: true})
	n1, n2 := f.node(1), f.node(2)
	leave := func(m *member) {
		f.cluster(m, "have its peer link open", func(s *status.Status) bool { return s.Quorum.Have })
		f.run(m.Host, "rm", "/etc/keepmesh/mesh.conf")
		f.exits(m, "reload", 0)
		f.cluster(m, "be in no cluster", func(s *status.Status) bool { return s.Cluster == "" })
	}
	for _, m := range f.nodes {
		f.says(f.start(m), "Startup complete")
	}
	f.holds(fleetVIP, "n1")
	for _, m := range f.nodes {
		f.exits(m, "cluster invite", 0)
		leave(m)
	}
	text := f.exits(n1, "cluster invite --uses 1", 0)
	if strings.Contains(text, "does not use the default ports") {
		t.Fatalf("n1 has avoided its own port: %s", text)
	}
	f.exits(n2, strings.TrimPrefix(joining.FindString(text), "keepmesh "), 0)
	f.cluster(n1, "have two voters, and hear n2 on the peer link", f.settled)
}

func TestHostBehindNATJoinsOnceItIsReachable(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{nodes: 2, advert: fast, plain: true})
	n1, n2 := f.node(1), f.node(2)
	for _, m := range f.nodes {
		f.says(f.start(m), "Startup complete")
	}
	f.holds(fleetVIP, "n1")
	join := strings.TrimPrefix(joining.FindString(f.exits(n1, "cluster invite --uses 1", 0, "--bind")), "keepmesh ")
	f.exits(n1, "cluster invite --bind eth0", 0)
	f.exits(n1, "cluster invite --cluster other", 1, "contradicts")
	f.run(n1.Host, "nft", "add table ip t; add chain ip t in { type nat hook input priority 100; }; add rule ip t in tcp dport 7946 snat to 10.7.0.77")
	f.run(n2.Host, "nft", "add table ip t; add chain ip t in { type filter hook input priority 0; }; add rule ip t in tcp dport 7946 reject with tcp reset")
	f.exits(n2, join+" --name other", 1, "behind NAT", "10.7.0.77")
	f.run(n2.Host, "test", "!", "-e", "/etc/keepmesh/mesh.conf")
	f.run(n2.Host, "nft", "delete table ip t")
	f.exits(n2, join, 0)
}
