package e2e

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/keepmesh/keepmesh/lab"
	"github.com/keepmesh/keepmesh/lab/testlog"
)

// heard is one advert on the tape.
type heard struct {
	At    time.Duration // on the lab's clock
	Host  string
	Iface string
	lab.Advert
}

// tape records each advert and each announcement of an address.
type tape struct {
	sniffer *lab.Sniffer

	mu      sync.Mutex
	adverts []heard
	garps   []garp
	changed chan struct{} // closed at each new record
}

type garp struct {
	At   time.Duration
	Host string
	Addr netip.Addr
	// IsUnicast marks the reply of a kernel that has the address to another host's announcement. No client sees it.
	IsUnicast bool
}

func newTape(t *testing.T, l *lab.Lab) *tape {
	t.Helper()
	p := &tape{changed: make(chan struct{})}
	s, err := l.Sniff(t.Context(), p.take)
	if err != nil {
		t.Fatal(err)
	}
	p.sniffer = s
	t.Cleanup(func() {
		if drops, err := s.Stop(); err != nil || drops > 0 {
			t.Errorf("the tape has lost %d frames, %v", drops, err)
		}
		if t.Failed() {
			t.Logf("the adverts of this lab: %s", testlog.Excerpt(t, "adverts", strings.Join(p.sequence(0, 0), "\n")))
		}
	})
	return p
}

func (p *tape) take(f lab.Frame) {
	a, isAdvert := lab.DecodeAdvert(f.Bytes)
	arp, isARP := lab.DecodeARP(f.Bytes)
	if !isAdvert && !(isARP && arp.Gratuitous()) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if isAdvert {
		p.adverts = append(p.adverts, heard{f.At, f.Host, f.Iface, a})
	} else {
		const groupBit = 1 // of the destination's first byte
		p.garps = append(p.garps, garp{f.At, f.Host, arp.Sender, f.Bytes[0]&groupBit == 0})
	}
	close(p.changed)
	p.changed = make(chan struct{})
}

// next waits for the first advert after the given time that match accepts.
func (p *tape) next(t *testing.T, after time.Duration, limit time.Duration, what string, match func(heard) bool) heard {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	defer cancel()
	at := 0
	for {
		p.mu.Lock()
		for ; at < len(p.adverts); at++ {
			if a := p.adverts[at]; a.At > after && match(a) {
				p.mu.Unlock()
				return a
			}
		}
		changed := p.changed
		p.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
			noteTimeout(t)
			t.Fatalf("within %s there was no advert: %s", limit, what)
		}
	}
}

// from waits for an advert of a host with a priority, after the given time.
func (p *tape) from(t *testing.T, after time.Duration, host string, vrid, priority uint8) heard {
	t.Helper()
	return p.next(t, after, waitTimeout, fmt.Sprintf("%s vrid %d priority %d", host, vrid, priority), func(a heard) bool {
		return a.Host == host && a.VRID == vrid && a.Priority == priority
	})
}

// between lists the adverts of one host and VRID. Zero values match everything.
func (p *tape) between(from, to time.Duration, host string, vrid uint8) []heard {
	p.sniffer.Flush()
	p.mu.Lock()
	defer p.mu.Unlock()
	var out []heard
	for _, a := range p.adverts {
		if a.At > from && (to == 0 || a.At <= to) && (host == "" || a.Host == host) && (vrid == 0 || a.VRID == vrid) {
			out = append(out, a)
		}
	}
	return out
}

// sequence lists the sender and priority of the adverts after the given time, without repetitions.
func (p *tape) sequence(after time.Duration, vrid uint8) []string {
	return senderSequence(p.between(after, 0, "", vrid), vrid)
}

// senderSequence is sequence for the given adverts. It names their VRIDs if vrid is 0.
func senderSequence(adverts []heard, vrid uint8) []string {
	var out []string
	for _, a := range adverts {
		s := fmt.Sprintf("%s %d", a.Host, a.Priority)
		if vrid == 0 {
			s = fmt.Sprintf("%s vrid %d", s, a.VRID)
		}
		if len(out) == 0 || out[len(out)-1] != s {
			out = append(out, s)
		}
	}
	return out
}

// longestGap measures a host's longest silence between two times.
func (p *tape) longestGap(from, to time.Duration, host string, vrid uint8) measurement {
	var gaps []lab.Interval
	last := from
	for _, a := range append(p.between(from, to, host, vrid), heard{At: to}) {
		gaps = append(gaps, lab.Interval{From: last, To: a.At})
		last = a.At
	}
	return longestOf(gaps)
}

// announced counts a host's announcements of an address after the given time.
func (p *tape) announced(after time.Duration, host string, addr netip.Addr) int {
	p.sniffer.Flush()
	p.mu.Lock()
	defer p.mu.Unlock()
	n := 0
	for _, g := range p.garps {
		if g.At > after && g.Host == host && g.Addr == addr {
			n++
		}
	}
	return n
}

// lastAnnouncer returns the host that has broadcast the last gratuitous ARP for an address, or "".
func (p *tape) lastAnnouncer(addr netip.Addr) (host string) {
	p.sniffer.Flush()
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, g := range p.garps {
		if g.Addr == addr && !g.IsUnicast {
			host = g.Host
		}
	}
	return host
}

// advertisesAlone checks that only host advertised a VRID between two times, and never paused for more than
// 1.5 s.
func (p *tape) advertisesAlone(t *testing.T, from, to time.Duration, host string, vrid uint8) {
	t.Helper()
	others := slices.DeleteFunc(p.between(from, to, "", vrid), func(a heard) bool { return a.Host == host })
	if len(others) > 0 {
		t.Errorf("while %s should have been the holder, %s advertised priority %d", host, others[0].Host, others[0].Priority)
	}
	atMost(t, p.longestGap(from, to, host, vrid), 1500*time.Millisecond, "%s was silent", host)
}
