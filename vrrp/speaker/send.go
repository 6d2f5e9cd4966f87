package speaker

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

var (
	errNoSocket   = errors.New("there is no socket on the interface, or no address to send from")
	errNoPeerLink = errors.New("the peer link is not open")
	errNoSource   = errors.New("there is no address to send from")
)

// encode rebuilds an instance's encoder and its description of a valid advert.
func (s *Speaker) encode(in *Instance) {
	in.encoder, in.socket = nil, s.sockets[in.socketKey()]
	in.group, in.udp, in.unicast = in.Settings.Group, in.Settings.UDP, in.Config.Key.Unicast
	s.selectDestinations(in)
	in.expect = packet.Expect{
		Family: in.Config.Key.Family, Version: in.Config.Version, Unicast: in.Config.Key.Unicast, Interval: in.Config.AdvertInterval,
		Addresses: packet.AppendAddresses(nil, in.Settings.VIPs), ChecksumAsV2: in.Settings.V3ChecksumAsV2,
		CheckSource: in.Settings.CheckUnicastSrc, Group4: in.Settings.ChecksumGroup, OldUnicast: in.Settings.OldUnicast,
		OwnerIgnore: in.Settings.OwnerIgnore,
	}
	for _, p := range in.Settings.Peers {
		x := packet.Peer{Addr: p.Addr, MaxTTL: 255}
		if p.HasTTL {
			x.MinTTL, x.MaxTTL = uint8(p.MinTTL), uint8(p.MaxTTL)
		}
		in.expect.Peers = append(in.expect.Peers, x)
	}
	spec := packet.Spec{
		Family: in.Config.Key.Family, Version: in.Config.Version, VRID: in.Config.Key.VRID, Interval: in.Config.AdvertInterval,
		Addresses: in.Settings.VIPs, Source: in.Source, Destination: in.Settings.Group, TTL: 255, ChecksumAsV2: in.Settings.V3ChecksumAsV2,
		Group4: in.Settings.ChecksumGroup,
	}
	if in.Config.Key.Unicast {
		spec.TTL = uint8(in.Settings.TTL)
		if len(in.Settings.Peers) > 0 {
			spec.Destination = in.Settings.Peers[0].Addr
		}
		in.oldUnicast = in.oldUnicast && in.Settings.OldUnicast == packet.OldUnicastAuto
		spec.OldUnicast = in.Settings.ChecksumGroup.IsValid() && (in.oldUnicast || in.Settings.OldUnicast == packet.OldUnicastAlways)
	}

	err := s.authenticate(in, &spec)
	if err == nil && !in.Source.IsValid() {
		return
	}
	var enc *packet.Encoder
	if err == nil {
		enc, err = packet.NewEncoder(spec)
	}
	if err != nil {
		s.log.Error("cannot encode adverts", "instance", in.Config.Name, "err", err)
		return
	}
	if in.Config.Key.Unicast {
		enc.SetTTL(uint8(in.Settings.TTL))
	}
	in.encoder = enc
}

// queueAdvert adds an advert to its socket's batch, once for each destination. flush sends it.
func (s *Speaker) queueAdvert(in *Instance, priority uint8) {
	if in.udp {
		s.countUDPAdvert(in, priority)
		return
	}
	in.SentOnLAN = false
	k := in.socket
	if k == nil || in.encoder == nil {
		s.SendResult(in, errNoSocket)
		return
	}
	in.sentPriority = priority
	in.Stats.AdvertsSent++ // once, however many peers get it
	in.setHMACClock(s.loop)
	if priority == 0 {
		in.Stats.PriZeroSent++
	}
	b := in.encoder.Encode(priority)
	if !in.unicast {
		s.queue(k, b, in.group, in)
		return
	}
	if len(in.destinations) == 0 {
		s.SendResult(in, nil) // the list has only this node, and the peer link still carries the advert
	}
	for _, peer := range in.destinations {
		s.queue(k, in.encoder.EncodeTo(priority, peer), peer, in)
	}
}

