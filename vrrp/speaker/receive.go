package speaker

import (
	"time"

	"github.com/keepmesh/keepmesh/reasoncode"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
	"github.com/keepmesh/keepmesh/vrrp/senders"
)

// BeginBatch marks the start of reading a socket. Adverts that are delivered until the next call
// were queued together, and a master answers only the first of them.
func (s *Speaker) BeginBatch() { s.batches++ }

// receive reads all packets that are queued on a socket. Filtered repeats come first: they are older,
// and must not override newer adverts.
func (s *Speaker) receive(k *socket) {
	if k.repeats.instances > 0 {
		s.readRepeats(k)
	}
	now, offset := s.loop.clocks()
	if jump := time.Duration(offset - s.wallOffset); jump.Abs() >= clockStep {
		s.clockSet = now
	}
	s.wallOffset = offset
	s.rxSocket = k
	s.rxStart = now
	s.rxNow = max(k.drainedAt, s.clockSet) // no timestamp counts as earlier than this
	s.BeginBatch()
	for s.rx.drain(k, s.received, &s.rxPacket) {
	}
	k.drainedAt, s.rxNow = now, now
	s.Settle(now)
	if k.repeats.outdated && s.rxNow.Sub(k.repeats.changed) > filterEvery {
		s.filterRepeats(k)
	}
}

// receivedPacket handles one packet as of its kernel timestamp. A backup's timer thus starts when
// the advert arrived, not when the process woke up.
func (s *Speaker) receivedPacket(pkt *rxPacket) {
	at := s.rxStart
	if pkt.stamp != 0 {
		at = min(vrrp.Instant(pkt.stamp-s.wallOffset), at)
	}
	s.rxNow = max(s.rxNow, at)
	s.readPacket(pkt)
}

// readPacket decodes one packet. IPv4 packets include their IP header; IPv6 packets do not.
func (s *Speaker) readPacket(pkt *rxPacket) {
	if s.rxSocket.family == packet.FamilyIPv6 {
		s.rxInfo = packet.Received{
			Source: pkt.source, Destination: pkt.destination, Multicast: pkt.destination.IsMulticast(), TTL: pkt.hopLimit,
		}
		s.advertReceived(pkt.bytes, &s.rxInfo)
		return
	}
	var err error
	if s.rxIPv4, err = packet.DecodeIPv4(pkt.bytes); err != nil {
		s.countUnreadable()
		return
	}
	s.rxInfo = packet.FromIPv4(&s.rxIPv4)
	s.advertReceived(s.rxIPv4.Payload, &s.rxInfo)
}

// advertReceived finds the instance of a VRRP message, validates the message and delivers it.
func (s *Speaker) advertReceived(pdu []byte, rx *packet.Received) {
	s.mesh.PacketReceived(s.rxNow, s.rxSocket.dev)
	a, err := packet.Decode(pdu, s.rxSocket.family)
	if err != nil {
		s.countUnreadable()
		return
	}
	in := s.rxSocket.find(a.VRID, rx)
	if in == nil {
		s.unknownRouter(&a, rx)
		return
	}
	if in.isLoopedBack(rx) {
		return
	}
	in.setHMACClock(s.loop)
	warn, ok := s.check(in, &a, rx)
	if !ok {
		return
	}
	same := warn&packet.AddressesDiffer == 0
	shared, origin := packet.SharedAny, FromPeer
	if !same {
		shared = in.expect.Shares(&a)
		origin = s.mesh.Classify(s.rxNow, in, a, shared, rx.Source)
	}
	switch origin {
	case FromPeer:
		s.countRepeat(in, &a)
	case FromForeignObeyed:
		warn &^= packet.AddressesDiffer // the Mesh has reported it
	case FromForeignIgnored:
		return
	}
	s.accept(in, warn, rx)

	heard := senders.Advert{
		Wire: vrrp.LAN, Source: rx.Source, Priority: a.Priority, At: s.rxNow,
		Foreign: origin != FromPeer, SameAddresses: same,
	}
	if shared == packet.SharedAny {
		heard.SharedAt = s.rxNow
	}
	if !same && s.mesh.WantsAddressLists() {
		heard.Addresses = a.List()
	}
	known := len(in.Senders)
	in.Record(heard)
	if len(in.Senders) > known {
		s.mesh.NewSender(in)
	}
	s.Deliver(s.rxNow, in, Advert{Wire: vrrp.LAN, Source: rx.Source, Priority: a.Priority, Interval: a.Interval})
}

