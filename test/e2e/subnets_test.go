package e2e

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/daemon/status"
)

// separateSubnets gives each node a subnet of its own. The switch then routes between them, and
// forwards neither multicast nor ARP.
func (f *fleet) separateSubnets() {
	f.t.Helper()
	f.shell(f.Switch(), "echo 1 >/proc/sys/net/ipv4/ip_forward")
	for n, m := range f.nodes {
		port, err := m.Port("eth0")
		if err != nil {
			f.t.Fatal(err)
		}
		subnet := fmt.Sprintf("10.6.%d", n+1)
		f.shell(f.Switch(), fmt.Sprintf("ip link set %s nomaster && ip addr add %s.1/24 dev %[1]s", port, subnet))
		f.shell(m.Host, fmt.Sprintf("ip -4 addr flush dev eth0 && ip addr add %s.10/24 dev eth0 && ip route add default via %[1]s.1", subnet))
		m.mesh = strings.NewReplacer("10.7.0.1", "10.6.1.10", "10.7.0.2", "10.6.2.10", "10.7.0.3", "10.6.3.10").Replace(m.mesh)
	}
}

// In three subnets, the backups do not vote out a holder that their probes cannot reach. status and
// preflight name the missing line, and are content once it is there.
func TestNodesInThreeSubnets(t *testing.T) {
	t.Parallel()
	f := newFleet(t, fleetOptions{advert: fast, mesh: underQuorum("")})
	f.separateSubnets()
	for _, m := range f.nodes {
		f.start(m)
	}
	n1 := f.node(1)
	f.holds(fleetVIP, "n1")
	f.cluster(n1, "have one alarm, which names advert_transport", func(s *statusOf) bool {
		return len(s.Alarms) == 1 && strings.Contains(s.Alarms[0].Text, "reaches n2 and n3, because a router is between them. Add `advert_transport udp`")
	})
	if out := f.exits(n1, "preflight", 1, "advert_transport udp", "cloud_address"); strings.Count(out, "! ") != 1 {
		t.Errorf("preflight has more than one finding: %s", out)
	}
	f.pass(8 * f.down(3))
	for _, m := range f.nodes {
		if slices.ContainsFunc(f.history(m), func(text string) bool { return strings.Contains(text, "-> FAULT") }) {
			t.Errorf("%s was voted out: %q", m.Name(), f.history(m))
		}
	}
	f.still(fleetVIP, "n1")

	f.pushed(n1, pushText("advert_transport udp"), "--now")
	f.cluster(n1, "be fenced and without alarms", func(s *statusOf) bool { return len(s.Alarms) == 0 && found(s).Fencing.Fenced })
	f.exits(n1, "preflight", 0, "3 nodes, 6 directions")
}

// preflight fails if it could test no peer, and both commands name the cause.
func TestSeedsThatCannotJoin(t *testing.T) {
	t.Parallel()
	for cause, inject := range map[string]func(*fleet){
		"allow TCP 7946 and UDP 7946 and 7947 in the firewalls": func(f *fleet) { f.cutMesh() },
		"encrypt_key_file": func(f *fleet) { f.write(f.node(1).Host, gossipKey, 0o600, strings.Repeat("A", 43)+"=\n") },
	} {
		t.Run(strings.Fields(cause)[0], func(t *testing.T) {
			t.Parallel()
			f := newFleet(t, fleetOptions{})
			inject(f)
			for _, m := range f.nodes {
				f.start(m)
			}
			s := f.cluster(f.node(1), "name both seeds and the cause", func(s *statusOf) bool {
				return slices.ContainsFunc(s.Alarms, func(a status.Alarm) bool {
					return strings.Contains(a.Text, "10.7.0.2, 10.7.0.3") && strings.Contains(a.Text, cause)
				})
			})
			if count := strings.Count(strings.Join(s.Warnings, "\n"), cause); count != 1 {
				t.Errorf("the cause is reported more than once: %q", s.Warnings)
			}
			f.exits(f.node(1), "preflight", 1, "no path was tested", cause)
		})
	}
}
