package translate

import (
	"slices"
	"strconv"
	"time"

	"github.com/keepmesh/keepmesh/config"
	"github.com/keepmesh/keepmesh/internal/settings"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// authentication translates auth_hmac or authentication. VRRPv3 supports only the first.
func (t *translator) authentication(i *config.Instance, s *settings.Instance) {
	if s.HMAC = t.hmac(i); s.HMAC != nil {
		return
	}
	if i.Version != 2 || i.Auth.Type == config.AuthNone {
		return
	}
	if i.Auth.Type == config.AuthAH && i.Family != config.IPv4 {
		t.note(i.Pos, "vrrp_instance %s: auth_type AH is for IPv4 only and has no effect", i.Name)
		return
	}
	s.AuthPass = make([]byte, 8)
	copy(s.AuthPass, i.Auth.Pass)
	s.AuthAH = i.Auth.Type == config.AuthAH
}

func (t *translator) hmac(i *config.Instance) *settings.HMAC {
	h := i.HMAC
	if h == nil || !slices.ContainsFunc(h.Keys, func(k config.HMACKey) bool { return k.ID == h.ActiveKey }) {
		return nil // the extension is off: config has reported it
	}
	out := &settings.HMAC{Active: uint8(h.ActiveKey)}
	for _, k := range h.Keys {
		same := func(o settings.HMACKey) bool { return int(o.ID) == k.ID }
		if slices.ContainsFunc(out.Keys, same) {
			t.note(k.Pos, "vrrp_instance %s: auth_hmac key %d is given twice, the first is used", i.Name, k.ID)
			continue
		}
		out.Keys = append(out.Keys, settings.HMACKey{ID: uint8(k.ID), Spec: k.Spec})
	}
	switch {
	case h.Mode == "permissive" && !i.Strict:
		out.Mode = packet.HMACPermissive
	case h.Mode == "receive-only" && !i.Strict:
		out.Mode = packet.HMACReceiveOnly
	case h.Mode != "enforce":
		t.note(h.Keys[0].Pos, "vrrp_instance %s: vrrp_strict needs auth_hmac mode enforce, so that is used", i.Name)
	}
	if h.AntiReplay != "monotonic" {
		if out.Window = h.TimeWindow.Truncate(time.Second); out.Window <= 0 {
			out.Window = packet.DefaultHMACWindow(i.AdvertInterval)
		}
	}
	return out
}

func (t *translator) checksum(i *config.Instance, s *settings.Instance) {
	s.V3ChecksumAsV2 = i.V3ChecksumAsV2
	if i.Family != config.IPv4 {
		return
	}
	s.ChecksumGroup = t.c.Global.McastGroup4
	s.OldUnicast = map[config.ChecksumMode]packet.OldUnicast{config.ChecksumAlways: packet.OldUnicastAlways, config.ChecksumNever: packet.OldUnicastNever}[i.OldUnicastChecksum]
}

// timerExpired translates timer_expired_backup, which applies only if this router would not preempt
// at once.
func (t *translator) timerExpired(i *config.Instance) uint8 {
	if i.TimerExpiredBackup > 0 && !i.NoPreempt {
		t.note(i.Pos, "vrrp_instance %s: timer_expired_backup has no effect without nopreempt", i.Name)
		return 0
	}
	return uint8(i.TimerExpiredBackup)
}

// faultReason returns why an instance must stay in FAULT under this configuration, or "" if it may
// run.
func (t *translator) faultReason(i *config.Instance) string {
	switch {
	case i.AdvertTransport == config.TransportUDP && t.mesh == nil:
		return "advert_transport udp needs a cluster; give the daemon a mesh.conf"
	case t.mesh == nil && t.policy(i) == config.PolicyQuorum:
		return "fencing_policy quorum needs a cluster; give the daemon a mesh.conf"
	case i.IPVlan != nil && i.Family == config.IPv4 && !i.IPVlan.Addr.IsValid() && !i.McastSrcIP.IsValid() && !i.Unicast:
		return "use_ipvlan needs an address to send from (use_ipvlan ADDRESS/LENGTH)"
	case i.UnicastFaultNoPeer && len(i.UnicastPeers) == 0:
		return "there is no unicast peer"
	case i.Fault != "" && !i.AwaitsInterface():
		if len(i.Unread) > 0 {
			return i.Fault + ": " + i.Unread[0].String()
		}
		return i.Fault
	}
	return ""
}

// receiveBuffer is what an instance adds to the buffer of its socket: its own
// kernel_rx_buf_size, or what vrrp_rx_bufs_policy gives all instances.
func (t *translator) receiveBuffer(i *config.Instance, s *settings.Instance) {
	g := &t.c.Global
	switch {
	case i.KernelRxBuf > 0:
		s.ReceiveBuffer = int(i.KernelRxBuf)
	case g.RxBufsPolicy == config.RxBufsMTU:
		s.ReceiveMTUs = g.RxBufsMultiplier
	case g.RxBufsPolicy == config.RxBufsAdvert:
		s.ReceiveBuffer = g.RxBufsMultiplier * advertLength(i)
	default:
		if g.RxBufsPolicy != "" {
			s.ReceiveBuffer, _ = strconv.Atoi(g.RxBufsPolicy) // the parser lets only numbers through
		}
	}
}

// advertLength is that of an instance's advert as its socket counts it: with the
// IPv4 header, without that of IPv6.
func advertLength(i *config.Instance) int {
	n := 8 + 16*len(i.VIPs)
	if i.Family == config.IPv4 {
		n = 20 + 8 + 4*len(i.VIPs)
	}
	if i.Version == 2 {
		n += 8
	}
	if i.Auth.Type == config.AuthAH {
		n += packet.AHLen
	}
	if i.HMAC != nil {
		n += 28
	}
	return n
}

// asks reports whether an instance uses the peer link, and with it the veto. In a mesh every
// instance does, unless it has advert_transport lan.
func (t *translator) asks(i *config.Instance) bool {
	return t.mesh != nil && (i.AdvertTransport != config.TransportLAN || t.policy(i) == config.PolicyQuorum)
}

// transport translates advert_transport udp, in which the mesh's members replace the multicast
// group or unicast peers, and its keys replace authentication.
func (t *translator) transport(i *config.Instance, r *vrrp.InstanceConfig, s *settings.Instance) {
	if i.AdvertTransport != config.TransportUDP {
		return
	}
	drop := func(given bool, keyword, why string) {
		if given {
			t.note(i.Pos, "vrrp_instance %s: %s has no effect with advert_transport udp, because %s", i.Name, keyword, why)
		}
	}
	drop(len(i.UnicastPeers) > 0, "unicast_peer", "the members of the cluster are its peers")
	drop(s.AuthPass != nil, "authentication", "each pair of members has its own key")
	drop(s.HMAC != nil, "auth_hmac", "each pair of members has its own key")
	s.AuthPass, s.AuthAH, s.HMAC = nil, false, nil
	s.Group, s.Peers, s.CheckUnicastSrc = i.McastDstIP, nil, false
	r.Key.Unicast, s.UDP = false, true
	if t.mesh != nil && i.AdvertPort != t.mesh.Port+1 {
		s.UDPPort = uint16(i.AdvertPort)
	}
	if t.mesh != nil && i.AdvertPort == t.mesh.Port {
		t.note(i.Pos, "vrrp_instance %s: UDP port %d belongs to the cluster, so adverts use port %d", i.Name, i.AdvertPort, t.mesh.Port+1)
		s.UDPPort = 0
	}
}
