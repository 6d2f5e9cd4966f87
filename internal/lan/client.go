package lan

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/ipc"
	"github.com/keepmesh/keepmesh/internal/util/clock"
	"github.com/keepmesh/keepmesh/netif"
)

const (
	// Gap is the time between two probes on a physical port: a second, and a margin for jitter.
	Gap = 1050 * time.Millisecond
	// promptWait is enough for a host on the LAN, and replyWait for a busy one. A proxy may take up
	// to 0.8 s (proxy_delay in Documentation/networking/ip-sysctl.rst), which slowWait covers.
	promptWait, replyWait, slowWait = 20 * time.Millisecond, 200 * time.Millisecond, 900 * time.Millisecond
	// seriesEnds is the pause after which earlier results no longer add to a Record's counts.
	seriesEnds = 10 * time.Second
	// maxRecords is the number of records above which those older than an hour are dropped.
	maxRecords = 4096
)

// ErrNoARP is returned for a link that has neither ARP nor neighbour discovery.
var ErrNoARP = errors.New("the interface does not use ARP or neighbour discovery")

var errNoSource = errors.New("the interface has no address of its own to probe from")

// Socket sends probes on one interface and reads what arrives; netif.Prober is one.
type Socket interface {
	ProbeFrom(source, target netip.Addr) error
	Drain(func(netif.Seen)) error
	Close() error
}

// OpenSocket opens a packet socket for ARP, or for neighbour discovery.
func OpenSocket(dev string, six bool) (Socket, error) { return netif.NewProber(dev, six) }

// Client sends all probes of the control process, one per Gap on each physical port (ADR 20), and
// keeps the results. Any goroutine may use it.
type Client struct {
	open     func(dev string, six bool) (Socket, error)
	snapshot func() ipc.Snapshot
	changed  func(LAN, Support)

	mu      sync.Mutex
	ports   map[string]*port
	records map[Target]Record
	support map[LAN]Support
}

// NewClient returns a Client. snapshot gives the interfaces. changed, which may be nil, is called
// when the Support of a LAN changes.
func NewClient(open func(dev string, six bool) (Socket, error), snapshot func() ipc.Snapshot, changed func(LAN, Support)) *Client {
	return &Client{open: open, snapshot: snapshot, changed: changed, ports: map[string]*port{}, records: map[Target]Record{}, support: map[LAN]Support{}}
}

// Target is an address on the LAN of an interface.
type Target struct {
	Dev  string
	Addr netip.Addr
	// Held marks an address of this host, for which no reply is the healthy result.
	Held bool
}

// LAN returns the LAN on which t is probed.
func (t Target) LAN() LAN { return LAN{t.Dev, t.Addr.Is6()} }

// Request describes one probe.
type Request struct {
	Target
	// FromZero sends ARP from 0.0.0.0. It is only for floating addresses and for members that are
	// known to be alive: a host that is booting would take the probe for a duplicate IP. A push also
	// uses it to test for a proxy (ADR 20).
	FromZero bool
	// Urgent goes before the background scan.
	Urgent bool
	// Slow waits long enough for the reply of a proxy.
	Slow bool
	// AnyClaim also counts a broadcast reply and any other packet from the address (RFC 5227, 2.1.1).
	AnyClaim bool
	// Fallback is an IPv4 address that this node holds on the interface. It is the source if that has no other.
	Fallback netip.Addr
}

// Record is the result of the last probe of a Target. Its map must not be changed.
type Record struct {
	Sent    time.Time         // zero: it was never probed
	MACs    map[netif.MAC]int // who replied, and how often
	Proxies []netif.MAC       // those of MACs that replied as an IPv6 proxy
	// Overheard is the sender of the last other packet that arrived meanwhile; zero if there was none.
	Overheard netip.Addr
	// Misses counts the last probes in a row that got no reply, and Repeats those that got replies
	// from as many hosts as this one.
	Misses, Repeats int
}

// Replied reports whether the last probe got a reply.
func (r Record) Replied() bool { return len(r.MACs) > 0 }

// Newer reports whether the last probe was sent within age.
func (r Record) Newer(age time.Duration) bool { return !r.Sent.IsZero() && time.Since(r.Sent) < age }

// Record returns the last result for t without sending anything.
func (c *Client) Record(t Target) Record {
	t.Addr = t.Addr.WithZone("")
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.records[t]
}

