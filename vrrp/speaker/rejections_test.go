package speaker

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// A neighbour whose adverts are rejected is reported once, and again after a silence. Good adverts
// from others in between change nothing, and a flood of senders uses bounded memory.
func TestRejectionIsReportedOncePerOccurrence(t *testing.T) {
	k := &recorder{}
	s := start(t, k, 100, 1, nil)
	in := s.lookup(0)
	events := func() (n int) {
		for _, x := range k.log {
			if x == "VRRP" {
				n++
			}
		}
		return n
	}
	refuse := func(why packet.Verdict) { s.reject(in, why, &packet.Advert{}, &packet.Received{Source: other}) }
	for range 3 {
		refuse(packet.PasswordWrong)
		in.rejectedInARow = 0 // another router's advert was good
	}
	if events() != 1 {
		t.Errorf("reported %v", k.log)
	}
	refuse(packet.IntervalWrong)
	in.rejections[rejectionKey{other, packet.PasswordWrong}].last -= vrrp.Instant(rejectionTimeout + time.Second)
	refuse(packet.PasswordWrong)
	if events() != 3 {
		t.Errorf("another cause, and the first one after a pause: %v", k.log)
	}
	from := other
	for range 3 * maxRejections {
		from = from.Next()
		s.reject(in, packet.PasswordWrong, &packet.Advert{}, &packet.Received{Source: from})
	}
	if len(in.rejections) != maxRejections || events() > maxRejections+3 {
		t.Errorf("%d senders are remembered", len(in.rejections))
	}
}

func TestRejectionsUseKeepalivedsWording(t *testing.T) {
	e := packet.Expect{Version: 2, AuthType: packet.AuthPass, Interval: time.Second}
	a := packet.Advert{Version: 3, AuthType: packet.AuthAH, Interval: 2 * time.Second}
	want := map[packet.Verdict]string{
		packet.PasswordWrong:    "received an invalid passwd!",
		packet.AuthTypeMismatch: "received a 2 auth, expecting 1!",
		packet.VersionWrong:     "wrong version. Received 3 and expect 2",
		packet.TTLWrong:         "invalid TTL/HL. Received 64 and expect 255",
		packet.HMACWrong:        "",
	}
	for v := range packet.Verdicts {
		got := e.Words(packet.Verdict(v), &a, &packet.Received{Source: other, TTL: 64, IPv4: &packet.IPv4{}})
		if text, listed := want[packet.Verdict(v)]; listed && got != text {
			t.Errorf("%v: %q, want %q", packet.Verdict(v), got, text)
		}
	}
	a.Version = 2
	if got := e.Words(packet.IntervalWrong, &a, &packet.Received{}); got != "advertisement interval mismatch mine=1 sec rcv'd=2 sec" {
		t.Errorf("another interval: %q", got)
	}
}