func (s *Speaker) queue(k *socket, b []byte, dst netip.Addr, in *Instance) {
	if len(k.tx.owners) == batch {
		k.send(s.sent)
	}
	if len(k.tx.owners) == 0 {
		s.unsent = append(s.unsent, k)
	}
	k.queue(b, in.Source, dst, in)
}

func (s *Speaker) flush() {
	for _, k := range s.unsent {
		if len(k.tx.owners) > 0 {
			k.send(s.sent)
		}
	}
	s.unsent = s.unsent[:0]
}

// countUDPAdvert accounts for an advert with advert_transport udp. The Mesh sends it right after.
func (s *Speaker) countUDPAdvert(in *Instance, priority uint8) {
	in.SentOnLAN = false
	in.sentPriority = priority
	if priority == 0 {
		in.Stats.PriZeroSent++
	}
	switch {
	case !s.mesh.LinkOpen():
		s.SendResult(in, errNoPeerLink)
	case in.encoder == nil:
		s.SendResult(in, errNoSource)
	default:
		in.Stats.AdvertsSent++
	}
}

// SendResult records whether the kernel accepted an instance's latest advert. Only the first of
// consecutive failures is reported; the master keeps trying.
func (s *Speaker) SendResult(in *Instance, err error) {
	if err == nil {
		in.sendErrors = 0
		in.SentOnLAN = true
	} else {
		if in.sendErrors == 0 {
			s.host.Event(reasoncode.AdvertSendFailed, in.ID, "cannot send adverts on "+cmp.Or(in.Config.Key.Interface, "any interface")+": "+err.Error())
		}
		in.sendErrors++
	}
	s.mesh.AdvertSent(in, in.sentPriority, err)
}

// CannotSend reports whether the kernel has refused the latest adverts of an instance, which must exist.
func (s *Speaker) CannotSend(id vrrp.InstanceID) bool {
	in := s.lookup(id)
	return in.sendErrors > max(len(in.destinations), 1)
}

// TestSend checks whether the kernel would accept an advert, without one reaching the LAN. The test
// packet has TTL 0, so it passes the host's firewall and goes no further (ip_mc_output), and version
// 0, so that nothing takes it for an advert. This is possible for IPv4 multicast only.
func (s *Speaker) TestSend(in *Instance) (accepted, possible bool) {
	if in.Config.Key.Family != packet.FamilyIPv4 || in.Config.Key.Unicast || in.encoder == nil {
		return false, false
	}
	k := s.sockets[in.socketKey()]
	if k == nil {
		return false, true
	}
	if k.machine != nil {
		return true, true // a simulated machine has no firewall
	}
	const ttlOffset, versionOffset = 8, 20
	b := slices.Clone(in.encoder.Encode(in.Priority))
	b[ttlOffset], b[versionOffset] = 0, 0
	err := unix.Sendto(k.fd, b, unix.MSG_DONTWAIT, &unix.SockaddrInet4{Addr: in.Settings.Group.As4()})
	return err == nil, true
}

// ResignForCrashed sends adverts of priority 0 on the LAN for the named instances, which the previous
// process of this node held when it died. The backups then wait only for their Skew_Time. Instances
// that have a new master are skipped.
func (s *Speaker) ResignForCrashed(names []string) {
	now := s.loop.Now()
	for _, in := range s.instances {
		if in == nil || in.Settings.UDP || in.State == vrrp.Active || !slices.Contains(names, in.Config.Name) {
			continue
		}
		hasMaster := slices.ContainsFunc(in.Senders, func(a senders.Advert) bool {
			return a.Priority > 0 && !a.Foreign && now.Sub(a.At) < 2*in.Config.AdvertInterval
		})
		if !hasMaster && in.encoder != nil && in.socket != nil {
			s.queueAdvert(in, 0)
		}
	}
	s.flush()
}
