package translate

import (
	"fmt"
	"slices"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/netif"
)

// Among equally good IPv6 addresses, Linux picks the newest as the source of an outgoing connection.
// On a holder that is a floating address, and the connection breaks when the address moves.

// floating translates an address of an instance.
func (t *translator) floating(i *config.Instance, a *config.Address, dev string) netif.Address {
	out := t.address(a, dev)
	out.Deprecated = out.Deprecated || i.Pool != "" && a.IsDefaultSource()
	return out
}

// SourceAdvice returns a note if the holder of an instance would use its address for outgoing
// connections.
func SourceAdvice(c *config.Config) []config.Problem {
	var first *config.Instance
	var example config.Address
	count := 0
	for _, i := range c.Instances {
		for _, a := range slices.Concat(i.VIPs, i.VIPsExcluded) {
			if i.Pool != "" || !a.IsDefaultSource() {
				continue
			}
			if count++; first == nil {
				first, example = i, a
			}
		}
	}
	if first == nil {
		return nil
	}
	hint := fmt.Sprintf("write %s preferred_lft 0", example.Prefix)
	if count > 1 {
		hint += fmt.Sprintf(", and the same for the other %d", count-1)
	}
	return []config.Problem{{
		Pos: first.Pos, Severity: config.Note, Path: "vrrp_instance " + first.Name, Code: config.OursOnly,
		Message: fmt.Sprintf("the holder may use %s as the source of its own connections, which then break when the address moves", example.Prefix.Addr()),
		Hint:    hint,
	}}
}
