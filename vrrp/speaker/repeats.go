package speaker

import (
	"encoding/binary"
	"errors"
	"fmt"
	"time"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/keepmesh/keepmesh/vrrp"
	"github.com/keepmesh/keepmesh/vrrp/packet"
)

// A master repeats the same advert up to many times a second, and all that a backup does is restart
// its timer. To save those wake-ups, a socket filter diverts repeats of the last advert to a second,
// quiet socket that the loop does not watch, where they wait with their timestamps. That socket is
// read shortly before the timer expires, again when it does, and before any other advert. Anything
// new, such as a resignation, another priority or another sender, wakes the loop as usual.
//
//	advert ── filter ──▶ new:      watched socket, at once
//	                └──▶ repeated: quiet socket, before the timer ends
//
// This applies only to IPv4 without IP options. It is off with auth_type AH and auth_hmac, whose
// adverts all differ, and in a mesh, whose datagrams wake the loop anyway.

// repeatedAdvert identifies an advert by its source address and its first eight bytes, which
// include the checksum over the rest.
type repeatedAdvert struct{ source, head, tail uint32 }

const (
	offsetSource, offsetHead, offsetTail = 12, 20, 24 // behind an IPv4 header without options

	// repeatsBeforeFilter is how many equal adverts it takes to filter them. filterEvery is the
	// least time between two changes of a socket's filter.
	repeatsBeforeFilter = 5
	filterEvery         = time.Second

	// filterLead is how long before a timer expires the quiet sockets are read.
	filterLead = time.Millisecond

	// queuedAdvertSize is an upper bound, in bytes, on the buffer space that the kernel charges for
	// one queued advert.
	queuedAdvertSize = 1280

	// clockStep is the smallest change of the wall clock against the monotonic one that counts as a
	// jump.
	clockStep = time.Millisecond
)

// repeatFilter is the filter state of one socket.
type repeatFilter struct {
	quiet       *socket      // receives the repeats; nil until it is first needed
	instances   int          // how many instances are filtered; 0: the filter is off
	capacity    int          // how many adverts may arrive between two reads
	outdated    bool         // another instance qualifies for the filter
	ending      bool         // the filter is to be removed as soon as the Router is idle
	changed     vrrp.Instant // when the filter last changed
	clock       int64        // CLOCK_REALTIME minus CLOCK_MONOTONIC at the last read, in nanoseconds
	unsupported bool         // the kernel refused the filter, so it is not tried again
}

// countRepeat counts how often in a row an instance has accepted the same advert.
func (s *Speaker) countRepeat(in *Instance, a *packet.Advert) {
	k, b := s.rxSocket, s.rxPacket.bytes
	filterable := k.family == packet.FamilyIPv4 && !k.local.IsValid() && k.machine == nil
	authenticated := k.ah || in.hmac != nil
	if !filterable || authenticated || s.mesh.LinkOpen() {
		return
	}
	restartsTimer := a.Priority != 0 && (a.Priority >= in.Priority || in.Config.NoPreempt)
	hasKnownOffsets := len(b) >= offsetTail+4 && len(s.rxIPv4.Header) == offsetHead
	if in.State != vrrp.Backup || !restartsTimer || !hasKnownOffsets {
		in.repeatCount = 0
		return
	}
	r := repeatedAdvert{binary.BigEndian.Uint32(b[offsetSource:]), binary.BigEndian.Uint32(b[offsetHead:]), binary.BigEndian.Uint32(b[offsetTail:])}
	if r != in.repeated {
		in.repeated, in.repeatCount = r, 0
	}
	if in.repeatCount < repeatsBeforeFilter {
		in.repeatCount++
		k.repeats.outdated = k.repeats.outdated || in.repeatCount == repeatsBeforeFilter
	}
}

// filterRepeats installs the filters for the instances of a socket whose masters repeat themselves.
func (s *Speaker) filterRepeats(k *socket) {
	l := &k.repeats
	l.outdated = false
	if l.unsupported {
		return
	}
	if l.quiet == nil {
		q, err := s.openQuiet(k)
		if err != nil {
			l.unsupported = true
			s.log.Info("cannot filter repeated adverts in the kernel, so each one wakes the process", "iface", k.dev, "err", err)
			return
		}
		l.quiet = q
	}
	size, err := unix.GetsockoptInt(l.quiet.fd, unix.SOL_SOCKET, unix.SO_RCVBUF)
	if err != nil {
		size = 0
	}
	var list []repeatedAdvert
	room := 0
	for _, of := range k.vrids {
		if len(of) != 1 || of[0].repeatCount < repeatsBeforeFilter {
			continue
		}
		need := of[0].Config.DownTimerAdverts + 3 // the skew, and two in flight
		if (room+need)*queuedAdvertSize > size {
			break
		}
		room += need
		list = append(list, of[0].repeated)
	}
	s.removeFilter(k)
	if len(list) == 0 {
		return
	}
	l.changed = Now()
	_, l.clock = clocks()
	// In this order an advert may briefly reach both sockets, but is never lost.
	err = attach(l.quiet.fd, repeatProgram(list, true))
	if err == nil {
		err = attach(k.fd, repeatProgram(list, false))
	}
	if err != nil {
		l.quiet.close(s.loop)
		l.quiet, l.unsupported = nil, true
		s.log.Info("cannot filter repeated adverts in the kernel, so each one wakes the process", "iface", k.dev, "err", err)
		return
	}
	l.instances, l.capacity = len(list), room
	s.filtered++
}

