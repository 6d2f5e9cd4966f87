package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/daemon/status"
	"github.com/keepmesh/keepmesh/internal/util/phrase"
	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// multipleHolders raises the alarm for an address with more than one holder, and names the cause.
func (c *alarmList) multipleHolders(severity status.Severity, i *status.Instance, r *router, in *Input) {
	if len(r.rivals) == 0 {
		c.add(status.OfConflict, i.Name, "%s%s is held by %s at once: %s", i.Name, vipText(i), strings.Join(i.Owners, " and "), r.conflictCause(in)).
			because(status.CauseTwoHolders).as(severity).
			about(reasoncode.TwoHolders, "")
		return
	}
	for _, x := range r.rivals {
		how := fmt.Sprintf("%s with virtual_router_id %d, and %s with %d", x.of.inst.Name, x.of.inst.VRID, x.inst.Name, x.inst.VRID)
		if x.of.inst.VRID == x.inst.VRID {
			how = x.of.inst.Name + " and " + x.inst.Name
		}
		// Each of the two routers lists the other as a rival; report the pair once.
		if x.of.node.Name < x.node.Name {
			c.add(status.OfConflict, i.Name, "%s is held by %s at once, as part of %s. Put the address in one vrrp_instance only", x.address, phrase.Listed([]string{x.of.node.Name, x.node.Name}), how).
				because(status.CauseAddressInTwoInstances).of(fmt.Sprint(x.address)).as(severity).
				about(reasoncode.TwoHolders, "")
		}
	}
}

func (r *router) conflictCause(in *Input) string {
	holders, numbers := r.holding(), map[string][]string{}
	for _, v := range holders {
		numbers[fmt.Sprint(v.inst.VRID)] = append(numbers[fmt.Sprint(v.inst.VRID)], v.node.Name)
		if r.rejectionText(v, in.Now) != "" {
			return v.node.Name + " rejects the adverts of " + r.nameOf(v.inst.Refuser)
		}
		if v.protocolDiffers(holders[0]) {
			return authMismatchText(v, holders[0])
		}
	}
	if who := r.foreignCoHolder; who != "" {
		for _, v := range holders {
			if slices.ContainsFunc(v.inst.Heard, func(h ipc.Heard) bool { return h.Source == who && h.AgeMS < max(v.inst.AdvertMS, v.inst.LearntMS)*2 }) {
				return fmt.Sprintf("%s hears the adverts of %s, which does not receive or accept those of %[1]s. Check the firewall and the log of %[2]s", v.node.Name, who)
			}
		}
	}
	if len(numbers) > 1 {
		return "their virtual_router_id is " + valuesByNode(numbers) + ". Use the same on all nodes"
	}
	parts := ""
	for _, v := range holders {
		interval := time.Duration(max(v.inst.AdvertMS, v.inst.LearntMS)) * time.Millisecond
		for _, h := range v.inst.Heard {
			from := r.sender(h)
			switch {
			case from == nil || !slices.Contains(holders, from) || time.Duration(h.AgeMS)*time.Millisecond >= interval*3/2+sameMoment:
			case r.lasts < r.gracePeriod() && (r.lasts < interval*3/2+sameMoment || r.hears(from, v)):
				return v.node.Name + " hears " + from.node.Name + ", and one of them is about to release it"
			case h.Wire == ipc.WireLAN || v.inst.UDP:
				// a master that hears a better one yields, so the loss is one-way
				return fmt.Sprintf("%s hears %s, which does not hear %[1]s. Allow %[3]s from %[1]s to %[2]s", v.node.Name, from.node.Name, in.advertTransport(v.inst))
			default:
				parts = v.node.Name + " hears " + from.node.Name + " only over the peer link, so the LAN is split and each side has a holder. Check the switches between them"
			}
		}
	}
	if parts == "" && slices.ContainsFunc(holders, func(v *view) bool { return !v.current() }) {
		return "no advert of the unreachable holder arrives. Check the firewalls and the network between them"
	}
	return cmp.Or(parts, "they do not hear each other on any path")
}

// hears reports whether v has received the latest advert of from.
func (r *router) hears(v, from *view) bool {
	return slices.ContainsFunc(v.inst.Heard, func(h ipc.Heard) bool {
		return r.sender(h) == from && h.AgeMS < max(v.inst.AdvertMS, v.inst.LearntMS)*3/2+sameMoment.Milliseconds()
	})
}

// advertTransport names the protocol or port that an instance's adverts use.
func (in *Input) advertTransport(i *ipc.InstanceStatus) string {
	switch {
	case i.UDPPort != 0:
		return fmt.Sprintf("UDP %d", i.UDPPort)
	case i.UDP:
		return in.peerLink()
	}
	return fmt.Sprintf("VRRP (protocol %d)", cmp.Or(i.Protocol, packet.ProtocolVRRP))
}
