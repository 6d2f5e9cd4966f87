package speaker

import (
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/vrrp"
)

// A backup's timer starts when the advert arrived, not when the process woke up for it.
func TestAdvertCountsFromItsArrival(t *testing.T) {
	s := start(t, &recorder{}, 100, 1, nil)
	for name, c := range map[string]struct {
		ago   time.Duration // according to its timestamp; 0: it has none
		empty time.Duration // how long ago the socket was last empty
		want  time.Duration
	}{
		"it waited":            {30 * time.Millisecond, time.Second, 30 * time.Millisecond},
		"without a time stamp": {0, time.Second, 0},
		"stamped in future":    {-time.Second, time.Second, 0},
		"a clock was set":      {time.Minute, time.Second, time.Second},
	} {
		now, ahead := clocks()
		s.rxSocket, s.wallOffset, s.rxStart, s.rxNow = hearing(s, socketKey{dev: "lo", family: 4}), ahead, now, now.Add(-c.empty)
		pkt := rxPacket{bytes: heardAdvert(t, 150)}
		if c.ago != 0 {
			pkt.stamp = int64(now.Add(-c.ago)) + ahead
		}
		s.receivedPacket(&pkt)
		if at := s.Senders(0)[0].At; now.Sub(at) != c.want {
			t.Errorf("%s: counted from %v ago, want %v", name, now.Sub(at), c.want)
		}
		if v, _ := s.Instance(0); v.Heard[vrrp.LAN].At != s.Senders(0)[0].At {
			t.Errorf("%s: the Router got another instant", name)
		}
	}
}
