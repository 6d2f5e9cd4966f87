package pair

import "slices"

// Finding is the result of probing a port: a third host first, and then a floating address.
// The values are ordered, and the greatest among the ports of a sync group counts.
type Finding uint8

// The findings.
const (
	// Unknown means that no probe could be sent, or that no third host is known.
	Unknown Finding = iota
	// Isolated means that the LAN has no gateway, and no other host replies.
	Isolated
	// GoneLocally means that the LAN has no gateway, another host replies, and the address does not.
	// That host may be cut off together with this node.
	GoneLocally
	// Gone means that the gateway replies, and the address does not.
	Gone
	// GatewayLost means that the gateway does not reply. Other hosts prove nothing then.
	GatewayLost
	// Alive means that another node replies for the address.
	Alive
	// Pending means that the probes have not ended.
	Pending
)

// Combine returns the finding for instances that move together, from those of their ports.
func Combine(ports []Finding) Finding {
	if len(ports) == 0 {
		return Unknown
	}
	return slices.Max(ports)
}

// IsGone reports whether the finding allows a takeover before VRRP's timer expires.
func (f Finding) IsGone() bool { return f == Gone || f == GoneLocally }

// IsCutOff reports whether clients may be unable to reach this node.
func (f Finding) IsCutOff() bool { return f == Isolated || f == GatewayLost }
