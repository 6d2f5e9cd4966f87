package e2e

import (
	"slices"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// This file has the main uses for the first tier. Its tests wait for states, and bound no duration.

// Each program replaces the other after a power loss, and yields when the other returns.
func TestFailoverBesideKeepalived(t *testing.T) {
	t.Parallel()
	for preferred, backup := range map[string]string{"keepmesh": "keepalived", "keepalived": "keepmesh"} {
		t.Run(preferred+" dies", func(t *testing.T) {
			t.Parallel()
			w := newWorld(t)
			n1, n2 := w.host("n1", "eth0", "10.9.0.1/24"), w.host("n2", "eth0", "10.9.0.2/24")
			client := w.host("client", "eth0", "10.9.0.200/24")
			conf := pair{self: 1, priority: 150}.String()
			programs[preferred](w, n1, conf)
			w.holds(pairVIP, "n1")
			w.reaches(client, pairVIP)
			w.says(programs[backup](w, n2, pair{self: 2, priority: 100}.String()), "Entering BACKUP STATE")

			if err := n1.Kill(); err != nil {
				t.Fatal(err)
			}
			w.holds(pairVIP, "n2")
			w.reaches(client, pairVIP)

			if err := n1.Boot(deadline(t, waitTimeout)); err != nil {
				t.Fatal(err)
			}
			programs[preferred](w, n1, conf)
			w.holds(pairVIP, "n1")
			w.reaches(client, pairVIP)
		})
	}
}

// reaches waits until a client gets a reply from an address.
func (w *world) reaches(client *lab.Host, address string) {
	w.t.Helper()
	var output string
	w.eventually(client.Name()+" to reach "+address, func() bool {
		var code int
		code, output = w.code(client, "ping", "-n", "-c1", "-W1", address)
		return code == 0
	}, func() string { return output })
}

// A version that fails on one node is rolled back on all, and the next one is accepted.
func TestFailedPushRollsBack(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{})
	f.startAll()
	f.pushed(f.node(1), pushText(""), "--now")

	// The fault ends the trial, long before the watch time.
	f.write(f.node(2).Host, pushFile, 0o600, failing("n3"))
	f.exits(f.node(2), "config push --yes --watch 10m "+pushFile, 1, "rolled back", "VI_1 is in FAULT on n3")
	for _, m := range f.nodes {
		f.version(m, 1)
	}
	f.inState(f.node(3).Host, fleetName, "BACKUP")
	f.holds(fleetVIP, "n1")
	f.holds(second)

	f.pushed(f.node(2), pushText("", second+"/24"), "--now")
	f.holds(second, "n1")
}

// On a network without multicast and VRRP, the holder loses contact with the other nodes but not
// with the client. It gives up the address before its successor takes it.
func TestPartitionIsFencedWithoutMulticast(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{conf: clouded(""), mesh: underQuorum("")})
	f.run(f.Switch(), "nft", "table bridge unicast { chain c { type filter hook forward priority 0; ip daddr 224.0.0.0/4 drop; }; }")
	f.startClouded()
	client := f.hostNamed("client")
	report := f.measured("the holder is cut off, and returns", func() {
		cut := f.isolate(f.node(1))
		f.holds(fleetVIP, "n2")
		f.inState(f.node(1).Host, fleetName, "BACKUP")
		f.reaches(client, fleetVIP)
		f.heal(cut)
		f.holds(fleetVIP, "n1")
		f.reaches(client, fleetVIP)
	})
	for _, holder := range []string{"n1", "n2"} {
		heldAlone := func(i lab.Interval) bool { return slices.Equal(i.Hosts, []string{holder}) }
		if !slices.ContainsFunc(report.Intervals, heldAlone) {
			t.Errorf("the prober never saw %s as the holder:\n%s", holder, report)
		}
	}
}