// openQuiet opens the socket for repeats, with a filter that drops everything. Joining a group
// would wait for the RTNL lock, so it relies on the membership of k (IP_MULTICAST_ALL).
func (s *Speaker) openQuiet(k *socket) (*socket, error) {
	q, err := s.openSocket(s.links[k.dev], k.socketKey, socketOptions{buffer: k.buffer})
	if err != nil {
		return nil, err
	}
	err = errors.Join(attach(q.fd, nothing), unix.SetsockoptInt(q.fd, unix.IPPROTO_IP, unix.IP_MULTICAST_ALL, 1))
	if err != nil {
		q.close(s.loop)
		return nil, fmt.Errorf("setting up a quiet socket on %s: %w", k.dev, err)
	}
	for s.rx.drain(q, func(*rxPacket) {}, &s.rxPacket) { // k has received these too
	}
	return q, nil
}

// removeFilter turns a socket's filter off, and reads the repeats that it has diverted.
func (s *Speaker) removeFilter(k *socket) {
	l := &k.repeats
	l.ending = false
	if l.instances == 0 {
		return
	}
	l.instances, l.changed = 0, Now()
	s.filtered--
	if attach(k.fd, onlyAdverts4) != nil {
		_ = unix.SetsockoptInt(k.fd, unix.SOL_SOCKET, unix.SO_DETACH_FILTER, 0) // cannot fail while a filter is attached
	}
	s.readRepeats(k)
	_ = attach(l.quiet.fd, nothing)
}

// endFilter schedules the removal of the filter on an instance's socket, for when the Router is
// idle.
func (s *Speaker) endFilter(in *Instance) {
	in.repeatCount = 0
	if in.socket != nil && in.socket.repeats.instances > 0 {
		in.socket.repeats.ending, s.filtersEnding = true, true
	}
}

// RemoveFilters makes every advert wake the loop again. The Mesh calls it before it opens the peer link.
func (s *Speaker) RemoveFilters() { s.removeFilters(true) }

// removeFilters removes the filters that endFilter has marked, or all of them.
func (s *Speaker) removeFilters(all bool) {
	s.filtersEnding = false
	for _, k := range s.sockets {
		if k.repeats.instances == 0 || !all && !k.repeats.ending {
			continue
		}
		s.removeFilter(k)
		for _, of := range k.vrids {
			for _, in := range of {
				in.repeatCount = 0
			}
		}
	}
}

// readAllRepeats reads all quiet sockets, unless the Router is busy.
func (s *Speaker) readAllRepeats() {
	if s.filtered == 0 || s.busy {
		return
	}
	before, _ := s.router.Deadline()
	for _, k := range s.sockets {
		if k.repeats.instances > 0 {
			s.readRepeats(k)
		}
	}
	if after, _ := s.router.Deadline(); after == before {
		s.filtersReadFor = after
	}
}

// readRepeats reads a quiet socket. Adverts count from their timestamps, but from now if the clock
// has jumped or the socket may have overflowed. A backup that waits too long does less harm than
// one that takes over too early.
func (s *Speaker) readRepeats(k *socket) {
	l := &k.repeats
	now, clock := clocks()
	s.rxSocket, s.reading = k, repeatReading{now: now, clock: clock}
	if d := time.Duration(clock - l.clock); d.Abs() < clockStep {
		s.reading.trusted = l.capacity
	}
	l.clock = clock
	for s.rx.drain(l.quiet, s.repeated, &s.rxPacket) {
	}
	s.Settle(now)
}

// repeatReading is the state of readRepeats for repeatedPacket.
type repeatReading struct {
	now     vrrp.Instant
	clock   int64
	trusted int // how many more adverts have a trustworthy timestamp
}

func (s *Speaker) repeatedPacket(pkt *rxPacket) {
	o := &s.reading
	s.rxNow = o.now
	if o.trusted > 0 && pkt.stamp != 0 {
		s.rxNow = min(vrrp.Instant(pkt.stamp-o.clock), o.now)
	}
	o.trusted--
	s.readPacket(pkt)
}

// clocks returns the monotonic time, and by how many nanoseconds CLOCK_REALTIME is ahead of it.
func clocks() (now vrrp.Instant, ahead int64) {
	t := time.Now()
	now = origin.at.Add(t.Sub(origin.time))
	return now, t.UnixNano() - int64(now)
}

var nothing = mustAssemble([]bpf.Instruction{bpf.RetConstant{Val: 0}})

func attach(fd int, program []bpf.RawInstruction) error {
	return unix.SetsockoptSockFprog(fd, unix.SOL_SOCKET, unix.SO_ATTACH_FILTER, &unix.SockFprog{
		Len: uint16(len(program)), Filter: (*unix.SockFilter)(unsafe.Pointer(&program[0])),
	})
}