// Validate checks and counts an advert that came by the peer link as if it had come by the LAN, and
// reports whether it is valid.
func (s *Speaker) Validate(in *Instance, a *packet.Advert, rx *packet.Received) bool {
	warn, ok := s.check(in, a, rx)
	if ok {
		s.accept(in, warn, rx)
	}
	return ok
}

// check validates and counts an advert. It returns false if the advert is rejected.
func (s *Speaker) check(in *Instance, a *packet.Advert, rx *packet.Received) (packet.Warning, bool) {
	in.expect.CountOnly = in.Settings.SkipCheckAdvAddr && in.State == vrrp.Backup && in.lastSource == rx.Source
	verdict, warn := in.expect.Check(a, rx)
	in.Stats.count(verdict, warn, a.Priority)
	if verdict != packet.Accepted {
		s.reject(in, verdict, a, rx)
		return 0, false
	}
	in.rejectedInARow = 0
	return warn, true
}

// Deliver passes a valid advert to the Router, unless the Mesh drops it.
func (s *Speaker) Deliver(now vrrp.Instant, in *Instance, a Advert) {
	if !s.mesh.AdmitAdvert(now, in, a) {
		return
	}
	if in.State == vrrp.Active && a.Priority > 0 && a.Priority < in.Priority {
		// The other adverts of this batch were sent before the answer to the first one.
		if in.answeredBatch == s.batches {
			return
		}
		in.answeredBatch = s.batches
	}
	s.advert = vrrp.Advert{Instance: in.ID, Wire: a.Wire, Source: a.Source, Priority: a.Priority, Interval: a.Interval}
	s.step(now, &s.advert)
	if a.Priority == 0 {
		s.mesh.Resigned(now, in)
	}
	if len(s.pending) > 0 {
		s.Settle(now)
	}
}

// accept records the sender of a valid advert, and reports each warning once until another sender
// causes it.
func (s *Speaker) accept(in *Instance, warn packet.Warning, rx *packet.Received) {
	in.lastSource = rx.Source
	if warn&packet.AddressesDiffer != 0 && in.addressesWarned != rx.Source {
		in.addressesWarned = rx.Source
		s.log.Warn("the advert lists other addresses than the configuration", "instance", in.Config.Name, "from", rx.Source)
		s.host.Event(reasoncode.AdvertAddressMismatch, in.ID, "the advert of "+rx.Source.String()+" has other addresses than this node's configuration")
	}
	if warn&packet.ClockSkew != 0 && in.skewWarned != rx.Source {
		in.skewWarned = rx.Source
		s.log.Warn("clock skew will soon make auth_hmac refuse adverts", "instance", in.Config.Name, "from", rx.Source)
		s.host.Event(reasoncode.AdvertClockSkew, in.ID, "the clock of "+rx.Source.String()+" is off by more than half of auth_hmac's time_window: synchronise the clocks")
	}
	// One peer that sends the old checksum is enough to switch: every keepalived accepts both
	// forms, as long as its old_unicast_checksum is automatic.
	if warn&packet.OldChecksum != 0 && !in.oldUnicast {
		in.oldUnicast = true
		if in.encoder != nil {
			in.encoder.SetOldUnicast(in.Settings.ChecksumGroup)
		}
		s.log.Info("a peer uses the old VRRPv3 checksum, switching to it", "instance", in.Config.Name, "from", rx.Source)
	}
}
