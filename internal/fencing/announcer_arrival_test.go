package fencing

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lanprobe"
	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

var holderMAC = [6]byte{2, 5: 7}

// onLAN gives a speaker an interface in the subnet of the tests.
func onLAN(s *Speaker, mac [6]byte, prefix netip.Addr) {
	s.links["lo"] = speaker.Link{Name: "lo", Up: true, MAC: mac, Prefixes: []netip.Prefix{netip.PrefixFrom(prefix, 24)}}
}

// takenOver returns a holder that has just taken over, and a backup.
func takenOver(t *testing.T) (holder, backup *Speaker, atHolder, atBackup *recorder) {
	t.Helper()
	a, b := freePorts(t)
	atHolder, atBackup = &recorder{}, &recorder{}
	backup = wired(t, atBackup, 2, 1, 100, other, b, a)
	backup.link.Routers()[0].Sources = []netip.Addr{ownIP}
	backup.LAN.updateMembers()
	onLAN(backup, [6]byte{2, 5: 8}, other)
	holder = wired(t, atHolder, 1, 2, 150, ownIP, a, b)
	onLAN(holder, holderMAC, ownIP)
	holder.Inject(&vrrp.Takeover{Instance: 0, Reason: "test"})
	if v, ok := holder.Announcer.Verified(0); !ok || v != (Verified{}) {
		t.Fatalf("right after the takeover: %+v, %v", v, ok)
	}
	return holder, backup, atHolder, atBackup
}

func removePeers(t *testing.T, s *Speaker) {
	t.Helper()
	cfg := s.link.Config
	cfg.Peers = nil
	if err := s.link.SetPeers(cfg); err != nil {
		t.Fatal(err)
	}
}

// awaitDatagrams returns when a speaker has read all that the other has sent.
func awaitDatagrams(t *testing.T, from, to *Speaker) {
	t.Helper()
	sent := speaker.Now()
	from.sendMessage(from.instances.lookup(0), &veto.SendDecline{To: to.link.Self})
	exchange(t, "a datagram", func() bool { return to.link.Peer(from.link.Self).LastSent >= sent }, to)
}

// requestNonce returns a nonce that a verification accepts.
func requestNonce(a *veto.Arrival) uint64 { return a.Tick(a.Deadline()).Nonce }

// asked has the holder request verification until the backup probes its LAN.
func asked(t *testing.T, holder, backup *Speaker, k *recorder) {
	t.Helper()
	exchange(t, "the backup probes its LAN", func() bool {
		if !slices.Contains(k.probes, vip) {
			holder.Announcer.arrivalDue(holder.instances.lookup(0).arrival.Deadline(), holder.instances.lookup(0))
		}
		return slices.Contains(k.probes, vip)
	}, backup)
}

// endChecks runs the checks of the first instance to their end, and returns when that was.
func endChecks(s *Speaker) (end vrrp.Instant) {
	probes := s.instances.lookup(0).probes
	for at := s.LAN.prober.Deadline(probes); at != 0; at = s.LAN.prober.Deadline(probes) {
		s.LAN.prober.Due(at, probes)
		s.LAN.runProber(at)
		end = at
	}
	return end
}

func TestTakeoverIsVerifiedByAMembersOwnProbe(t *testing.T) {
	holder, backup, atHolder, atBackup := takenOver(t)
	asked(t, holder, backup, atBackup)
	// A frame that was only overheard proves nothing.
	backup.LAN.HandleNeighbourPacket(lanprobe.Packet{Dev: "lo", Address: vip, MAC: [6]byte{9}})
	backup.LAN.HandleNeighbourPacket(lanprobe.Packet{Dev: "lo", Address: vip, MAC: holderMAC, ToMe: true})
	endChecks(backup)
	exchange(t, "the confirmation", func() bool { v, _ := holder.Announcer.Verified(0); return v.By == "c" && v.At != 0 }, holder)
	if !slices.Contains(atHolder.log, "verified") {
		t.Errorf("reported %v", atHolder.log)
	}
	removePeers(t, holder)
	if v, _ := holder.Announcer.Verified(0); v.By != "c" {
		t.Errorf("once the backup has left, it is called %q", v.By)
	}
	if holder.instances.lookup(0).arrival.Deadline() != 0 {
		t.Error("the holder keeps requesting verification")
	}
	// The verification ends when the address is released.
	holder.Inject(&vrrp.Revoke{Instance: 0, Reason: "test"})
	if v, ok := holder.Announcer.Verified(0); ok {
		t.Errorf("a backup says %+v", v)
	}
}

