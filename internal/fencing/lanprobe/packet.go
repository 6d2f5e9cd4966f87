package lanprobe

import (
	"net/netip"
	"slices"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/veto"
	"github.com/keepmesh/keepmesh/vrrp"
)

// Packet is an ARP packet or a neighbour discovery message that was received on an interface.
type Packet struct {
	Dev     string
	Address netip.Addr // the sender's address, or the target of a neighbour advertisement
	MAC     [6]byte
	ToMe    bool // it is a reply to a probe of this node, which proves both directions
	Mine    bool // this node sent it
}

// Receive takes an ARP or ND packet that is not Mine.
func (m *Machine) Receive(now vrrp.Instant, x *Packet) {
	m.recordNeighbour(now, x)
	reportsFrame := m.frameReportDue(now, x)
	for _, in := range m.instances {
		m.dupCheckReply(now, in, x)
		m.verifyReply(now, in, x)
		if in.Dev != x.Dev || familyOf(x.Address) != in.Family {
			continue
		}
		if reportsFrame {
			m.report(in, &veto.FrameHeard{})
		}
		if slices.Contains(in.VIPs, x.Address) {
			m.addressSeen(now, in, x)
		}
		if p := &in.checks[forTest]; p.next != 0 && x.ToMe && m.testPassed(now, in, p) {
			m.endCheck(now, in, p)
		}
	}
}

// recordNeighbour notes a packet of another host.
func (m *Machine) recordNeighbour(now vrrp.Instant, x *Packet) {
	l := m.lanOf(x.Dev)
	m.LANCarries(now, x.Dev)
	l.hear(x.Address)
	if x.ToMe {
		l.answered = now
	}
	t := l.targets[x.Address]
	if t == nil || m.isOwnMAC(x.MAC) {
		return
	}
	t.heard = now
	if !x.ToMe {
		return
	}
	if t.misses > 0 {
		t.macs = nil
	}
	if len(t.macs) < heardHosts && !slices.Contains(t.macs, x.MAC) {
		t.macs = append(t.macs, x.MAC)
	}
	f := l.of(familyOf(x.Address))
	if t.fromZero && t.missing(now) {
		f.zeroReplied = now
	}
	if t.unanswered(now, 0) > 1 {
		f.recovered = now
	}
	t.reply(now)
	m.portOf(x.Dev).neighbours.reply(now)
	if t.floating { // it may move, so it is no neighbour to test by or to name to another node
		f.misses = 0
		return
	}
	if f.replied != now {
		f.previous = f.replied
	}
	f.reply(now)
	f.responder = x.Address
}

func (l *lan) hear(host netip.Addr) {
	if !host.IsValid() || host.IsUnspecified() {
		return
	}
	l.heard = slices.DeleteFunc(l.heard, func(a netip.Addr) bool { return a == host })
	if len(l.heard) == heardHosts {
		// Hosts that never reply must not displace one that does.
		oldest := max(slices.IndexFunc(l.heard, func(a netip.Addr) bool { return !l.peek(a).repliedSince(0) }), 0)
		l.heard = slices.Delete(l.heard, oldest, oldest+1)
	}
	l.heard = append(l.heard, host)
}

// addressSeen takes a packet from a floating address of the instance. For the veto any packet will do.
func (m *Machine) addressSeen(now vrrp.Instant, in *Instance, x *Packet) {
	in.address.reply(now)
	in.address.mac = x.MAC
	if p := &in.checks[forVeto]; p.next != 0 && !p.found.VIP {
		p.found.VIP = true
		m.probeCanary(now, x.Dev, p.canary)
		m.report(in, &veto.ProbeResult{Round: p.round, Usable: true, VIP: true})
	}
}

// frameReportGap, times the number of instances, is the least time between two reports to the veto
// machines that their LAN carries frames. A takeover of many instances would otherwise cost each
// listener the square of their number.
const frameReportGap = 100 * time.Microsecond

// frameReportDue reports whether the veto machines have to learn of a packet, and notes that they do.
func (m *Machine) frameReportDue(now vrrp.Instant, x *Packet) bool {
	key := frameSource{x.Dev, familyOf(x.Address)}
	if last, ok := m.framesReported[key]; ok && now.Sub(last) < time.Duration(len(m.instances)-1)*frameReportGap {
		return false
	}
	m.framesReported[key] = now
	return true
}

// frameSource is the ARP or the neighbour discovery of one interface.
type frameSource struct {
	dev    string
	family uint8
}
