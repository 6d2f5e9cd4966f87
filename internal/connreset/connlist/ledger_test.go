package connlist

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"
	"time"
)

var vip = simAddresses[0]

func manyConns(from, count int) (out []Conn) {
	for n := from; n < from+count; n++ {
		out = append(out, NewConn(80, netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), 1000)))
	}
	return out
}

func configured() *Ledger {
	l := New(1)
	l.Configure(0, []Address{vip}, nil)
	return l
}

// timeline runs a ledger without sockets and returns when it takes the actions of type T.
func timeline[T Action](l *Ledger, from, to time.Duration, handle func(time.Duration, T)) (times []time.Duration) {
	for now := from; now <= to; now = max(now, l.Deadline()) {
		for action := l.Next(now); action != nil; action = l.Next(now) {
			if _, ok := action.(Poll); ok {
				l.Polled(now, 0, map[Address][]Conn{vip: nil})
			}
			if x, ok := action.(T); ok {
				times = append(times, now)
				handle(now, x)
			}
		}
	}
	return times
}

func TestRoundsCountFromTheArrivalOfTheAddress(t *testing.T) {
	l := configured()
	l.Receive(0, "old", &Update{Boot: 1, Seq: 1, Lists: []List{{Address: vip, Add: manyConns(0, 3)}}})
	l.Gain(0, vip)
	var sent []time.Duration
	timeline(l, 0, time.Minute, func(now time.Duration, n Notify) {
		if now < 20*time.Second {
			l.Postpone(now, n)
		} else {
			sent = append(sent, now)
		}
	})
	if len(sent) == 0 || sent[0] > 20*time.Second+maxPostpone ||
		!slices.Equal(sent, []time.Duration{sent[0], sent[0] + time.Second, sent[0] + 3*time.Second, sent[0] + 7*time.Second}) {
		t.Errorf("notified at %v", sent)
	}
}

func TestNotifyingIsRateLimitedAndRepeatsComeLast(t *testing.T) {
	l := configured()
	l.Gain(0, vip)
	l.Fetched(0, []List{{Address: vip, Add: manyConns(0, 20_000)}})
	count := 0
	timeline(l, 0, 4*time.Second-1, func(_ time.Duration, n Notify) {
		if count += len(n.Conns); n.Round > 0 {
			t.Fatal("a repeat delays a first attempt")
		}
	})
	if count != 20_000 || l.noticeAt() != 4*time.Second {
		t.Errorf("%d notified in 4 s, and more at %v", count, l.noticeAt())
	}
}

func TestWhenSocketsAreClosed(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		events func(*Ledger)
		want   []time.Duration
	}{
		"while held":          {func(l *Ledger) { l.Succeeded(s, vip); l.Stop(s) }, nil},
		"with a successor":    {func(l *Ledger) { l.Lose(s, vip); l.Succeeded(s, vip) }, []time.Duration{s}},
		"without a successor": {func(l *Ledger) { l.Lose(s, vip) }, []time.Duration{11 * s}},
		"at a stop":           {func(l *Ledger) { l.Lose(s, vip); l.Stop(s) }, []time.Duration{s}},
		"spared at a stop":    {func(l *Ledger) { l.Lose(s, vip); l.Spare(vip); l.Stop(s) }, nil},
		"spared too late":     {func(l *Ledger) { l.Lose(s, vip); l.Succeeded(s, vip); l.Spare(vip); l.Stop(s) }, []time.Duration{s}},
		"the address returns": {func(l *Ledger) { l.Lose(s, vip); l.Succeeded(s, vip); l.Gain(s, vip) }, nil},
		"address removed":     {func(l *Ledger) { l.Configure(s, nil, func(Address) bool { return true }) }, []time.Duration{s}},
		"keyword removed":     {func(l *Ledger) { l.Configure(s, nil, func(Address) bool { return false }); l.Lose(s, vip) }, nil},
	} {
		l := configured()
		l.Gain(0, vip)
		c.events(l)
		if got := timeline(l, s, time.Minute, func(time.Duration, Close) {}); !slices.Equal(got, c.want) {
			t.Errorf("%s: closed at %v, want %v", name, got, c.want)
		}
	}
}

