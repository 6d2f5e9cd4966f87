package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/lab"
)

// router names a virtual router of a lab: its interface and VRID.
type router struct {
	iface string
	vrid  uint8
}

// advert is an advertisement that entered the switch.
type advert struct {
	at       time.Duration
	host     string
	router   router
	priority uint8
}

// tape records the adverts and announcements in a lab.
type tape struct {
	sniffer *lab.Sniffer

	mu      sync.Mutex
	adverts []advert
	garps   map[netip.Addr]time.Duration // first gratuitous ARP of each address since keepFrom, by any host
	late    time.Duration
}

// record begins a new recording.
func (t *tape) record(ctx context.Context, l *lab.Lab) {
	t.keepFrom(lab.Now())
	t.sniffer = must(l.Sniff(context.WithoutCancel(ctx), t.frame))
}

func (t *tape) frame(f lab.Frame) {
	late := lab.Now() - f.At
	t.mu.Lock()
	defer t.mu.Unlock()
	t.late = max(t.late, late)
	if a, ok := lab.DecodeAdvert(f.Bytes); ok {
		t.adverts = append(t.adverts, advert{f.At, f.Host, router{f.Iface, a.VRID}, a.Priority})
		return
	}
	if a, ok := lab.DecodeARP(f.Bytes); ok && a.Gratuitous() {
		if _, seen := t.garps[a.Sender]; !seen {
			t.garps[a.Sender] = f.At
		}
	}
}

// keepFrom discards the adverts before from, and all announcements.
func (t *tape) keepFrom(from time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.adverts = slices.DeleteFunc(t.adverts, func(a advert) bool { return a.at < from })
	t.garps, t.late = map[netip.Addr]time.Duration{}, 0
}

// heard returns the adverts so far, in order.
func (t *tape) heard() []advert {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.adverts)
}

// announced returns when each address was first announced.
func (t *tape) announced() map[netip.Addr]time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.garps)
}

// await polls every few milliseconds until fn returns true. fn must not retain the adverts. Times
// come from the frames, so the polling interval does not affect them.
func (t *tape) await(ctx context.Context, fn func([]advert) bool) error {
	return attempt(func() {
		until(ctx, 5*time.Millisecond, func() (bool, string) {
			t.mu.Lock()
			defer t.mu.Unlock()
			return fn(t.adverts), "no such advert"
		})
	})
}

// find returns the first matching advert, or the zero advert if there is none.
func find(all []advert, is func(advert) bool) advert {
	if at := slices.IndexFunc(all, is); at >= 0 {
		return all[at]
	}
	return advert{}
}

// lateness returns the sniffer's maximum lag behind the kernel. It does not affect the recorded
// times, which are the kernel's.
func (t *tape) lateness() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.late
}

// pause stops the sniffer. Dropped frames invalidate its measurements, so they are an error.
func (t *tape) pause() error {
	drops, err := t.sniffer.Stop()
	if drops > 0 {
		err = errors.Join(err, fmt.Errorf("the sniffer lost %d frames: these figures are invalid", drops))
	}
	return err
}
