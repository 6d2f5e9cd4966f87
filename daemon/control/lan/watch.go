package lan

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/netif"
)

// Prober listens on a LAN, and probes it when the budget allows.
type Prober interface {
	// Probe sends a probe for a floating address if the port has a free slot, and else nothing.
	Probe(netip.Addr) error
	Drain(func(netif.Seen)) error
	Close() error
}

// Open returns a Prober for the first address of an instance.
func (c *Client) Open(i *ipc.InstanceStatus) (Prober, netip.Addr, error) {
	vips := i.VIPPrefixes()
	if len(vips) == 0 {
		return nil, netip.Addr{}, errors.New("it has no address")
	}
	snap, address := c.snapshot(), vips[0].Addr()
	p := &pacedProber{client: c, link: Link(&snap, i.Interface)}
	if p.link.NoARP {
		return nil, address, ErrNoARP
	}
	var err error
	if c.Support(LAN{i.Interface, address.Is6()}) == ZeroDropped {
		if p.source, err = sourceFor(&snap, &p.link, address, false); err != nil {
			return nil, address, err
		}
	}
	if p.Socket, err = c.open(i.Interface, address.Is6()); err != nil {
		return nil, address, err
	}
	if own := snap.Named(i.Name); own != nil && own.Interface != i.Interface { // i is from Outside
		p.virtual, _ = c.open(own.Interface, address.Is6()) // without it, probes find the successor later
	}
	return p, address, nil
}

type pacedProber struct {
	Socket
	client *Client
	link   ipc.LinkStatus
	source netip.Addr // zero: 0.0.0.0
	// virtual listens on the instance's virtual interface, if it has one. The kernel delivers a
	// broadcast from the shared virtual MAC address there, and not to the interface below.
	virtual Socket
}

func (p *pacedProber) Drain(see func(netif.Seen)) error {
	if p.virtual != nil {
		// The interface may have been removed; the one below decides about errors.
		_ = p.virtual.Drain(func(x netif.Seen) {
			if x.IsMine && x.Sender == x.Target { // a packet socket does not receive what this host sends
				x.IsMine = false
				see(x)
			}
		})
	}
	return p.Socket.Drain(see)
}

func (p *pacedProber) Close() error {
	if p.virtual != nil {
		defer p.virtual.Close()
	}
	return p.Socket.Close()
}

func (p *pacedProber) Probe(target netip.Addr) error {
	if p.client.takeSlot(&p.link, true) > 0 {
		return nil
	}
	return p.ProbeFrom(p.source, target)
}

const (
	// readEvery is how often a Watch reads its socket, and so how exactly it times a packet.
	readEvery = 2 * time.Millisecond
	// burstTime is the longest pause within one set of announcements.
	burstTime = 100 * time.Millisecond
	// announceWait is how long FirstAnswer waits for an announcement before it probes.
	announceWait = 1500 * time.Millisecond
)

// Watch follows who has an address, by its announcements and by one probe a second.
type Watch struct {
	Address netip.Addr
	Last    time.Time // the last reply or announcement
	By      netif.MAC // who sent it
	// Announced is when the last set of announcements began, and Before the last packet before it.
	Announced, Before time.Time

	announcing time.Time // the last announcement
	quietUntil time.Time // no probe is sent before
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
	return w.until(ctx, 10, done)
}

func (w *Watch) until(ctx context.Context, reads int, done func() (bool, error)) error {
	tick := time.Tick(readEvery)
	for n := 0; ; n++ {
		if !time.Now().Before(w.quietUntil) {
			if err := w.prober.Probe(w.Address); err != nil {
				return err
			}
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

func (w *Watch) see(x netif.Seen) {
	announces := x.Sender == x.Target && !(x.IsReply && x.ToMe)
	if x.IsMine || x.Sender != w.Address || !x.IsReply && !announces {
		return
	}
	now := time.Now()
	if announces {
		if x.MAC != w.By || now.Sub(w.announcing) > burstTime {
			w.Announced, w.Before = now, w.Last
		}
		w.announcing = now
	}
	w.Last, w.By = now, x.MAC
}

// FirstAnswer returns when another host first announced the address. It probes only if no
// announcement comes.
func FirstAnswer(ctx context.Context, p Prober, address netip.Addr) (time.Time, error) {
	w := NewWatch(p, address)
	w.quietUntil = time.Now().Add(announceWait)
	err := w.until(ctx, 1, func() (bool, error) { return !w.Last.IsZero(), nil })
	return w.Last, err
}
