package versions

import (
	"fmt"
	"strings"

	"github.com/keepmesh/keepmesh/internal/util/phrase"
)

// maxNamedLosses limits the names of each kind that Losses.String lists.
const maxNamedLosses = 5

// Losses is what a push takes from the cluster. No rollback would notice it, because all that remains
// configured stays healthy. Each list is sorted.
type Losses struct {
	// Addresses are the virtual and static addresses that go away from all nodes.
	Addresses []string `json:"addresses,omitempty"`
	// VirtualServers are the services that go away from all nodes, as in "TCP 10.0.0.100:80".
	VirtualServers []string `json:"virtual_servers,omitempty"`
	// Unfenced and Unchecked are the addresses that lose their fencing or their last check on any node.
	Unfenced  []string `json:"unfenced,omitempty"`
	Unchecked []string `json:"unchecked,omitempty"`
}

// IsZero reports whether nothing is lost.
func (l Losses) IsZero() bool {
	return len(l.Addresses)+len(l.VirtualServers)+len(l.Unfenced)+len(l.Unchecked) == 0
}

// String describes the losses in one clause.
func (l Losses) String() string {
	var parts []string
	add := func(names []string, format string) {
		if len(names) > 0 {
			parts = append(parts, fmt.Sprintf(format, phrase.FirstOf(names, maxNamedLosses)))
		}
	}
	add(l.Addresses, "%s would go away from all nodes")
	add(l.VirtualServers, "virtual server %s would go away from all nodes")
	add(l.Unfenced, "%s would no longer be fenced")
	add(l.Unchecked, "%s would have no check")
	return strings.Join(parts, "; ")
}
