package ipc

import (
	"net/netip"

	"github.com/keepmesh/keepmesh/vrrp"
)

// RouterState is the state of an instance or sync group in keepalived's words, as it appears in JSON.
// Types that the public API exposes store it as a string and have typed accessors.
type RouterState string

// The states.
const (
	Init    RouterState = "INIT"
	Backup  RouterState = "BACKUP"
	Master  RouterState = "MASTER"
	Fault   RouterState = "FAULT"
	Stopped RouterState = "STOP"
	Deleted RouterState = "DELETED" // a reload removed the instance; only in state changes
	Unknown RouterState = "UNKNOWN" // the node is unreachable; only in the cluster's status
)

// Pseudo-states that keepalived passes to notify scripts although the state has not changed.
const (
	MasterRxLowerPri RouterState = "MASTER_RX_LOWER_PRI" // a master heard a lower priority
	MasterPriority   RouterState = "MASTER_PRIORITY"     // a master's effective priority changed
	BackupPriority   RouterState = "BACKUP_PRIORITY"     // a backup's effective priority changed
)

// StateOf converts a state of the state machine.
func StateOf(s vrrp.State) RouterState { return RouterState(s.String()) }

// RouterState returns State as a typed value.
func (i *InstanceStatus) RouterState() RouterState { return RouterState(i.State) }

// IsMaster reports whether the instance is in state MASTER.
func (i *InstanceStatus) IsMaster() bool { return i.RouterState() == Master }

// IsBackup reports whether the instance is in state BACKUP.
func (i *InstanceStatus) IsBackup() bool { return i.RouterState() == Backup }

// IsFault reports whether the instance is in state FAULT.
func (i *InstanceStatus) IsFault() bool { return i.RouterState() == Fault }

// SourceAddr returns the source address of the instance's adverts. It is invalid if there is none.
func (i *InstanceStatus) SourceAddr() netip.Addr { return addrOrZero(i.Source) }

// MasterAddr returns Master as an address. It is invalid if no master is heard.
func (i *InstanceStatus) MasterAddr() netip.Addr { return addrOrZero(i.Master) }

// VIPPrefixes returns VIPs as prefixes, in the same order.
func (i *InstanceStatus) VIPPrefixes() []netip.Prefix { return ParsePrefixes(i.VIPs) }

// SourceAddr returns Source as an address. It is invalid if the sender's address is unknown.
func (h *Heard) SourceAddr() netip.Addr { return addrOrZero(h.Source) }

// Prefixes returns Addrs as prefixes, in the same order.
func (l *LinkStatus) Prefixes() []netip.Prefix { return ParsePrefixes(l.Addrs) }

// addrOrZero parses an address that a node reported. Such a string is either valid or empty.
func addrOrZero(text string) netip.Addr {
	addr, _ := netip.ParseAddr(text)
	return addr
}

// ParsePrefixes parses prefixes that a node reported, and skips any that is malformed.
func ParsePrefixes(texts []string) []netip.Prefix {
	out := make([]netip.Prefix, 0, len(texts))
	for _, text := range texts {
		if prefix, err := netip.ParsePrefix(text); err == nil {
			out = append(out, prefix)
		}
	}
	return out
}

// Advertiser returns the source address of another router that is MASTER according to its adverts, or "".
func (i *InstanceStatus) Advertiser() string {
	for _, h := range i.Heard {
		if h.Priority > 0 && !h.Released && h.AgeMS < i.DownMS {
			return h.Source
		}
	}
	return ""
}
