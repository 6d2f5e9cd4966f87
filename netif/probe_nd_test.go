package netif

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func TestASolicitationIsAnsweredByTheHolder(t *testing.T) {
	l := newLAN(t)
	l.atPeer(func() { ip(t, "addr add fd00::2/64 dev peer0 nodad") })
	l.awaitIPv6()
	p := listenBy(t, "eth0", true)
	eventually(t, "a link-local address on eth0", func() bool { return p.Probe(addr("fd00::9")) == nil }) // an unused address
	p.probe("fd00::2")
	got := p.await("an answer", func(s Seen) bool { return s.IsReply })
	want := Seen{Sender: addr("fd00::2"), Target: addr("fd00::2"), MAC: MAC{2, 0, 0, 0, 0, 2}, IsReply: true, ToMe: true}
	if diff := cmp.Diff(want, got, sameAddr); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestNeighbourProberHearsSolicitationsAndClaims(t *testing.T) {
	l := newLAN(t)
	p := listenBy(t, "eth0", true)
	l.atPeer(func() { noErrors(t, newAnnouncer(t).GratuitousARP("peer0", []netip.Addr{addr("fd00::7")})) })
	got := p.await("the announcement", func(s Seen) bool { return s.Sender == addr("fd00::7") })
	want := Seen{Sender: addr("fd00::7"), Target: addr("fd00::7"), MAC: MAC{2, 0, 0, 0, 0, 2}}
	if diff := cmp.Diff(want, got, sameAddr); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	l.atPeer(func() {
		peer := listenBy(t, "peer0", true)
		eventually(t, "a link-local address on peer0", func() bool { return peer.Probe(addr("fd00::9")) == nil })
	})
	asked := p.await("the solicitation", func(s Seen) bool { return s.Target == addr("fd00::9") })
	if !asked.Sender.IsLinkLocalUnicast() || asked.IsReply || asked.ToMe {
		t.Errorf("%+v", asked)
	}
}

func TestASolicitationNeedsALinkLocalAddress(t *testing.T) {
	newLAN(t)
	ip(t, "link set eth0 addrgenmode none")
	ip(t, "addr flush dev eth0")
	p := listenBy(t, "eth0", true)
	if err := p.Probe(addr("fd00::2")); !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Errorf("got %v, want EADDRNOTAVAIL", err)
	}
	if err := p.Probe(addr("10.1.0.2")); !errors.Is(err, unix.EAFNOSUPPORT) {
		t.Errorf("an IPv4 address: %v, want EAFNOSUPPORT", err)
	}
}
