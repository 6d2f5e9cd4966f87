package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/lab"
)

// A node loses the mesh before it learns that a version was committed, and rolls back by itself.
// Until it catches up, it yields the address to the nodes that run that version with another VRID.
func TestNodeMissesTheCommitOfAVersion(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	f.write(f.node(2).Host, pushFile, 0o600, strings.Replace(pushText(""), "virtual_router_id 51", "virtual_router_id 77", 1))
	command, err := f.node(2).Start(lab.Cmd{Argv: []string{binary, "config", "push", "--yes", "--now", "--confirm", "1m", "--run-dir", lab.RunDir, pushFile}})
	if err != nil {
		t.Fatal(err)
	}
	f.says(command, "keepmesh config confirm")
	missed := f.node(1)
	f.run(missed.Host, "cp", "-a", "/var/lib/keepmesh/config", "/var/lib/keepmesh/before")
	if code, out := f.cli(f.node(2), "config", "confirm"); code != 0 {
		t.Fatalf("confirm exits with %d: %s", code, out)
	}
	f.says(command, "is active")
	f.stop(missed.proc)
	f.holds(fleetVIP, "n2")
	f.run(missed.Host, "sh", "-c", "cd /var/lib/keepmesh && rm -r config && mv before config")
	f.run(missed.Host, "nft", "table inet f { chain i { type filter hook input priority 0; meta l4proto { tcp, udp } th dport { 7946, 7947 } drop; meta l4proto { tcp, udp } th sport { 7946, 7947 } drop; }; }")
	f.start(missed)
	f.verdict(missed, "outdated")
	f.still(fleetVIP, "n2")
	f.run(missed.Host, "nft", "delete", "table", "inet", "f")
	f.version(missed, 2)
	f.holds(fleetVIP, "n1")
}

// A holder is partitioned while the others get a version with another virtual_router_id. It returns
// to the LAN before the mesh reaches it, and yields the address to the new holder.
func TestNodeComesBackToTheLANAlone(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{unfenced: true})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")
	f.holds(fleetVIP, "n1")
	missed := f.node(1)
	f.run(missed.Host, "nft", `table inet f { chain i { type filter hook input priority 0; drop; }; }
table netdev f { chain i { type filter hook ingress device eth0 priority 0; drop; }; chain o { type filter hook egress device eth0 priority 0; drop; }; }`)
	f.reports(f.node(2).Host, fleetName, "to hold", func(i *status.Instance) bool { return i.State == "MASTER" })
	f.says(f.node(2).proc, "member is unreachable.*node=n1")
	f.pushed(f.node(2), strings.Replace(pushText(""), "virtual_router_id 51", "virtual_router_id 77", 1), "--now")
	f.run(missed.Host, "nft", `delete table netdev f
flush chain inet f i
add rule inet f i meta l4proto { tcp, udp } th dport { 7946, 7947 } drop
add rule inet f i meta l4proto { tcp, udp } th sport { 7946, 7947 } drop`)
	f.verdict(missed, "outdated")
	f.holds(fleetVIP, "n2")
	f.still(fleetVIP, "n2")
	f.run(missed.Host, "nft", "delete", "table", "inet", "f")
	f.version(missed, 2)
	f.holds(fleetVIP, "n1")
}
