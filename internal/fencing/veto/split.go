package veto

import (
	"net/netip"
	"slices"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A LAN can split while the mesh uses another network. Each part has clients, and gets its own
// master, as with plain VRRP. To tell a split from a holder whose address alone is silent, a complaint
// names hosts that reply to the backup. If the holder reaches other hosts but none of these, the two
// nodes are on different parts.
//
// maxHosts bounds the hosts that one complaint names.
const maxHosts = 6

// onReaches records a host that a member names ahead of its complaint.
func (m *Machine) onReaches(e *Reaches) {
	p := m.member(e.From)
	if p == nil {
		return
	}
	k := &p.complaint
	if k.hostsNonce != e.Nonce {
		k.hostsNonce, k.hosts = e.Nonce, nil
	}
	if len(k.hosts) < maxHosts && !slices.Contains(k.hosts, e.Host) {
		k.hosts = append(k.hosts, e.Host)
		k.testRound = 0
	}
}

// named returns the hosts that the member's latest complaint names.
func (k *complaint) named() []netip.Addr {
	if k.hostsNonce != k.nonce {
		return nil
	}
	return k.hosts
}

// hostsToProbe returns the hosts of all pending complaints, and assigns those to a test.
func (m *Machine) hostsToProbe(round uint64) (hosts []netip.Addr) {
	for _, p := range m.members {
		if k := &p.complaint; k.pending {
			k.testRound = round
			hosts = append(hosts, k.named()...)
		}
	}
	return hosts
}

// replyToComplaints answers the pending complaints after a LAN test that did not fail. A result
// without a Round has probed no named hosts. Hosts that the test did not cover get another one.
func (m *Machine) replyToComplaints(now vrrp.Instant, e *LANTested) {
	again := false
	for _, p := range m.members {
		k := &p.complaint
		hosts := k.named()
		among := func(list []netip.Addr) bool {
			return slices.ContainsFunc(hosts, func(a netip.Addr) bool { return slices.Contains(list, a) })
		}
		switch {
		case !k.pending:
		case len(hosts) == 0 || e.Outcome == TestImpossible || among(e.Reached) || among(e.Unprobed):
			k.pending, k.declined, k.declinedNonce = false, now, k.nonce
			k.sameLAN = len(hosts) > 0 && (e.Outcome == TestImpossible || among(e.Reached))
			m.emit(&SendDecline{To: p.id, Nonce: k.nonce})
		case e.Round == 0 || k.testRound != e.Round:
			again = true
		default:
			k.pending, k.apartNonce = false, k.nonce
			k.retestAt = e.ReusedUntil
			m.markApart(p, hosts[0])
			m.emit(&SendApart{To: p.id, Nonce: k.nonce, Host: hosts[0]})
		}
	}
	if again {
		m.testForComplaint(now)
	}
}

// confirmSplit repeats the LAN test once if the split was found with an earlier reply. A port that has died since
// that reply looks the same. The backup has not waited for this, because it takes over in either case. So
// the test can be thorough, which it must be where most neighbours are on the other part.
func (m *Machine) confirmSplit(now vrrp.Instant, p *member) {
	if k := &p.complaint; k.retestAt != 0 && now >= k.retestAt && !m.lan.running {
		k.retestAt = 0
		m.requestTest(now, &TestLAN{Within: m.interval / 2, IsThorough: true})
		m.lan.complaint, m.lan.end = true, now.Add(ThoroughTime)
	}
}

// isApart reports whether the member is ignored because it is on another part of the LAN.
func (p *member) isApart() bool { return p.ignored && p.apart }

// markApart ignores a member on another part of the LAN, until the LAN carries its adverts again.
func (m *Machine) markApart(p *member, host netip.Addr) {
	if !p.isApart() {
		p.ignored, p.apart = true, true
		m.emit(&Alarm{Kind: SplitAlarm, Self: m.cfg.Self, Node: p.id, Address: host})
	}
}

// onApart handles the holder's reply that it serves another part of the LAN. The best backup on
// this part takes over, as after a Yield.
func (m *Machine) onApart(now vrrp.Instant, e *Apart) {
	u := &m.backup.notice
	if !m.isReplyToComplaint(e.From, e.Nonce) || u.yielded {
		return
	}
	m.markApart(u.to, e.Host)
	if m.anyHolderConfirmed(now) {
		*u = unheardNotice{} // another holder remains, and gets the next complaint
		return
	}
	u.split = true
	m.yielded(now)
}

// HoldersApart returns the members that this backup has found to be master beyond its part of the LAN,
// and has not heard on the LAN since. One that did not confirm the split in time counts too, because it
// is not asked again.
func (m *Machine) HoldersApart() (holders []NodeID) {
	if m.state != vrrp.Backup {
		return nil // a master's marks outlast the split, because backups send no adverts
	}
	for _, p := range m.members {
		if p.ignored {
			holders = append(holders, p.id)
		}
	}
	return holders
}
