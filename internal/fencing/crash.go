package fencing

import (
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/timing"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
)

// Held describes an instance that a process held when it died. Its addresses have since been
// removed.
type Held struct {
	Family, VRID uint8
	Addresses    []netip.Addr // as in its adverts
	Leased       []netip.Addr
	Interval     time.Duration
	Source       netip.Addr
	UDPPort      uint16
	Mark         string // see [Quorum.LeasedAddresses]
}

// LeaseHolder identifies a process to the voters: its boot number, and the version of the set of
// voters that it used.
type LeaseHolder struct{ Boot, Set uint64 }

// Datagram is a sealed message of the peer link with its destination.
type Datagram struct {
	To   netip.AddrPort
	Data []byte
}

// CrashResignations returns the datagrams that a dead process would have sent at an orderly stop:
// they return its leases, resign, and announce that the addresses are released. Their sequence
// numbers are above all others of its boot, so peers drop its delayed datagrams afterwards.
func CrashResignations(cfg PeerLinkConfig, by LeaseHolder, held []Held) (out []Datagram, err error) {
	for n := range cfg.Peers {
		p := &cfg.Peers[n]
		sealer, err := cfg.Sealer(p)
		if err != nil {
			return nil, err
		}
		sealer.Finish()
		add := func(msg *wire.Message, port uint16) error {
			b, err := sealer.Append(nil, msg)
			for _, to := range p.Addrs {
				if port != 0 {
					to = netip.AddrPortFrom(to.Addr(), port)
				}
				out = append(out, Datagram{To: to, Data: b})
			}
			return err
		}
		for _, r := range leaseReleases(by, held) {
			if err := add(&wire.Message{Type: wire.TypeRequest, Request: r}, 0); err != nil {
				return nil, err
			}
		}
		if p.Witness {
			continue
		}
		for i := range held {
			h := &held[i]
			msg := wire.Message{
				Tag:    wire.NewTag(h.Family, h.VRID, h.Addresses).Marked(h.Mark),
				Advert: wire.Advert{Priority: 0, Interval: h.Interval, Source: h.Source},
			}
			for _, t := range []wire.Type{wire.TypeAdvert, wire.TypeReleased} {
				msg.Type = t
				if err := add(&msg, h.UDPPort); err != nil {
					return nil, err
				}
			}
		}
	}
	return out, nil
}

// lastRound is higher than any round that a running process reaches.
const lastRound = 1 << 62

// leaseReleases returns the requests that release all leases of the held instances.
func leaseReleases(by LeaseHolder, held []Held) (out []lease.Request) {
	for i := range held {
		for _, a := range held[i].Leased {
			if n := len(out); n == 0 || len(out[n-1].Releases) == lease.MaxClaims {
				out = append(out, lease.Request{Boot: by.Boot, Round: lastRound + uint64(n), Duration: timing.MinLongDuration, Set: by.Set})
			}
			r := &out[len(out)-1]
			r.Releases = append(r.Releases, lease.Number(a, held[i].VRID, held[i].Mark))
		}
	}
	return out
}
