package meshpreflight

import "github.com/keepmesh/keepmesh/netif"

// KernelLacks describes the kernel features that this host lacks, and the consequences. None of
// them prevents a cluster.
func KernelLacks() []string {
	g, err := netif.OpenGate(0, 1, nil, nil)
	if err != nil {
		return []string{"a frozen or killed daemon would keep answering for its addresses, as with keepalived: " + err.Error()}
	}
	_ = g.Close() // it was never attached
	return nil
}
