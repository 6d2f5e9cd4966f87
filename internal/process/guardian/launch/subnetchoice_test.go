package launch

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/process/guardian"
)

// hostWith describes a machine by words such as eth0=10.0.0.1/24.
func hostWith(addresses string) config.Options {
	var all []config.HostAddress
	for word := range strings.FieldsSeq(addresses) {
		name, address, _ := strings.Cut(word, "=")
		prefix := netip.MustParsePrefix(address)
		all = append(all, config.HostAddress{Interface: name, Addr: prefix.Addr(), IsSingle: prefix.IsSingleIP()})
	}
	return config.Options{
		NodeID:     "lb1",
		Interfaces: func() ([]string, error) { return []string{"eth0", "br0", "shim"}, nil },
		Addresses:  func(netip.Prefix) []config.HostAddress { return all },
	}
}

func TestSubnetFollowsItsOnlyMatchAndWarnsOtherwise(t *testing.T) {
	const subnet, eth0, shim = "10.0.0.0/24", "eth0=10.0.0.1/24 ", "shim=10.0.0.9/32 "
	text := fmt.Sprintf("vrrp_instance VI {\n interface %s\n virtual_router_id 1\n virtual_ipaddress {\n 10.0.0.100/24\n }\n}\n", subnet)
	for name, c := range map[string]struct {
		hosts         []string // at startup, and at each poll
		want, warning string
	}{
		"a /32 appears":         {hosts: []string{eth0, eth0 + shim}, want: "eth0"},
		"the address moves":     {hosts: []string{eth0, "br0=10.0.0.1/24"}, want: "br0"},
		"a /32 moves":           {hosts: []string{"eth0=10.0.0.1/32", "eth0=10.0.0.1/32 br0=10.0.0.1/32", "br0=10.0.0.1/32"}, want: "br0"},
		"the lease comes late":  {hosts: []string{shim, shim + eth0, shim + eth0}, want: "eth0"},
		"a gap":                 {hosts: []string{eth0, ""}, want: "eth0", warning: "matches no interface"},
		"a gap beside a /32":    {hosts: []string{eth0, eth0 + shim, shim, shim}, want: "eth0", warning: "would move to shim"},
		"a second match":        {hosts: []string{eth0, eth0 + "br0=10.0.0.2/24"}, want: "eth0", warning: "matches br0 and eth0"},
		"a gap beside a bridge": {hosts: []string{eth0, eth0 + "br0=10.0.0.2/24", "br0=10.0.0.2/24"}, want: "eth0", warning: "would move to br0"},
	} {
		model, _ := config.Load(config.Bundle{Name: "k.conf", Files: []config.BundleFile{{Path: "k.conf", Text: text}}}, hostWith(c.hosts[0]))
		choices := newSubnetChoices(model, hostWith(c.hosts[0]))
		var got guardian.SubnetCheck
		for _, host := range c.hosts[1:] {
			got = choices.check(hostWith(host), func(found []config.HostAddress) []config.HostAddress { return found })
		}
		hasMoved := c.want != model.Instances[0].Interface
		warnings := strings.Join(got.Warnings, "\n")
		if got.Chosen[subnet] != c.want || got.IsStale != hasMoved || (warnings == "") != (c.warning == "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%s: got %+v, want %s and the warning %q", name, got, c.want, c.warning)
		}
	}
}
