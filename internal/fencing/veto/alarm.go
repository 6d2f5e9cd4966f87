package veto

import (
	"fmt"
	"net/netip"

	"github.com/keepmesh/keepmesh/reasoncode"
)

// AlarmKind says what an Alarm is about.
type AlarmKind uint8

// The kinds of alarm. Node and Other refer to the fields of Alarm.
const (
	DirectionAlarm    AlarmKind = iota // adverts of Node are lost; Direction says where
	IsolatedAlarm                      // nothing on the LAN replies to this node
	DeclinedAlarm                      // Node is unheard, but declines to release the address
	TwoHoldersAlarm                    // Node and Other are both master
	ConfigDiffers                      // Node has no such instance, or one with other addresses
	HolderUnreachable                  // Node's adverts arrive on the peer link, but its answers do not
	ForeignRouter                      // an advert came from Address, which is no member's
	ShutAlarm                          // this node has shut because its address is unheard
	SplitAlarm                         // only one of Node and this node reaches Address
	StalledAlarm                       // this node has shut because it cannot send, and Node is master
	UnreachedAlarm                     // this node is master, and receives nothing on any path
)

var alarmCodes = [...]reasoncode.Code{
	DirectionAlarm:    reasoncode.OneWayLoss,
	IsolatedAlarm:     reasoncode.IsolatedFromLAN,
	DeclinedAlarm:     reasoncode.ReleaseDeclined,
	TwoHoldersAlarm:   reasoncode.TwoHolders,
	ConfigDiffers:     reasoncode.InstanceMismatch,
	HolderUnreachable: reasoncode.PeerLinkOneWay,
	ForeignRouter:     reasoncode.ForeignAdvert,
	ShutAlarm:         reasoncode.ReleasedUnheard,
	SplitAlarm:        reasoncode.LANSplit,
	StalledAlarm:      reasoncode.ReleasedUnableToSend,
	UnreachedAlarm:    reasoncode.HolderCutOff,
}

// Code returns the reason code of the event that reports such an alarm.
func (k AlarmKind) Code() reasoncode.Code { return alarmCodes[k] }

// Alarm reports something that an operator must see, once per occurrence.
type Alarm struct {
	Kind      AlarmKind
	Self      NodeID
	Node      NodeID
	Other     NodeID
	Direction Direction
	Address   netip.Addr
}

// Text describes the alarm for humans. name returns the name of a node.
func (a *Alarm) Text(name func(NodeID) string) string {
	self, node := name(a.Self), name(a.Node)
	switch a.Kind {
	case DirectionAlarm:
		switch a.Direction {
		case UnheardHere:
			return fmt.Sprintf("one-way VRRP loss %s -> %s: %s does not receive the adverts of %s, but other nodes do", node, self, self, node)
		case UnheardEverywhere:
			return fmt.Sprintf("%s is MASTER, but no other node receives its adverts on the LAN", node)
		case OneWay:
		}
		return fmt.Sprintf("one-way VRRP loss %s -> %s: either %s cannot send or %s cannot receive. Check both firewalls for IP protocol 112.", node, self, node, self)
	case IsolatedAlarm:
		return fmt.Sprintf("%s is isolated: no host on its LAN replies to probes, while %s is MASTER", self, node)
	case DeclinedAlarm:
		return fmt.Sprintf("%s refuses to release the address: %s gets no reply from it, but the LAN test of %s passes", node, self, node)
	case TwoHoldersAlarm:
		return fmt.Sprintf("two holders: %s and %s", node, name(a.Other))
	case ConfigDiffers:
		return fmt.Sprintf("configurations differ: %s does not have this instance, or has other addresses for its "+
			"virtual_router_id. Compare the two files.", node)
	case HolderUnreachable:
		return fmt.Sprintf("the adverts of %s arrive on the peer link, but it does not reply to %s. Check that UDP passes from %s to %s.", node, self, self, node)
	case ForeignRouter:
		return fmt.Sprintf("advert from a non-member: %s", a.Address)
	case SplitAlarm:
		return fmt.Sprintf("the LAN is split: %s and %s are on different parts (only one of them reaches %s)", self, node, a.Address)
	case ShutAlarm:
		return fmt.Sprintf("%s released the address and entered FAULT, because %s cannot reach it on the LAN", self, node)
	case StalledAlarm:
		return fmt.Sprintf("%s releases the addresses: its kernel refuses its adverts, and %s is MASTER. Check the output "+
			"firewall and the interface's transmit queue.", self, node)
	case UnreachedAlarm:
		return fmt.Sprintf("%s is MASTER but receives nothing on its LAN or on the peer link, so another node may be "+
			"MASTER too. Check its switch port, and that UDP reaches %s.", self, self)
	}
	return "unknown alarm"
}
