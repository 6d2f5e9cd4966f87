package status

import "strings"

// Director is what a node that has virtual servers reports about them to the other nodes.
type Director struct {
	Obstacles  []Obstacle  `json:"obstacles,omitempty"`
	OwnServers []OwnServer `json:"own_servers,omitempty"`
	// Unserved lists the virtual servers without a real server that takes new clients.
	Unserved []Obstacle `json:"unserved,omitempty"`
	// Unchecked names the virtual servers for which the node has checked no real server, as under
	// ha_suspend.
	Unchecked []string `json:"unchecked,omitempty"`
	// Better has an entry for each instance or sync group that the node holds although others serve better.
	Better []BetterDirectors `json:"better,omitempty"`
}

// BetterDirectors names the backups that reach more real servers than the holder, the best first.
type BetterDirectors struct {
	Instance string   `json:"instance"`
	Nodes    []string `json:"nodes"`
}

// Obstacle says why a node cannot serve a virtual server.
type Obstacle struct {
	Virtual   string   `json:"virtual"`
	Instances []string `json:"instances,omitempty"` // as in VirtualServer
	Reason    string   `json:"reason"`
	// IsPending means that real servers only wait for their first checks, as under alpha.
	IsPending bool `json:"pending,omitempty"`
	// IsOutage, in Unserved, means that the node gets the clients, and that the real servers are dead. It is
	// not set with a sorry server, or if an operator has drained the last live server.
	IsOutage bool `json:"outage,omitempty"`
	// Sorry is the address of the sorry server, if that gets the clients.
	Sorry string `json:"sorry,omitempty"`
}

// SorryNote continues a sentence about a virtual server whose sorry server has this address. It is empty
// for an empty address.
func SorryNote(address string) string {
	if address == "" {
		return ""
	}
	return ", so its sorry server " + address + " gets the clients"
}

// ActiveSorry returns the address of the sorry server if that is in use, and "" otherwise.
func (v *VirtualServer) ActiveSorry() string {
	if v.Sorry == nil || !v.Sorry.InUse || v.Kernel != KernelOK {
		return ""
	}
	return v.Sorry.Address
}

// IsMark reports whether a service of Balanced is a firewall mark.
func IsMark(service string) bool { return strings.HasPrefix(service, "fwmark ") }

// Balanced maps the name of an instance to the services behind its addresses, such as "tcp 10.0.0.1:80"
// or "fwmark 7", and each of those to the name of its virtual server.
type Balanced map[string]map[string]string

// OwnServer says that a director is also a real server of a virtual server, under DR or TUN.
type OwnServer struct {
	Virtual string `json:"virtual"`
	// Rebalances means that, as a backup, it balances the packets that the holder forwards to it.
	Rebalances bool `json:"rebalances,omitempty"`
}
