package fencing

import (
	"errors"
	"net/netip"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/internal/fencing/lease"
	"github.com/keepmesh/keepmesh/internal/fencing/wire"
)

// The resignations sent for a dead process are ordered after all of its own messages, so any of
// those still in flight is rejected. The next process is accepted again.
func TestCrashResignationsSupersedeEarlierMessages(t *testing.T) {
	key, self, peer := make([]byte, wire.KeySize), [16]byte{1}, [16]byte{2}
	to := netip.MustParseAddrPort("10.0.0.2:7947")
	vip := netip.MustParseAddr("10.0.0.100")
	held := []Held{{Family: 4, VRID: 51, Addresses: []netip.Addr{vip}, Leased: []netip.Addr{vip}, Interval: time.Second, Source: netip.MustParseAddr("10.0.0.1")}}
	words, err := CrashResignations(PeerLinkConfig{Self: self, Boot: 7, Peers: []Member{{Node: peer, Key: key, Addrs: []netip.AddrPort{to}}}}, LeaseHolder{Boot: 5, Set: 3}, held)
	if err != nil {
		t.Fatal(err)
	}
	sealer := func(self, peer [16]byte, boot uint64) *wire.Sealer {
		s, err := wire.NewSealer(key, self, peer, boot)
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	ears := sealer(peer, self, 1)
	hear := func(b []byte) (wire.Message, error) {
		var in wire.Message
		err := ears.Open(b, &in)
		return in, err
	}
	advert := func(s *wire.Sealer) []byte {
		b, err := s.Append(nil, &wire.Message{Type: wire.TypeAdvert, Tag: wire.NewTag(4, 51, held[0].Addresses), Advert: wire.Advert{Priority: 100, Interval: time.Second, Source: held[0].Source}})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	dead := sealer(self, peer, 7)
	if _, err := hear(advert(dead)); err != nil {
		t.Fatal(err)
	}
	late := advert(dead)
	var types []wire.Type
	for _, pl := range words {
		in, err := hear(pl.Data)
		if err != nil || pl.To != to {
			t.Fatalf("to %v: %v", pl.To, err)
		}
		types = append(types, in.Type)
		if in.Type == wire.TypeRequest && (in.Request.Boot != 5 || in.Request.Set != 3 || len(in.Request.Releases) != 1 || in.Request.Releases[0] != lease.Number(vip, 51, "")) {
			t.Errorf("the voters are sent %+v", in.Request)
		}
		if in.Type == wire.TypeAdvert && in.Advert.Priority != 0 {
			t.Errorf("it does not resign: %+v", in.Advert)
		}
	}
	if len(types) != 3 || types[0] != wire.TypeRequest || types[1] != wire.TypeAdvert || types[2] != wire.TypeReleased {
		t.Errorf("sent %v", types)
	}
	if _, err := hear(late); !errors.Is(err, wire.ErrReplay) {
		t.Errorf("an advert that was late: %v", err)
	}
	if _, err := hear(advert(sealer(self, peer, 8))); err != nil {
		t.Errorf("the next process: %v", err)
	}
}
