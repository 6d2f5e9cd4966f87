// Package kernel tests the kernel's features for a preflight. It is separate from package preflight,
// which daemon/client imports, because it links the eBPF loader.
package kernel

import "github.com/keepmesh/keepmesh/netif"

// Lacks describes the kernel features that this host lacks, and the consequences. None of
// them prevents a cluster.
func Lacks() []string {
	g, err := netif.OpenGate(0, 1, nil, nil)
	if err != nil {
		return []string{"a frozen or killed daemon would keep answering for its addresses, as with keepalived: " + err.Error()}
	}
	_ = g.Close() // it was never attached
	return nil
}
