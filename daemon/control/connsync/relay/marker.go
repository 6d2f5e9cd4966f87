package relay

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/keepmesh/keepmesh/daemon/clock"
	"github.com/keepmesh/keepmesh/daemon/core/conntable"
	"github.com/keepmesh/keepmesh/internal/backoff"
	"github.com/keepmesh/keepmesh/internal/bell"
	"github.com/keepmesh/keepmesh/lvs"
)

const (
	// markerPause is the least time between two markers. It bounds how long the kernel keeps a
	// client's entry in its buffer.
	markerPause = 100 * time.Millisecond
	// markerPeriod is the longest time between two markers. The kernel flushes its buffer sooner.
	markerPeriod = 4 * time.Second
	// markerTimeout is how long no marker may return before the path counts as broken.
	markerTimeout = 10 * time.Second
)

// markers keeps an entry of our own at the end of the master daemon's buffer. That daemon holds its
// newest entry back for up to 3 s, unless another one follows.
//
// A marker is a UDP flow between two loopback sockets. Its entry is fed to the kernel in advance,
// so it needs no virtual service, and one datagram then makes the kernel report it.
type markers struct {
	feed func([]conntable.Entry) error
	due  bell.Bell // the buffer may hold a client's entry, or none

	cancel context.CancelFunc // nil until start
	done   chan struct{}

	mu       sync.Mutex
	loopback netip.Addr
	inFlight map[uint16]uint64 // the numbers of the last markers, by port
	// sent and seen are the numbers of the newest markers that were sent and have returned. Markers
	// are sent without delay until seen has reached awaited.
	sent, seen, awaited uint64
	seenAt              time.Time     // or the start
	progress            chan struct{} // closed and replaced when seen rises
}

func newMarkers(feed func([]conntable.Entry) error) *markers {
	return &markers{feed: feed, due: bell.New(), inFlight: map[uint16]uint64{}, awaited: 1, progress: make(chan struct{})}
}

// start sends markers from now on. IPVS sees only the families in which it has a service.
func (m *markers) start(family lvs.Family) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	if family == lvs.IPv6 {
		m.loopback = netip.IPv6Loopback()
	}
	if m.cancel == nil {
		var ctx context.Context
		ctx, m.cancel = context.WithCancel(context.Background())
		m.done, m.seenAt = make(chan struct{}), time.Now()
		go m.run(ctx)
	}
}

func (m *markers) stop() {
	if m.cancel != nil {
		m.cancel()
		<-m.done
	}
}

// marker is a flow that has an entry in the kernel.
type marker struct{ from, to *net.UDPConn }

func addressOf(conn *net.UDPConn) netip.AddrPort {
	local, _ := conn.LocalAddr().(*net.UDPAddr)
	return netip.AddrPortFrom(local.AddrPort().Addr().Unmap(), local.AddrPort().Port())
}

// entry returns the marker's entry, with which IPVS leaves its datagram unchanged.
func (k *marker) entry(timeout time.Duration) conntable.Entry {
	f := conntable.Fields{
		Protocol: lvs.UDP, Client: addressOf(k.from), Service: addressOf(k.to), Real: addressOf(k.to),
		Method: lvs.Local, Timeout: timeout,
	}
	return f.Entry()
}

// run ignores errors: they show as markers that do not return.
func (m *markers) run(ctx context.Context) {
	defer close(m.done)
	var used, next *marker
	defer func() { m.retire(used, next) }()
	for retryPause := time.Duration(0); ctx.Err() == nil; {
		m.retire(used)
		used, next = next, m.prepare()
		m.send(used)
		clock.Wait(ctx, markerPause)
		wait := markerPeriod
		if m.isAwaited() {
			wait, retryPause = retryPause, backoff.Next(retryPause, time.Millisecond, markerPeriod)
		} else {
			retryPause = 0
		}
		m.due.Wait(ctx, wait)
	}
}

// prepare returns nil after an error.
func (m *markers) prepare() *marker {
	m.mu.Lock()
	loopback := &net.UDPAddr{IP: m.loopback.AsSlice()}
	m.mu.Unlock()
	from, err := net.ListenUDP("udp", loopback)
	if err != nil {
		return nil
	}
	to, err := net.ListenUDP("udp", loopback)
	if err != nil {
		_ = from.Close()
		return nil
	}
	k := &marker{from, to}
	_ = m.feed([]conntable.Entry{k.entry(markerTimeout)})
	return k
}

func (m *markers) send(k *marker) {
	if k == nil {
		return
	}
	const remembered = 64 // markers, for a tap that is behind
	m.mu.Lock()
	m.sent++
	m.inFlight[addressOf(k.from).Port()] = m.sent
	for port, number := range m.inFlight {
		if number+remembered < m.sent {
			delete(m.inFlight, port)
		}
	}
	m.mu.Unlock()
	_, _ = k.from.WriteToUDPAddrPort(nil, addressOf(k.to))
}

// retire makes the kernel forget markers, which would last as long as any UDP flow.
func (m *markers) retire(list ...*marker) {
	for _, k := range list {
		if k != nil {
			_ = m.feed([]conntable.Entry{k.entry(time.Second)})
			_ = k.from.Close()
			_ = k.to.Close()
		}
	}
}

// returned records that the tap has received the marker with this port.
func (m *markers) returned(port uint16) {
	m.mu.Lock()
	defer m.mu.Unlock()
	number := m.inFlight[port]
	if number <= m.seen {
		return
	}
	m.seen, m.seenAt = number, time.Now()
	close(m.progress)
	m.progress = make(chan struct{})
	if number == m.sent {
		m.due.Ring()
	}
}

func (m *markers) isAwaited() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.seen < m.awaited
}

// silence returns for how long no marker has returned, and whether any has.
func (m *markers) silence() (d time.Duration, hasReturned bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	return time.Since(m.seenAt), m.seen > 0
}

// flush waits for a marker that is sent after the call.
func (m *markers) flush(ctx context.Context) error {
	m.mu.Lock()
	target, hasWorked := m.sent+1, m.seen > 0
	m.awaited = target
	m.mu.Unlock()
	if !hasWorked {
		return ErrStarting
	}
	m.due.Ring()
	for {
		m.mu.Lock()
		seen, progress := m.seen, m.progress
		m.mu.Unlock()
		if seen >= target {
			return nil
		}
		select {
		case <-progress:
		case <-ctx.Done():
			return errors.New("the master sync daemon did not flush its buffer in time")
		}
	}
}