// Probe waits for the port's next slot, sends one probe and collects the replies. After an error
// nothing is known: the probe may not have been sent.
func (c *Client) Probe(ctx context.Context, r Request) (Record, error) {
	r.Addr = r.Addr.WithZone("")
	if err := ctx.Err(); err != nil {
		return Record{}, err
	}
	snap := c.snapshot()
	link := Link(&snap, r.Dev)
	if link.NoARP {
		return Record{}, ErrNoARP
	}
	source, err := sourceFor(&snap, &link, r.Addr, r.FromZero)
	if err != nil {
		if !r.Fallback.IsValid() {
			return Record{}, err
		}
		source = r.Fallback
	}
	s, err := c.open(r.Dev, r.Addr.Is6())
	if err != nil {
		return Record{}, err
	}
	defer func() { go s.Close() }() // closing a packet socket is slow
	if err := c.waitForSlot(ctx, &link, r.Urgent); err != nil {
		return Record{}, err
	}
	if err := s.Drain(func(netif.Seen) {}); err != nil { // replies to earlier probes
		return Record{}, err
	}
	sent := time.Now()
	if err := s.ProbeFrom(source, r.Addr); err != nil {
		return Record{}, err
	}
	result, err := collect(ctx, s, &r)
	if err != nil {
		return Record{}, err
	}
	if result.Replied() && !r.Held && (r.FromZero || r.Addr.Is6()) {
		c.SetSupport(r.LAN(), Works)
	}
	result.Sent = sent
	return c.record(r.Target, result), nil
}

// collect counts the replies to a probe that was just sent.
func collect(ctx context.Context, s Socket, r *Request) (Record, error) {
	macs := map[netif.MAC]int{}
	var proxies []netif.MAC
	var overheard netip.Addr
	count := func(x netif.Seen) {
		if !x.IsMine && x.Sender != r.Addr && x.Sender.IsValid() && !x.Sender.IsUnspecified() {
			overheard = x.Sender
		}
		isReply := x.IsReply && x.ToMe
		if (isReply || r.AnyClaim) && !x.IsMine && x.Sender == r.Addr {
			macs[x.MAC]++
			if x.IsProxy {
				proxies = append(proxies, x.MAC)
			}
		}
	}
	waits := []time.Duration{promptWait, replyWait - promptWait, slowWait - replyWait}
	for n, wait := range waits {
		// A probe from 0.0.0.0 looks for duplicates, so it waits for more than the first reply.
		doneAfterPrompt := n == 1 && len(macs) > 0 && !r.FromZero
		doneAfterReply := n == 2 && (len(macs) > 0 || !r.Slow)
		if doneAfterPrompt || doneAfterReply {
			break
		}
		if !clock.Wait(ctx, wait) {
			return Record{}, ctx.Err()
		}
		if err := s.Drain(count); err != nil {
			return Record{}, err
		}
	}
	return Record{MACs: macs, Proxies: proxies, Overheard: overheard}, nil
}

func (c *Client) record(t Target, next Record) Record {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.records) > maxRecords && c.records[t].Sent.IsZero() {
		maps.DeleteFunc(c.records, func(_ Target, r Record) bool { return !r.Newer(time.Hour) })
	}
	last := c.records[t]
	next.Repeats = 1
	if last.Newer(seriesEnds) && len(last.MACs) == len(next.MACs) {
		next.Repeats += last.Repeats
	}
	if !next.Replied() {
		next.Misses = next.Repeats
	}
	c.records[t] = next
	return next
}

// Link returns an interface of a snapshot. An unknown one has nothing but its name.
func Link(snap *ipc.Snapshot, dev string) ipc.LinkStatus {
	if at := slices.IndexFunc(snap.Links, func(l ipc.LinkStatus) bool { return l.Name == dev }); at >= 0 {
		return snap.Links[at]
	}
	return ipc.LinkStatus{Name: dev}
}

// PortOf returns the physical port whose budget the probes on a link count against.
func PortOf(l *ipc.LinkStatus) string { return cmp.Or(l.Port, l.Name) }

// sourceFor returns the IPv4 address of this host to probe target from, in the same subnet if there
// is one. A floating address would announce itself, so it qualifies only if adverts come from it.
func sourceFor(snap *ipc.Snapshot, l *ipc.LinkStatus, target netip.Addr, fromZero bool) (source netip.Addr, err error) {
	if fromZero || target.Is6() {
		return source, nil
	}
	for _, p := range l.Prefixes() {
		if !p.Addr().Is4() || source.IsValid() && !p.Contains(target) {
			continue
		}
		address := p.Addr().String()
		sendsAdverts := slices.ContainsFunc(snap.Instances, func(i ipc.InstanceStatus) bool { return i.Source == address })
		if !sendsAdverts && IsFloating(snap, p.Addr()) {
			continue
		}
		if source = p.Addr(); p.Contains(target) {
			break
		}
	}
	if !source.IsValid() {
		return source, errNoSource
	}
	return source, nil
}

// IsFloating reports whether an instance of this node has the address.
func IsFloating(snap *ipc.Snapshot, a netip.Addr) bool {
	text := a.String()
	return slices.ContainsFunc(snap.Instances, func(i ipc.InstanceStatus) bool { return i.Place(text) >= 0 })
}
