package lan

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/netif"
)

// announceWait is how long FirstAnswers waits for announcements before it probes.
const announceWait = 1500 * time.Millisecond

// The reasons, besides ErrSilent, why the time of a takeover is unknown.
var (
	errUnannounced = errors.New("another host replies for the address, but its announcement was not seen")
	errUnprobed    = errors.New("no announcement was seen, and the address was not probed")
	errDropped     = errors.New("this node has dropped packets, so it may have missed the first announcement")
)

// Answer is when another host first claimed an address, or why that is unknown.
type Answer struct {
	At  time.Time
	Err error
}

// FirstAnswers returns an Answer for each address, once all have one or ctx ends. It probes only if no
// announcement comes. The reply to a probe shows that there is a holder, but not since when.
func FirstAnswers(ctx context.Context, p Prober, addresses []netip.Addr) map[netip.Addr]Answer {
	w := answerWatch{prober: p, answers: map[netip.Addr]Answer{}, isProbed: map[netip.Addr]bool{}, queue: addresses}
	for _, a := range addresses {
		w.isProbed[a] = false
	}
	err := w.run(ctx)
	for a, isProbed := range w.isProbed {
		switch {
		case err != nil:
			w.answers[a] = Answer{Err: err}
		case isProbed:
			w.answers[a] = Answer{Err: ErrSilent}
		default:
			w.answers[a] = Answer{Err: errUnprobed}
		}
	}
	return w.answers
}

// answerWatch is the state of one FirstAnswers.
type answerWatch struct {
	prober   Prober
	answers  map[netip.Addr]Answer
	isProbed map[netip.Addr]bool // has each address without an answer
	queue    []netip.Addr        // the order of the next probes
}

func (w *answerWatch) run(ctx context.Context) error {
	tick, quietUntil := time.Tick(readEvery), time.Now().Add(announceWait)
	for len(w.isProbed) > 0 {
		if !time.Now().Before(quietUntil) {
			if err := w.probeNext(); err != nil {
				return err
			}
		}
		select {
		case <-tick:
		case <-ctx.Done():
			return nil
		}
		if err := w.prober.Drain(w.see); err != nil {
			return err
		}
	}
	return nil
}

// probeNext probes the addresses without an answer in turn. There must be one.
func (w *answerWatch) probeNext() error {
	for {
		if _, isPending := w.isProbed[w.queue[0]]; isPending {
			break
		}
		w.queue = w.queue[1:]
	}
	next := w.queue[0]
	isSent, err := w.prober.Probe(next)
	if isSent {
		w.isProbed[next] = true
		w.queue = append(slices.Clip(w.queue[1:]), next)
	}
	return err
}

func (w *answerWatch) see(x netif.Seen) {
	if _, isPending := w.isProbed[x.Sender]; !isPending || !isClaim(&x) {
		return
	}
	delete(w.isProbed, x.Sender)
	switch {
	case x.IsReply && x.ToMe:
		w.answers[x.Sender] = Answer{Err: errUnannounced}
	case w.prober.HasDropped():
		w.answers[x.Sender] = Answer{Err: errDropped}
	default:
		w.answers[x.Sender] = Answer{At: time.Now()}
	}
}

// descriptor is a Socket of the kernel.
type descriptor interface{ FD() int }

// enlargeBuffer makes room for the announcements of so many addresses. If that fails, hasNewDrops
// reports the consequence.
func enlargeBuffer(s Socket, addresses int) {
	const base, perAddress, limit = 1 << 20, 16 << 10, 64 << 20 // in bytes, used only while packets wait
	d, isKernel := s.(descriptor)
	size := min(base+addresses*perAddress, limit)
	if isKernel && unix.SetsockoptInt(d.FD(), unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, size) != nil {
		_ = unix.SetsockoptInt(d.FD(), unix.SOL_SOCKET, unix.SO_RCVBUF, size)
	}
}

// hasNewDrops reports whether the socket's buffer has overflowed since the last call.
func hasNewDrops(s Socket) bool {
	d, isKernel := s.(descriptor)
	if !isKernel {
		return false
	}
	stats, err := unix.GetsockoptTpacketStats(d.FD(), unix.SOL_PACKET, unix.PACKET_STATISTICS)
	return err == nil && stats.Drops > 0
}
