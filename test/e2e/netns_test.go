package e2e

import (
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/lab"
)

// net_namespace, or -s which overrides it, selects the daemon's network namespace. Addresses and
// adverts appear only there.
func TestNetworkNamespaceOfTheConfiguration(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		name, conf string
		flags      []string
	}{
		{"net_namespace", "net_namespace inner\n", nil},
		{"-s overrides it", "net_namespace nowhere\n", []string{"-s", "inner"}},
	} {
		for _, program := range []string{"keepalived", "keepmesh"} {
			t.Run(x.name+" "+program, func(t *testing.T) {
				t.Parallel()
				lab.Require(t, lab.Netns, lab.Root, lab.Keepalived)
				w := newWorld(t)
				h := w.host("n1", "eth0", "10.9.0.1/24")
				w.run(h, "ip", "netns", "add", "inner")
				inner := func(command string) string {
					return w.run(h, append([]string{"ip", "netns", "exec", "inner"}, strings.Fields(command)...)...).Stdout
				}
				inner("ip link add eth0 type veth peer name peer0")
				inner("ip link set peer0 up")
				inner("ip link set eth0 up")
				inner("ip addr add 10.7.0.1/24 dev eth0")
				p := programs[program](w, h, x.conf+quick("VI_1", 51, 100, "", "10.9.0.100/24"), x.flags...)
				w.eventually("the address inside", func() bool { return strings.Contains(inner("ip addr show dev eth0"), "10.9.0.100/24") }, p.Output)
				if got := w.sequence(0, 51); len(got) > 0 {
					t.Errorf("outside there were the adverts %v", got)
				}
				if w.sees(h, "ip addr", "10.9.0.100") {
					t.Error("the address is outside")
				}
				w.stop(p)
				if strings.Contains(inner("ip addr"), "10.9.0.100") {
					t.Error("the address was not removed")
				}
			})
		}
	}
}

// purge, called from outside the namespace as a service unit does, cleans up what a killed daemon
// left inside it.
func TestPurgeInTheNamespaceOfTheConfiguration(t *testing.T) {
	t.Parallel()
	lab.Require(t, lab.Netns, lab.Root)
	w := newWorld(t)
	h := w.host("n1", "eth0", "10.9.0.1/24")
	w.run(h, "ip", "netns", "add", "inner")
	inner := func(command string) string {
		return w.run(h, append([]string{"ip", "netns", "exec", "inner"}, strings.Fields(command)...)...).Stdout
	}
	inner("ip link add eth0 type veth peer name peer0")
	inner("ip link set peer0 up")
	inner("ip link set eth0 up")
	inner("ip addr add 10.7.0.1/24 dev eth0")
	p := w.keepmesh(h, "net_namespace inner\n"+quick("VI_1", 51, 100, "", "10.9.0.100/24"))
	w.eventually("the address inside", func() bool { return strings.Contains(inner("ip addr show dev eth0"), "10.9.0.100/24") }, p.Output)
	if err := p.Crash(deadline(t, waitTimeout)); err != nil {
		t.Fatal(err)
	}
	w.run(h, binary, "purge", "-f", lab.KeepalivedConf)
	if left := inner("ip addr show dev eth0") + inner("tc qdisc show dev eth0"); strings.Contains(left, "10.9.0.100") || strings.Contains(left, "clsact") {
		t.Errorf("the namespace still has\n%s", left)
	}
}
