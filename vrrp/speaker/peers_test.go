package speaker

import (
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

func withPeers(t *testing.T, peers ...Peer) (*Speaker, *Instance) {
	t.Helper()
	s := start(t, &recorder{}, 100, 1, func(c *vrrp.InstanceConfig, i *Settings) {
		c.Key.Unicast = true
		i.Group, i.Peers = netip.Addr{}, peers
	})
	return s, s.lookup(0)
}

func TestNoAdvertGoesToTheOwnSource(t *testing.T) {
	for packets, peers := range [][]Peer{{{Addr: ownIP}}, {{Addr: ownIP}, {Addr: other}}} {
		s, in := withPeers(t, peers...)
		in.socket = hearing(s, socketKey{dev: "lo", family: 4})
		s.queueAdvert(in, 100)
		if got := len(in.socket.tx.owners); got != packets {
			t.Errorf("%v: got %d packets, want %d", peers, got, packets)
		}
		if packets == 0 && !in.SentOnLAN {
			t.Error("an advert without a destination counts as refused")
		}
	}
}

func TestPeerIsSkippedWhileItsAddressIsOnTheInterface(t *testing.T) {
	s, in := withPeers(t, Peer{Addr: other})
	in.Settings.UDP = true // so that no socket is opened
	for want, own := range [][]netip.Addr{{other}, nil} {
		s.SetLinks([]Link{{Name: "lo", Own: own}})
		if len(in.destinations) != want {
			t.Errorf("with the own addresses %v: got %v, want %d destinations", own, in.destinations, want)
		}
	}
}

func TestOwnAdvertIsNotRecorded(t *testing.T) {
	for source, want := range map[netip.Addr]int{ownIP: 0, other: 1} {
		s, _ := withPeers(t, Peer{Addr: ownIP}, Peer{Addr: other})
		e, err := packet.NewEncoder(packet.Spec{Family: 4, Version: 2, VRID: 1, Interval: time.Second, Addresses: []netip.Addr{vip}, Source: source, Destination: ownIP})
		if err != nil {
			t.Fatal(err)
		}
		s.rxSocket, s.rxNow = hearing(s, socketKey{dev: "lo", family: 4}), Now()
		s.receivedPacket(&rxPacket{bytes: e.Encode(100)})
		if got := s.Senders(0); len(got) != want {
			t.Errorf("from %s: got %+v, want %d senders", source, got, want)
		}
	}
}