func TestAnAddressThatStaysOnTheHostIsGivenUp(t *testing.T) {
	l := configured()
	l.Gain(0, vip)
	l.Lose(0, vip)
	l.Succeeded(0, vip)
	times := timeline(l, 0, time.Hour, func(now time.Duration, _ Close) { l.StillLocal(now, vip) })
	if len(times) < 2 || times[1] != minRetry || len(times) > 20 || l.Deadline() != Never {
		t.Errorf("tried at %v, next deadline %v", times, l.Deadline())
	}
}

func TestLongListsKeepTheOldestAndAreSentInParts(t *testing.T) {
	holder, backup := configured(), configured()
	holder.Gain(0, vip)
	holder.SetBackups(vip, []string{"backup"})
	oldest := manyConns(500, MaxConns)
	holder.Polled(0, 0, map[Address][]Conn{vip: oldest})
	holder.Polled(0, 100*time.Millisecond, map[Address][]Conn{vip: manyConns(0, 500+MaxConns)})
	for action := holder.Next(0); action != nil; action = holder.Next(0) {
		if send, ok := action.(Send); ok {
			if size := len(encode(t, send.Update)); size > 1<<20 {
				t.Fatalf("an update has %d bytes", size)
			}
			holder.Delivered(0, send.To, backup.Receive(0, "holder", send.Update))
		}
	}
	copied := backup.senders["holder"].lists[vip]
	if slices.ContainsFunc(oldest, func(c Conn) bool { _, ok := copied[c]; return !ok }) || len(copied) != MaxConns {
		t.Errorf("the copy has %d connections, or lacks old ones", len(copied))
	}
	if s, _ := holder.Summary(0, vip); s.Unlisted != 500 || holder.pollAt() < 5*time.Second {
		t.Errorf("%+v; a poll of 100 ms is repeated after %v", s, holder.pollAt())
	}
}

func TestReceivedListsAreValidated(t *testing.T) {
	l, other := configured(), Address{IP: netip.MustParseAddr("10.0.0.2")}
	conns := manyConns(0, 1)
	for _, bad := range []string{"224.0.0.1:1", "255.255.255.255:1", "0.0.0.0:1", "127.0.0.1:1", "[fd00::1]:1", "10.0.0.9:0"} {
		conns = append(conns, NewConn(80, netip.MustParseAddrPort(bad)))
	}
	reply := l.Receive(0, "a", &Update{Boot: 1, Seq: 1, Lists: []List{{Address: vip, Add: conns}, {Address: other, Add: conns}}})
	if known := l.Known([]Address{vip, other}); len(known) != 1 || !slices.Equal(known[0].Add, conns[:1]) || !slices.Equal(reply.Ignored, []Address{other}) {
		t.Errorf("kept %v, replied %+v", known, reply)
	}
	if reply = l.Receive(0, "a", &Update{Boot: 1, Seq: 2, Prev: 1, Lists: []List{{Address: vip, Add: manyConns(1, maxCopied)}}}); !reply.Resync || l.senders["a"].size > maxCopied {
		t.Errorf("%d connections are kept of one sender", l.senders["a"].size)
	}
	for _, text := range []string{`"AAAA"`, `"?"`} {
		if json.Unmarshal([]byte(text), new(Conns)) == nil {
			t.Errorf("%s is accepted as a list", text)
		}
	}
}

// Other releases read this format.
func TestWireFormat(t *testing.T) {
	const want = `{"boot":1,"seq":3,"prev":2,"lists":[{"address":{"ip":"10.0.0.1"},"released":true,"add":"AAAAAAAAAAAAAP//CgAAAAPoAFA="}]}`
	if got := encode(t, Update{1, 3, 2, []List{{Address: vip, Released: true, Add: manyConns(0, 1)}}}); string(got) != want {
		t.Errorf("got %s", got)
	}
}
