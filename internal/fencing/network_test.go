package fencing

import (
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/speaker"
)

// network is a speaker.Machine that several speakers share. It has a virtual clock, delivers datagrams
// at once, and has no LAN. A socket's descriptor is its port.
type network struct {
	now     vrrp.Instant
	inboxes map[int][]speaker.Packet
}

func newNetwork() *network {
	return &network{now: vrrp.Instant(time.Hour), inboxes: map[int][]speaker.Packet{}}
}

func (n *network) Now() vrrp.Instant               { return n.now }
func (n *network) Wall() time.Time                 { return time.Unix(1_700_000_000, int64(n.now)) }
func (n *network) Wait(until vrrp.Instant, _ bool) { n.now = max(n.now, until) }
func (n *network) Ready([]int) int                 { return 0 }
func (n *network) Close(fd int)                    { delete(n.inboxes, fd) }

var errNoLAN = errors.New("the test has no LAN")

func (n *network) OpenLAN(string, uint8) (int, error) { return 0, errNoLAN }
func (n *network) Send(int, speaker.Packet) error     { return errNoLAN }

func (n *network) OpenUDP(bind netip.AddrPort) (int, error) {
	fd := int(bind.Port())
	if _, open := n.inboxes[fd]; open {
		return 0, syscall.EADDRINUSE
	}
	n.inboxes[fd] = nil
	return fd, nil
}

func (n *network) SendUDP(_ int, datagram []byte, to netip.AddrPort) error {
	fd := int(to.Port())
	if inbox, open := n.inboxes[fd]; open {
		n.inboxes[fd] = append(inbox, speaker.Packet{Bytes: slices.Clone(datagram)})
	}
	return nil
}

func (n *network) Receive(fd int) (speaker.Packet, bool) {
	inbox := n.inboxes[fd]
	if len(inbox) == 0 {
		return speaker.Packet{}, false
	}
	n.inboxes[fd] = inbox[1:]
	return inbox[0], true
}
