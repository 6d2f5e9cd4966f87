package lan

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
)

// Prober listens on a LAN, and probes it when the budget allows.
type Prober interface {
	// Probe sends a probe for a floating address if the port has a free slot, and reports whether it has.
	Probe(netip.Addr) (isSent bool, err error)
	Drain(func(netif.Seen)) error
	// HasDropped reports whether a packet has been lost, because they arrived faster than they were read.
	HasDropped() bool
	Close() error
}

// WatchedAddress returns the address by which an instance is watched, which is its first.
func WatchedAddress(i *ipc.InstanceStatus) (netip.Addr, error) {
	vips := i.VIPPrefixes()
	if len(vips) == 0 {
		return netip.Addr{}, errors.New("it has no address")
	}
	return vips[0].Addr(), nil
}

// Open returns a Prober for the WatchedAddress of an instance. It also hears the announcements of the
// others, which must have the same Interface and family. It has one socket for each interface.
func (c *Client) Open(i *ipc.InstanceStatus, others ...*ipc.InstanceStatus) (Prober, netip.Addr, error) {
	address, err := WatchedAddress(i)
	if err != nil {
		return nil, address, err
	}
	snap := c.snapshot()
	p := &pacedProber{client: c, link: Link(&snap, i.Interface)}
	if p.link.NoARP {
		return nil, address, ErrNoARP
	}
	if c.Support(LAN{i.Interface, address.Is6()}) == ZeroDropped {
		if p.source, err = sourceFor(&snap, &p.link, address, false); err != nil {
			return nil, address, err
		}
	}
	if p.Socket, err = c.open(i.Interface, address.Is6()); err != nil {
		return nil, address, err
	}
	addresses := len(i.VIPs) + len(i.Excluded)
	for _, x := range others {
		addresses += len(x.VIPs) + len(x.Excluded)
	}
	enlargeBuffer(p.Socket, addresses)
	isOpen := map[string]bool{i.Interface: true}
	for _, x := range append(slices.Clip(others), i) {
		own := snap.Named(x.Name)
		if own == nil {
			continue
		}
		for _, dev := range virtualsOn(&snap, own, i.Interface) {
			if isOpen[dev] {
				continue
			}
			isOpen[dev] = true
			if s, err := c.open(dev, address.Is6()); err == nil { // without it, probes find the successor later
				p.virtual = append(p.virtual, s)
			}
		}
	}
	return p, address, nil
}

type pacedProber struct {
	Socket
	client *Client
	link   ipc.LinkStatus
	source netip.Addr // zero: 0.0.0.0
	// virtual listens on the virtual interfaces of the instances. The kernel delivers a broadcast from
	// the shared virtual MAC address there, and not to the interface below.
	virtual []Socket
	isLossy bool // Socket has dropped a packet
}

func (p *pacedProber) Drain(see func(netif.Seen)) error {
	for _, s := range p.virtual {
		// The interface may have been removed; the one below decides about errors.
		_ = s.Drain(func(x netif.Seen) {
			if x.IsMine && x.Sender == x.Target { // a packet socket does not receive what this host sends
				x.IsMine = false
				see(x)
			}
		})
	}
	return p.Socket.Drain(see)
}

func (p *pacedProber) HasDropped() bool {
	p.isLossy = p.isLossy || hasNewDrops(p.Socket)
	return p.isLossy
}

func (p *pacedProber) Close() error {
	var wg sync.WaitGroup
	defer wg.Wait()
	for _, s := range p.virtual {
		wg.Go(func() { _ = s.Close() }) // closing a packet socket is slow
	}
	return p.Socket.Close()
}

func (p *pacedProber) Probe(target netip.Addr) (isSent bool, err error) {
	if p.client.takeSlot(&p.link, true) > 0 {
		return false, nil
	}
	return true, p.ProbeFrom(p.source, target)
}

const (
	// readEvery is how often a Watch reads its socket, and so how exactly it times a packet.
	readEvery = 2 * time.Millisecond
	// burstTime is the longest pause within one set of announcements.
	burstTime = 100 * time.Millisecond
)

// Watch follows who has an address, by its announcements and by one probe a second.
type Watch struct {
	Address netip.Addr
	Last    time.Time // the last reply or announcement
	By      netif.MAC // who sent it
	// Announced is when the last set of announcements began, and Before the last packet before it.
	Announced, Before time.Time

	announcing time.Time // the last announcement
	prober     Prober
}

// NewWatch starts without a known holder.
func NewWatch(p Prober, address netip.Addr) *Watch { return &Watch{prober: p, Address: address} }

// Close closes its Prober.
func (w *Watch) Close() { _ = w.prober.Close() }

// Until watches until done reports true, which it is asked every ten reads. After limit it returns
// ErrSilent.
func (w *Watch) Until(ctx context.Context, limit time.Duration, done func() (bool, error)) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	const reads = 10
	tick := time.Tick(readEvery)
	for n := 0; ; n++ {
		if _, err := w.prober.Probe(w.Address); err != nil {
			return err
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return ErrSilent
		}
		if err := w.prober.Drain(w.see); err != nil {
			return err
		}
		if n%reads == 0 {
			if ok, err := done(); ok || err != nil {
				return err
			}
		}
	}
}

// isAnnouncement reports whether a packet claims its address without having been asked.
func isAnnouncement(x *netif.Seen) bool { return x.Sender == x.Target && !(x.IsReply && x.ToMe) }

// isClaim reports whether a packet shows that another host has the address in its Sender.
func isClaim(x *netif.Seen) bool { return !x.IsMine && (x.IsReply || isAnnouncement(x)) }

func (w *Watch) see(x netif.Seen) {
	if x.Sender != w.Address || !isClaim(&x) {
		return
	}
	now := time.Now()
	if isAnnouncement(&x) {
		if x.MAC != w.By || now.Sub(w.announcing) > burstTime {
			w.Announced, w.Before = now, w.Last
		}
		w.announcing = now
	}
	w.Last, w.By = now, x.MAC
}
