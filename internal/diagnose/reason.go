package diagnose

import (
	"strings"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
)

// plainReason says why an instance is in its state, without the IDs of built-in trackers.
func plainReason(i *ipc.InstanceStatus) string {
	return PlainReason(i.Name, i.Cause, i.Reason)
}

// PlainReason rewords the reason for which an instance has entered its state.
func PlainReason(name string, cause ipc.Cause, reason string) string {
	instance, builtin := phrase.BuiltinTracker(cause.Tracker)
	switch {
	case cause.Code == reasoncode.AdvertTimeout && !cause.Peer.IsValid(): // as at startup
		return "it found no other holder"
	case cause.Code != reasoncode.TrackerFailed || !builtin || cause.Detail == "":
		return reason
	case instance == name:
		return cause.Detail
	}
	return instance + " of its sync group is down: " + cause.Detail
}

// namedReason is plainReason with a member's name in place of its address.
func (r *router) namedReason(i *ipc.InstanceStatus) string {
	isReplaced := r.first != nil && r.first.inst != i && r.first.holds()
	if i.Cause.Code == reasoncode.LeaseExpired && i.RouterState() == ipc.Backup && isReplaced {
		return "it was the holder until its lease expired" // the vrrp process's sentence reads like a current fault
	}
	reason, peer := plainReason(i), i.Cause.Peer
	if !peer.IsValid() {
		return reason
	}
	for _, v := range r.views {
		if v.inst != i && v.inst.SourceAddr() == peer {
			return strings.Replace(reason, peer.String(), v.node.Name, 1)
		}
	}
	return reason
}