// A reply from a proxy neither confirms a takeover nor casts doubt on it, whatever its MAC address.
func TestNetworkThatAnswersForEverythingVerifiesNothing(t *testing.T) {
	for _, proxy := range [][6]byte{{9}, holderMAC} {
		holder, backup, _, atBackup := takenOver(t)
		asked(t, holder, backup, atBackup)
		// An inconclusive reply only withdraws its sender's earlier doubt. Plant one, so that the
		// test can see when the holder has read the reply.
		arrival := &holder.instances.lookup(0).arrival
		doubted := func() bool { return arrival.Doubted(speaker.Now().Add(time.Hour)).Kind != veto.NoFinding }
		arrival.Seen(speaker.Now(), backup.link.Self, requestNonce(arrival), veto.Silent, [6]byte{}, holderMAC)
		if !doubted() {
			t.Fatal("the holder has ignored the planted doubt")
		}
		backup.LAN.HandleNeighbourPacket(lanprobe.Packet{Dev: "lo", Address: vip, MAC: proxy, ToMe: true})
		backup.LAN.HandleNeighbourPacket(lanprobe.Packet{Dev: "lo", Address: netip.MustParseAddr("10.0.0.0"), MAC: proxy, ToMe: true})
		endChecks(backup)
		exchange(t, "a reply that withdraws the doubt", func() bool { return !doubted() }, holder)
		if v, ok := holder.Announcer.Verified(0); !ok || v != (Verified{}) {
			t.Errorf("proxy %x: %+v, %v", proxy, v, ok)
		}
	}
}

func TestAddressFoundAtAnotherHostIsDoubted(t *testing.T) {
	holder, backup, atHolder, atBackup := takenOver(t)
	asked(t, holder, backup, atBackup)
	backup.LAN.HandleNeighbourPacket(lanprobe.Packet{Dev: "lo", Address: vip, MAC: [6]byte{9}, ToMe: true})
	endChecks(backup)
	exchange(t, "the doubt", func() bool { return holder.instances.lookup(0).arrival.Doubted(speaker.Now().Add(time.Hour)).Kind != 0 }, holder)
	announced := len(atHolder.log)
	in := holder.instances.lookup(0)
	for limit := speaker.Now().Add(6 * time.Second); in.arrival.Deadline() <= limit; {
		holder.Announcer.arrivalDue(in.arrival.Deadline(), in)
	}
	if more := atHolder.log[announced:]; !slices.Contains(more, "ALARM") || !slices.Contains(more, "announce A") {
		t.Errorf("after the timeout: %v", more)
	}
}

// A holder that was cut off for a while can learn only from the other node that it also had the
// address.
func TestHolderAnnouncesAgainWhenAnotherHolderReleases(t *testing.T) {
	holder, other, atHolder, atOther := takenOver(t)
	other.Inject(&vrrp.Takeover{Instance: 0, Reason: "test"})
	announced := len(atHolder.log)
	other.Inject(&vrrp.Revoke{Instance: 0, Reason: "test"})
	if !slices.Contains(atOther.log, "BACKUP A") {
		t.Fatalf("the other one did %v", atOther.log)
	}
	exchange(t, "the announcement", func() bool { return slices.Contains(atHolder.log[announced:], "announce A") }, holder)
	// A node that does not hold has nothing to announce.
	before := len(atOther.log)
	holder.sendReleased(holder.instances.lookup(0))
	awaitDatagrams(t, holder, other)
	if slices.Contains(atOther.log[before:], "announce A") {
		t.Errorf("a backup did %v", atOther.log[before:])
	}
}

func TestReplyFromAnotherPortOfTheHolderVerifies(t *testing.T) {
	holder, backup, _, atBackup := takenOver(t)
	secondPort := [6]byte{2, 5: 17}
	holder.links["port1"] = speaker.Link{Name: "port1", Base: "port1", Up: true, MAC: secondPort}
	asked(t, holder, backup, atBackup)
	backup.LAN.HandleNeighbourPacket(lanprobe.Packet{Dev: "lo", Address: vip, MAC: secondPort, ToMe: true})
	endChecks(backup)
	exchange(t, "the confirmation", func() bool { v, _ := holder.Announcer.Verified(0); return v.By == "c" }, holder)
}
